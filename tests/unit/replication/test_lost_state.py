"""Tests a replica whose applied state (its items) is damaged: it cannot lead or apply until that is restored."""

from __future__ import annotations

from tests.support.fakes.replication_member import Member
from tests.unit.replication.leaders import acknowledge, entries, leading
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, VoteReply
from trizone.replication.timing import Timing

PAYLOADS = [b"%d" % number for number in range(9)]


def written(it: Member) -> Member:
    """Make the leader commit and apply `PAYLOADS`, up to position 10, and return it."""
    it.perform(it.replica.propose(PAYLOADS, 2.0))
    it.flush()
    acknowledge(it, 2)
    it.settle()
    assert it.disk.applied == it.replica.last_position == 10
    return it


def following() -> Member:
    """Return replica 1 after it has applied ten entries from its leader, replica 2."""
    it = Member(1, Membership((1, 2, 3)), Timing())
    it.perform(it.replica.step(Append(2, 1, 1, 0, 0, entries(1, 10), 10), 0.0))
    it.settle()
    assert it.disk.applied == 10
    return it


def test_a_leader_steps_down_and_neither_campaigns_nor_applies_until_it_is_restored() -> None:
    it = written(leading())
    it.perform(it.replica.snapshots.lose_state(3.0))
    assert it.replica.role == "follower"
    assert it.replica.lacks_state
    it.sent()
    it.perform(it.replica.tick(100.0))
    assert not list(it.sent()), "it asks nobody for votes"
    it.disk.applied = 4
    it.perform(it.replica.snapshots.restored(4))
    assert not it.replica.lacks_state
    assert [entry.position for entry in it.apply()] == [5, 6, 7, 8, 9, 10]
    it.perform(it.replica.tick(200.0))
    assert list(it.sent()), "now it campaigns again"


def test_a_state_that_is_restored_after_a_start_counts_as_committed() -> None:
    it = Member(1, Membership((1, 2, 3)), Timing())
    it.perform(it.replica.step(Append(2, 1, 1, 0, 0, entries(1, 10), 0), 0.0))
    it.settle()
    it.perform(it.replica.snapshots.lose_state(1.0))
    it.disk.applied = 4
    it.perform(it.replica.snapshots.restored(4))
    assert it.replica.commit == 4
    it.replica.step(Append(3, 1, 2, 2, 1, entries(3, 3, epoch=2), 0), 2.0)
    assert it.replica.is_contradicted
    assert it.replica.last_position == 10


def test_a_candidate_that_loses_its_state_does_not_win() -> None:
    it = following()
    it.perform(it.replica.elections.leader_gone(1, 5.0))
    it.perform(it.replica.tick(50.0))
    it.perform(it.replica.snapshots.lose_state(51.0))
    for pre in (True, False):
        it.perform(it.replica.step(VoteReply(3, 1, 2, True, pre=pre), 51.0))
    assert it.replica.role == "follower"


def test_entries_that_were_loaded_for_the_lost_state_are_not_applied() -> None:
    it = following()
    it.disk.applied = 0
    it.perform(it.replica.snapshots.lose_state(1.0))
    it.perform(it.replica.snapshots.restored(0))
    assert it.loading == (1, 10)
    first, last = it.loading
    it.loading = None
    it.perform(it.replica.snapshots.lose_state(2.0))
    it.perform(it.replica.loaded(it.log[first - 1 : last]))
    assert not it.apply()
    it.perform(it.replica.snapshots.restored(0))
    it.settle()
    assert it.disk.applied == 10


def test_a_repair_request_persists_while_new_entries_are_applied() -> None:
    it = following()
    it.replica.snapshots.request_repair(7)
    it.perform(it.replica.step(Append(2, 1, 1, 10, 1, entries(11, 12), 12), 1.0))
    it.settle()
    assert (it.replica.wanted_snapshot, it.disk.applied) == (7, 12)
    it.replica.snapshots.cancel_repair()
    assert it.replica.wanted_snapshot is None


def test_a_repair_from_an_older_snapshot_reapplies_the_later_entries() -> None:
    it = following()
    it.replica.snapshots.request_repair(7)
    it.install = None
    it.perform(it.replica.snapshots.install(8, 1, it.replica.membership), list(entries(1, 8)))
    it.flush()
    it.disk.applied = 8
    it.perform(it.replica.snapshots.installed())
    it.settle()
    assert (it.disk.applied, it.replica.wanted_snapshot, it.replica.last_position) == (10, None, 10)
