"""A replica that leads lets the preferred one lead, when that can take over at once."""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from trizone.replication.effects import NOTHING, Effects
from trizone.replication.heartbeats import BeatReply, LeaderBeats
from trizone.replication.membership import Member, Membership
from trizone.replication.node.pacing import Lateness
from trizone.replication.timing import Timing
from trizone.storagenode.replicas.elections import (
    BEATS_PER_SCAN,
    HAND_OVER_LAG_MAX,
    LEAD_BEFORE_HAND_OVER_S,
    REPLICAS_PER_HAND_OVER,
    ElectionTimers,
)

TIMING = Timing()
MEMBERS = Membership((1, 2, 3), 1, (Member(1, 11), Member(2, 12), Member(3, 13, log_only=True)))


class Host:
    """A node with replicas that lead, whose catalog prefers replica 2 of each."""

    def __init__(self, partitions: int = 1) -> None:
        self.now = 100.0
        self.clock = self
        self.flusher = SimpleNamespace(hanging_for=lambda: 0.0)
        self.leads = {12: LeaderBeats(), 13: LeaderBeats()}
        self.looks = 0
        for beats in self.leads.values():
            beats.enrol(1, 4)
        self.answer()
        self.preferred = 2
        self.matched = 50
        self.handed: list[tuple[int, int]] = []
        self.replicas = [self._replica(number) for number in range(1, partitions + 1)]
        peers: Any = SimpleNamespace(leads=self.leads, lateness=Lateness(TIMING), lacks_state=lambda *_: False)
        hand_overs = SimpleNamespace(preferred=lambda _: self.preferred, to=self.hand_over_to, to_any=lambda _: 0)
        self.elections = ElectionTimers(self.clock, self, self.flusher, hand_overs, peers, TIMING)

    def _replica(self, partition: int) -> Any:
        replica = SimpleNamespace(
            replica=1,
            role="leader",
            epoch=4,
            handing_over=False,
            membership=MEMBERS,
            last_position=50,
            sending=SimpleNamespace(installing_peers=()),
            match_of=lambda _: self.matched,
            elections=SimpleNamespace(check_quorum=self._check_quorum),
        )
        return SimpleNamespace(
            partition_id=partition,
            serving=True,
            replica=replica,
            nodes={1: 11, 2: 12, 3: 13},
            node_of=lambda replica: {1: 11, 2: 12, 3: 13}[replica],
            perform=lambda _: None,
        )

    def answer(self) -> None:
        """All peers answer a beat."""
        for beats in self.leads.values():
            beats.answered(BeatReply(beats.beat(self.now).sequence, b""), self.now)

    def _check_quorum(self, *_: float) -> Effects:
        self.looks += 1
        return NOTHING

    def boottime(self) -> float:
        return self.now

    def get(self, partition: int) -> Any:
        return self.replicas[partition - 1]

    def __iter__(self) -> Iterator[Any]:
        return iter(self.replicas)

    def hand_over_to(self, hosted: Any, to: int) -> None:
        self.handed.append((hosted.partition_id, to))
        hosted.serving = False

    def look(self, seconds: float = 0.0) -> list[tuple[int, int]]:
        """What is handed over when beats are due so much later."""
        self.now += seconds
        if seconds:
            self.answer()
        self.handed.clear()
        for _ in range(BEATS_PER_SCAN):
            self.elections._check_leaders()
            if self.handed:
                break
        return list(self.handed)


def test_the_preferred_leader_gets_what_has_been_led_for_a_while() -> None:
    host = Host()
    assert host.look() == []
    assert host.look(LEAD_BEFORE_HAND_OVER_S - 0.1) == []
    assert host.look(0.2) == [(1, 2)]


def test_a_partition_is_looked_at_with_every_beat_only_while_a_peer_is_in_doubt() -> None:
    host = Host()
    host.look()
    assert host.looks == 1
    host.look()
    assert host.looks == 2
    host.now += TIMING.election_min  # and nobody answers
    host.look()
    assert host.looks == 2 + BEATS_PER_SCAN


def test_one_unfollowed_partition_is_checked_without_the_others() -> None:
    host = Host(10)
    beats = host.leads[12]
    beats.answered(BeatReply(beats.beat(host.now).sequence, (1).to_bytes(8, "little")), host.now)
    host.look()
    assert host.looks == 10 + BEATS_PER_SCAN - 1


def test_one_partition_at_a_time() -> None:
    host = Host(3)
    host.look()
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == [(1, 2)]
    assert host.look() == [(2, 2)]
    assert host.look() == [(3, 2)]
    assert host.look() == []


def test_of_very_many_a_few_at_a_time() -> None:
    host = Host(4 * REPLICAS_PER_HAND_OVER)
    host.look()
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == [(1, 2), (2, 2), (3, 2), (4, 2)]
    assert host.look() == [(5, 2), (6, 2), (7, 2), (8, 2)]
    assert len(host.look()) == 4, "the pace does not fall as the leaders leave"


def test_a_leader_that_was_just_elected_waits() -> None:
    host = Host()
    host.look()
    host.replicas[0].replica.epoch = 5
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == []
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == [(1, 2)]


@pytest.mark.parametrize(
    "spoil",
    [
        lambda host: setattr(host, "preferred", 0),
        lambda host: setattr(host, "preferred", 1),
        lambda host: setattr(host, "preferred", 3),
        lambda host: setattr(host, "preferred", 9),
        lambda host: setattr(host, "matched", 50 - HAND_OVER_LAG_MAX - 1),
        lambda host: setattr(host, "matched", None),
        lambda host: setattr(host.replicas[0].replica.sending, "installing_peers", (2,)),
        lambda host: host.leads.pop(12),
        lambda host: setattr(host.leads[12], "answered", lambda *_: ()),
        lambda host: setattr(host.replicas[0], "serving", False),
    ],
    ids=[
        "any",
        "itself",
        "log only",
        "no member",
        "behind",
        "unknown",
        "no state",
        "unheard of",
        "silent",
        "serves not",
    ],
)
def test_nobody_gets_it_who_could_not_serve_at_once(spoil: Any) -> None:
    host = Host()
    host.look()
    spoil(host)
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == []
