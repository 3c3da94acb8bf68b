"""Tests a replica whose applied state (its items) is damaged: it cannot lead or apply until that is restored."""

from tests.support.fakes.replication_member import Member
from tests.unit.replication.leaders import acknowledge, entries, leading
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, VoteReply
from trizone.replication.timing import Timing

PAYLOADS = [b"%d" % number for number in range(9)]


def written(node: Member) -> Member:
    """Make the leader commit and apply `PAYLOADS`, up to position 10, and return it."""
    node.perform(node.replica.propose(PAYLOADS, 2.0))
    node.flush()
    acknowledge(node, 2)
    node.settle()
    assert node.disk.applied == node.replica.last_position == 10
    return node


def following() -> Member:
    """Return replica 1 after it has applied ten entries from its leader, replica 2."""
    node = Member(1, Membership((1, 2, 3)), Timing())
    node.perform(node.replica.step(Append(2, 1, 1, 0, 0, entries(1, 10), 10), 0.0))
    node.settle()
    assert node.disk.applied == 10
    return node


def test_a_leader_steps_down_and_neither_campaigns_nor_applies_until_it_is_restored() -> None:
    node = written(leading())
    node.perform(node.replica.snapshots.lose_state(3.0))
    assert node.replica.role == "follower"
    assert node.replica.lacks_state
    node.sent()
    node.perform(node.replica.tick(100.0))
    assert not list(node.sent()), "it asks nobody for votes"
    node.disk.applied = 4
    node.perform(node.replica.snapshots.restored(4))
    assert not node.replica.lacks_state
    assert [entry.position for entry in node.apply()] == [5, 6, 7, 8, 9, 10]
    node.perform(node.replica.tick(200.0))
    assert list(node.sent()), "now it campaigns again"


def test_a_state_that_is_restored_after_a_start_counts_as_committed() -> None:
    node = Member(1, Membership((1, 2, 3)), Timing())
    node.perform(node.replica.step(Append(2, 1, 1, 0, 0, entries(1, 10), 0), 0.0))
    node.settle()
    node.perform(node.replica.snapshots.lose_state(1.0))
    node.disk.applied = 4
    node.perform(node.replica.snapshots.restored(4))
    assert node.replica.commit == 4
    node.replica.step(Append(3, 1, 2, 2, 1, entries(3, 3, epoch=2), 0), 2.0)
    assert node.replica.is_contradicted
    assert node.replica.last_position == 10


def test_a_candidate_that_loses_its_state_does_not_win() -> None:
    node = following()
    node.perform(node.replica.elections.leader_gone(1, 5.0))
    node.perform(node.replica.tick(50.0))
    node.perform(node.replica.snapshots.lose_state(51.0))
    for pre in (True, False):
        node.perform(node.replica.step(VoteReply(3, 1, 2, True, pre=pre), 51.0))
    assert node.replica.role == "follower"


def test_entries_that_were_loaded_for_the_lost_state_are_not_applied() -> None:
    node = following()
    node.disk.applied = 0
    node.perform(node.replica.snapshots.lose_state(1.0))
    node.perform(node.replica.snapshots.restored(0))
    assert node.loading == (1, 10)
    first, last = node.loading
    node.loading = None
    node.perform(node.replica.snapshots.lose_state(2.0))
    node.perform(node.replica.loaded(node.log[first - 1 : last]))
    assert not node.apply()
    node.perform(node.replica.snapshots.restored(0))
    node.settle()
    assert node.disk.applied == 10


def test_the_need_for_a_snapshot_outlasts_rejected_probes_and_ends_with_an_accepted_one() -> None:
    node = following()
    lowest = Append(2, 1, 1, 20, 1, (), 30, lowest=True, membership=Membership((1, 2, 3)))
    from_the_end = Append(2, 1, 1, 30, 1, (), 30)
    for append in (lowest, from_the_end):
        node.perform(node.replica.step(append, 1.0))
        assert node.replica.wanted_snapshot == 20
    node.perform(node.replica.step(Append(3, 1, 2, 10, 1, entries(11, 30), 30), 2.0))
    assert node.replica.wanted_snapshot is None


def test_a_repair_request_persists_while_new_entries_are_applied() -> None:
    node = following()
    node.replica.snapshots.request_repair(7)
    node.perform(node.replica.step(Append(2, 1, 1, 10, 1, entries(11, 12), 12), 1.0))
    node.settle()
    assert (node.replica.wanted_snapshot, node.disk.applied) == (7, 12)
    node.replica.snapshots.cancel_repair()
    assert node.replica.wanted_snapshot is None


def test_a_repair_from_an_older_snapshot_reapplies_the_later_entries() -> None:
    node = following()
    node.replica.snapshots.request_repair(7)
    node.install = None
    node.perform(node.replica.snapshots.install(8, 1, node.replica.membership), list(entries(1, 8)))
    node.flush()
    node.disk.applied = 8
    node.perform(node.replica.snapshots.installed())
    node.settle()
    assert (node.disk.applied, node.replica.wanted_snapshot, node.replica.last_position) == (10, None, 10)
