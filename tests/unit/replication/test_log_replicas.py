"""Tests which entries a leader sends to a log replica, and which it lets that replica trim.

A *log replica* stores the log but no items, and votes in place of an unavailable full replica. `Append.held` is the
position up to which it may trim its log.
"""

from tests.unit.replication.leaders import acknowledge, entries, leading, member
from trizone.replication.changes import AddLearner, Promote
from trizone.replication.membership import Member
from trizone.replication.messages import Append, AppendReply


def with_log_replica():
    """Return leader 1. Replica 2 has its whole log, 3 has nothing, and the log replica 4 is a learner."""
    node = leading()
    node.perform(node.replica.reconfiguration.change(AddLearner(Member(4, 104, log_only=True)), 1.0))
    node.flush()
    acknowledge(node, 2)
    node.settle()
    return node


def test_a_new_log_replica_begins_at_the_commit_position():
    node = with_log_replica()
    node.replica.sending.append_for(4, 1000)
    node.perform(node.replica.step(AppendReply(4, 1, node.replica.epoch, False, 0), 1.0))
    append = node.replica.sending.append_for(4, 1000)
    assert (append.lowest, append.previous_position, append.entries) == (True, 2, ())


def test_a_log_replica_keeps_what_only_one_full_replica_has():
    node = with_log_replica()
    on_both = node.replica.last_position
    node.perform(node.replica.reconfiguration.change(AddLearner(Member(5, 105, log_only=True)), 1.0))
    node.flush()
    acknowledge(node, 4)
    node.perform(node.replica.sending.send_trim_position(100.0))  # 2 and 3 have long been silent
    assert node.replica.sending.append_for(4, 1000).held == on_both < node.replica.last_position


def change(node, step, *peers):
    """Make the change, and let these peers acknowledge each of its entries."""
    node.perform(node.replica.reconfiguration.change(step, 1.0))
    for _ in range(2):
        node.flush()
        for peer in peers:
            acknowledge(node, peer)
        node.settle()


def standing_in():
    """Make the log replica 4 vote instead of 3. Return the leader, and the last position that 2 acknowledges."""
    node = with_log_replica()
    acknowledge(node, 4)
    change(node, Promote((1, 2, 4)), 2, 4)
    return node, node.replica.last_position


def test_a_log_replica_keeps_what_only_one_full_voter_and_a_learner_have():
    """If the leader were lost, the log replica would have to update 2, because a learner cannot be elected."""
    node, on_both = standing_in()
    change(node, AddLearner(Member(5, 105)), 4, 5)
    node.perform(node.replica.sending.send_trim_position(100.0))
    assert node.replica.sending.append_for(4, 1000).held == on_both < node.replica.commit


def test_a_second_log_replica_gets_what_only_one_full_voter_and_the_first_have():
    node, on_both = standing_in()
    change(node, AddLearner(Member(5, 105, log_only=True)), 4)
    node.replica.sending.append_for(5, 1000)
    node.perform(node.replica.step(AppendReply(5, 1, node.replica.epoch, False, 0), 1.0))
    assert node.replica.sending.append_for(5, 1000).previous_position == on_both < node.replica.commit


def test_entries_that_arrive_already_trimmable_are_released_once_flushed():
    """An idle partition gets no further Append, and would keep its node's whole log from being trimmed."""
    node = member()
    node.perform(node.replica.step(Append(2, 1, 1, 0, 0, entries(1, 3), 3, held=3), 0.0))
    assert node.replica.held == 0
    node.flush()
    assert node.replica.held == 3
