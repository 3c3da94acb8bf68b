"""A replica that leads lets the preferred one lead, when that can take over at once."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from tests.support.builders.node import LoneNode, replica_id
from tests.support.fakes.router import ManualClock
from trizone.replication.elections import Elections
from trizone.replication.heartbeats import BeatReply
from trizone.replication.sending import Sending
from trizone.replication.timing import Timing
from trizone.storagenode.replicas.elections import (
    BEATS_PER_SCAN,
    HAND_OVER_LAG_MAX,
    LEAD_BEFORE_HAND_OVER_S,
    REPLICAS_PER_HAND_OVER,
)
from trizone.storagenode.replicas.health import Damage, Found

TIMING = Timing()


class Host:
    """A node with replicas that lead, whose catalog prefers node 2 for each. Node 3 has log replicas."""

    def __init__(self, partitions: int = 1) -> None:
        self.clock = ManualClock()
        self.node = LoneNode(clock=self.clock)
        self.replicas = [self.node.leader(number, log_only_node=3) for number in range(1, partitions + 1)]
        self.answering = [2, 3]
        self.looks = 0
        self.prefer(2)

    def prefer(self, node: int) -> None:
        """Make the catalog prefer the replicas on this node, or none for 0."""
        records = self.node.topology.partitions.values()
        self.node.learn(
            partitions=tuple(replace(each, preferred_leader=node and replica_id(node, each.id)) for each in records)
        )

    def look(self, seconds: float = 0.0) -> list[tuple[int, int]]:
        """Return the partitions that are handed over when beats are due so much later, and their next nodes."""
        self.clock.now += seconds
        if seconds:
            self.node.answer_beats(*self.answering)
        staying = [hosted for hosted in self.replicas if not hosted.replica.handing_over]
        with patch.object(Elections, "check_quorum", autospec=True, side_effect=Elections.check_quorum) as check:
            for _ in range(BEATS_PER_SCAN):
                self.node.assembly.replication.elections._check_leaders()
                if handed := [hosted for hosted in staying if hosted.replica.handing_over]:
                    break
        self.looks += check.call_count
        return [(hosted.partition_id, hosted.node_of(hosted.replica.leading.successor)) for hosted in handed]


async def test_the_preferred_leader_gets_what_has_been_led_for_a_while() -> None:
    host = Host()
    assert host.look() == []
    assert host.look(LEAD_BEFORE_HAND_OVER_S - 0.1) == []
    assert host.look(0.2) == [(1, 2)]


async def test_a_partition_is_looked_at_with_every_beat_only_while_a_peer_is_in_doubt() -> None:
    host = Host()
    host.look()
    assert host.looks == 1
    host.look()
    assert host.looks == 2
    host.clock.now += 0.9 * TIMING.election_min  # and nobody answers
    host.look()
    assert host.looks == 2 + BEATS_PER_SCAN


async def test_one_unfollowed_partition_is_checked_without_the_others() -> None:
    host = Host(10)
    beats = host.node.peers.leads[2]
    beats.answered(
        BeatReply(beats.beat(host.clock.now).sequence, (1).to_bytes(8, "little"), beats.timing.lease), host.clock.now
    )
    host.look()
    assert host.looks == 10 + BEATS_PER_SCAN - 1


async def test_one_partition_at_a_time() -> None:
    host = Host(3)
    host.look()
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == [(1, 2)]
    assert host.look() == [(2, 2)]
    assert host.look() == [(3, 2)]
    assert host.look() == []


async def test_of_very_many_a_few_at_a_time() -> None:
    host = Host(4 * REPLICAS_PER_HAND_OVER)
    host.look()
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == [(1, 2), (2, 2), (3, 2), (4, 2)]
    assert host.look() == [(5, 2), (6, 2), (7, 2), (8, 2)]
    assert len(host.look()) == 4, "the pace does not fall as the leaders leave"


async def test_a_leader_that_was_just_elected_waits() -> None:
    host = Host()
    host.look()
    host.node.elect_again(host.replicas[0])
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == []
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == [(1, 2)]


def run_ahead(host: Host, _monkeypatch) -> None:
    for _ in range(HAND_OVER_LAG_MAX + 1):
        host.replicas[0].propose(b"never applied")


def forget_beats(host: Host, _monkeypatch) -> None:
    host.answering.remove(2)
    del host.node.peers.leads[2]


OBSTACLES = {
    "any": lambda host, _: host.prefer(0),
    "itself": lambda host, _: host.prefer(1),
    "log only": lambda host, _: host.prefer(3),
    "no member": lambda host, _: host.prefer(9),
    "behind": run_ahead,
    "unknown": lambda host, monkeypatch: monkeypatch.setattr(host.replicas[0].replica, "match_of", lambda _: None),
    "no state": lambda _, monkeypatch: monkeypatch.setattr(Sending, "installing_peers", (replica_id(2, 1),)),
    "says that it has no state": lambda host, _: host.node.peers.link(2).stateless.add(1),
    "unheard of": forget_beats,
    "silent": lambda host, _: host.answering.remove(2),
    "serves not": lambda host, _: host.replicas[0].lifecycle.change_health(Found(Damage.STORE, "rows are lost")),
}


@pytest.mark.parametrize("obstacle", OBSTACLES)
async def test_nobody_gets_it_who_could_not_serve_at_once(obstacle: str, monkeypatch) -> None:
    host = Host()
    host.look()
    OBSTACLES[obstacle](host, monkeypatch)
    assert host.look(LEAD_BEFORE_HAND_OVER_S) == []
    assert host.replicas[0].replica.role == "leader"
