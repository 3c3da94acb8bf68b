"""Tests the heartbeats ("beats") between two nodes, which renew leases and detect dead leaders.

One beat covers all partitions that a node leads: the node *enrols* each as a pair of partition and epoch. The reply
*confirms* the pairs that the other node follows, and refuses the rest. A confirmation is a *promise* to respect the
leader's lease. A partition whose beats have stopped is *overdue* for an election.
"""

import struct
from random import Random

import pytest

from trizone.replication.heartbeats import Beat, BeatReply, FollowerBeats, LeaderBeats, beat_interval
from trizone.replication.lease import NEVER, lease_left, serve_from
from trizone.replication.timing import Timing

TIMING = Timing()


class Pair:
    """A leader's node and a follower's node.

    `followed` holds each (partition, epoch) that the follower accepts. `asked` counts the look-ups in it.
    """

    def __init__(self) -> None:
        self.leader = LeaderBeats()
        self.follower = FollowerBeats(TIMING, Random(1))
        self.followed: set[tuple[int, int]] = set()
        self.asked = 0

    def lead(self, partition: int, epoch: int = 1) -> None:
        """Enrol the partition on the leader's node, and make the other node follow it."""
        self.leader.enrol(partition, epoch)
        self.follow(partition, epoch)

    def follow(self, partition: int, epoch: int = 1) -> None:
        """Make the follower's replica accept the leader."""
        self.followed.add((partition, epoch))
        self.follower.followed(partition, 0.0)

    def leave(self, partition: int, epoch: int = 1) -> None:
        """Make the follower's replica stop following the leader."""
        self.followed.discard((partition, epoch))
        self.follower.left(partition)

    def follows(self, partition: int, epoch: int) -> bool:
        """Return whether the follower's replica follows this epoch, and count the look-up."""
        self.asked += 1
        return (partition, epoch) in self.followed

    def exchange(self, sent: float, answered: float | None = None) -> tuple[int, ...]:
        """Deliver one beat and its reply at the given times. Return the refused partitions."""
        received = self.follower.receive(self.leader.beat(sent), sent, self.follows)
        return self.leader.answered(received.reply, sent if answered is None else answered)


def test_a_confirmation_counts_from_when_the_beat_was_sent() -> None:
    pair = Pair()
    pair.lead(7)
    assert pair.leader.confirmed_at(7, 1) == NEVER
    pair.exchange(1.0, answered=1.4)
    assert pair.leader.confirmed_at(7, 1) == 1.0
    assert pair.leader.last_answer_at == 1.4


@pytest.mark.parametrize(("partition", "epoch"), [(7, 2), (8, 1)])
def test_a_reply_confirms_no_other_partition_or_epoch(partition: int, epoch: int) -> None:
    pair = Pair()
    pair.lead(7)
    pair.exchange(1.0)
    assert pair.leader.confirmed_at(partition, epoch) == NEVER


def test_a_beat_sent_before_enrolling_confirms_nothing() -> None:
    pair = Pair()
    early = pair.leader.beat(1.0)
    pair.lead(7)
    reply = pair.follower.receive(early, 1.0, pair.follows).reply
    pair.leader.answered(reply, 1.1)
    assert pair.leader.confirmed_at(7, 1) == NEVER


def test_enrolling_again_discards_the_earlier_confirmation() -> None:
    pair = Pair()
    pair.lead(7)
    pair.exchange(1.0)
    pair.leader.withdraw(7)
    assert pair.leader.confirmed_at(7, 1) == NEVER
    pair.leader.enrol(7, 1)
    assert pair.leader.confirmed_at(7, 1) == NEVER


def test_a_refusal_keeps_the_last_confirmation() -> None:
    """Every reply lists the refused partition, and still confirms the others."""
    pair = Pair()
    pair.lead(7)
    pair.lead(8)
    pair.exchange(1.0)
    pair.leave(7)
    assert pair.exchange(2.0) == (7,)
    assert pair.exchange(3.0) == (7,)
    assert (pair.leader.confirmed_at(7, 1), pair.leader.confirmed_at(8, 1)) == (1.0, 3.0)
    pair.follow(7)
    assert pair.exchange(4.0) == ()
    assert pair.leader.confirmed_at(7, 1) == 4.0


def test_an_old_refusal_does_not_hit_a_new_epoch() -> None:
    """A reply applies only to the epochs that its own beat listed."""
    pair = Pair()
    pair.leader.enrol(7, 1)
    reply = pair.follower.receive(pair.leader.beat(1.0), 1.0, pair.follows).reply
    pair.leader.enrol(7, 2)
    assert pair.leader.answered(reply, 1.1) == ()
    pair.follow(7, 2)
    pair.exchange(2.0)
    assert pair.leader.confirmed_at(7, 2) == 2.0


def test_replies_to_older_or_unknown_beats_are_ignored() -> None:
    pair = Pair()
    pair.lead(7)
    beats = [pair.leader.beat(1.0), pair.leader.beat(2.0)]
    first, second = (pair.follower.receive(beat, 2.0, pair.follows).reply for beat in beats)
    pair.leader.answered(second, 2.1)
    pair.leader.answered(first, 2.2)
    pair.leader.answered(BeatReply(99, b"", 0.6), 2.3)
    assert pair.leader.confirmed_at(7, 1) == 2.0
    assert pair.leader.last_answer_at == 2.1


def test_a_commit_position_is_resent_until_a_following_node_answers() -> None:
    """A refusal is not enough: an Append in flight may yet make the node follow, with an older commit position."""
    pair = Pair()
    pair.lead(7)
    pair.leader.enrol(8, 1)
    pair.leader.commit_moved(7, 5)
    pair.leader.commit_moved(8, 6)
    lost = pair.leader.beat(1.0)
    assert lost.commits == struct.pack("<QQQQ", 7, 5, 8, 6)
    beat = pair.leader.beat(1.1)
    received = pair.follower.receive(beat, 1.1, pair.follows)
    assert received.commits == ((7, 1, 5),)
    pair.leader.commit_moved(7, 9)
    pair.leader.answered(received.reply, 1.2)
    pair.follow(8)
    beat = pair.leader.beat(1.3)
    assert sorted(struct.iter_unpack("<QQ", beat.commits)) == [(7, 9), (8, 6)]
    received = pair.follower.receive(beat, 1.3, pair.follows)
    assert sorted(received.commits) == [(7, 1, 9), (8, 1, 6)]
    pair.leader.answered(received.reply, 1.4)
    assert pair.leader.beat(1.5).commits == b""


def test_the_encoded_enrolments_are_sorted_and_reused_between_beats() -> None:
    pair = Pair()
    pair.leader.enrol(9, 1)
    pair.leader.enrol(7, 3)
    first, second = pair.leader.beat(1.0), pair.leader.beat(2.0)
    assert first.enrolled == struct.pack("<QQQQ", 7, 3, 9, 1)
    assert second.enrolled is first.enrolled


def test_a_beat_consults_no_replica_until_something_changes() -> None:
    pair = Pair()
    for partition in range(1000):
        pair.lead(partition)
    pair.exchange(1.0)
    pair.asked = 0
    for beat in range(50):
        pair.exchange(2.0 + beat)
    assert pair.asked == 0
    assert pair.leader.confirmed_at(999, 1) == 51.0
    pair.leave(999)
    assert pair.exchange(60.0) == (999,)


def test_enrolling_a_new_epoch_requests_an_immediate_beat() -> None:
    """A new leader has no lease until its first beat is answered."""
    leader = LeaderBeats()
    leader.enrol(7, 1)
    assert leader.changed
    leader.beat(1.0)
    assert not leader.changed
    leader.enrol(7, 1)
    assert not leader.changed
    leader.enrol(7, 2)
    assert leader.changed


def test_a_promise_is_kept_after_the_replica_stops_following() -> None:
    """The promise lasts for a whole lease, even if later beats are answered for other partitions."""
    pair = Pair()
    pair.lead(7)
    pair.lead(8)
    pair.exchange(1.0)
    pair.leave(7)
    pair.exchange(2.0)
    assert pair.follower.answered_at(7) == 1.0
    assert pair.follower.answered_at(8) == 2.0
    assert pair.follower.answered_at(9) == NEVER


def test_a_promise_is_forgotten_only_after_its_lease_however_long() -> None:
    pair = Pair()
    pair.follower = FollowerBeats(Timing(lease=100, election_min=101, election_max=102), Random(1))
    pair.lead(7)
    pair.exchange(1.0)
    pair.leave(7)
    for now, answered_at in ((2.0, 1.0), (101.0, 1.0), (130.0, NEVER)):
        pair.exchange(now)
        assert pair.follower.answered_at(7) == answered_at


def test_a_withdrawn_partition_is_reported_once() -> None:
    """A leader that resigned or restarted no longer enrols what it led."""
    pair = Pair()
    pair.lead(7)
    pair.lead(8)
    pair.exchange(1.0)
    pair.leader.withdraw(7)
    received = pair.follower.receive(pair.leader.beat(2.0), 2.0, pair.follows)
    assert received.withdrawn == ((7, 1),)
    assert pair.follower.answered_at(7) == 1.0
    assert pair.follower.receive(pair.leader.beat(3.0), 3.0, pair.follows).withdrawn == ()
    restarted = FollowerBeats(TIMING, Random(1))
    assert restarted.receive(Beat(1, b"", b""), 3.0, pair.follows).withdrawn == ()


def test_silence_makes_each_partition_overdue_once_at_a_random_time() -> None:
    """The times are spread between the shortest and the longest election timeout after the last beat."""
    pair = Pair()
    for partition in range(200):
        pair.lead(partition)
    pair.exchange(1.0)
    assert pair.follower.overdue(1.0 + TIMING.election_min - 0.001) == []
    moments: dict[int, float] = {}
    for step in range(101):
        now = 1.0 + TIMING.election_min + step * (TIMING.election_max - TIMING.election_min) / 100
        for partition in pair.follower.overdue(now):
            assert partition not in moments
            moments[partition] = now
    assert set(moments) == set(range(200))
    assert len(set(moments.values())) > 50


def test_a_beat_restarts_the_election_timeout() -> None:
    pair = Pair()
    pair.lead(7)
    pair.exchange(1.0)
    assert pair.follower.overdue(1.7) == []
    pair.exchange(1.71)
    assert pair.follower.overdue(2.4) == []
    assert pair.follower.overdue(1.71 + TIMING.election_max) == [7]


def test_a_leader_that_never_enrols_is_overdue() -> None:
    """The leader died or resigned before its first beat, but its node still sends beats."""
    pair = Pair()
    pair.follow(7)
    pair.exchange(0.5)
    assert pair.follower.overdue(TIMING.election_min - 0.01) == []
    pair.exchange(1.0)
    assert pair.follower.overdue(TIMING.election_max) == [7]


def test_a_replica_that_left_is_not_overdue() -> None:
    """The silence of its former leader no longer matters to it."""
    pair = Pair()
    pair.lead(7)
    pair.exchange(1.0)
    pair.follower.overdue(1.0 + TIMING.election_min)
    pair.leave(7)
    assert pair.follower.overdue(5.0) == []


def test_a_leader_notices_a_peer_that_is_silent_or_refuses() -> None:
    pair = Pair()
    assert not pair.leader.silent(100.0, 0.3), "nothing is led"
    pair.lead(7)
    assert pair.leader.silent(1.0, 0.3), "it has never answered"
    pair.exchange(1.0)
    assert not pair.leader.silent(1.2, 0.3)
    pair.exchange(1.1, answered=1.5)
    assert pair.leader.silent(1.5, 0.3), "a late reply does not show that the peer is still alive"
    pair.exchange(1.6)
    assert not pair.leader.silent(1.7, 0.3)
    pair.leave(7)
    pair.exchange(1.7)
    assert pair.leader.refused
    pair.leader.withdraw(7)
    assert not pair.leader.silent(9.0, 0.3)


@pytest.mark.parametrize(("promised", "lease", "interval"), [(0.3, 0.3, 0.15), (1.2, 1.2, 0.3), (6.0, 3.0, 0.75)])
def test_a_scaled_leader_keeps_to_what_its_follower_promises(promised, lease, interval):
    timing = Timing().scaled(5)
    leader = LeaderBeats(timing=timing)
    leader.enrol(7, 1)
    assert beat_interval(timing, [leader]) == pytest.approx(0.15)
    leader.answered(BeatReply(leader.beat(100.0).sequence, b"", promised), 100.1)
    assert leader.confirmed_at(7, 1) + timing.lease == pytest.approx(100 + lease)
    assert beat_interval(timing, [leader]) == pytest.approx(interval)


@pytest.mark.parametrize("voter", [0.5, 1, 10])
@pytest.mark.parametrize("candidate", [0.5, 1, 10])
def test_a_candidate_outlasts_any_voters_lease_with_the_worst_drift(voter, candidate):
    left = lease_left(Timing().scaled(voter), 0.0, NEVER, 0.0)
    assert serve_from(Timing().scaled(candidate), left, 0.0) / 1.01 >= 0.6 * voter / 0.99 - 1e-9
