"""What a leader sends to a log replica, and lets it trim."""

from __future__ import annotations

from tests.unit.replication.leaders import acknowledge, leading
from trizone.replication.changes import AddLearner
from trizone.replication.membership import Member
from trizone.replication.messages import AppendReply


def with_log_replica():
    """Replica 1 leads, 2 has everything, 3 nothing, and the log replica 4 is a learner."""
    it = leading()
    it.perform(it.replica.reconfiguration.change(AddLearner(Member(4, 104, log_only=True)), 1.0))
    it.flush()
    acknowledge(it, 2)
    it.settle()
    return it


def test_a_new_log_replica_begins_at_the_commit_position():
    it = with_log_replica()
    it.replica.sending.append_for(4, 1000)
    it.perform(it.replica.step(AppendReply(4, 1, it.replica.epoch, False, 0), 1.0))
    append = it.replica.sending.append_for(4, 1000)
    assert (append.lowest, append.previous_position, append.entries) == (True, 2, ())


def test_a_log_replica_keeps_what_only_one_full_replica_has():
    it = with_log_replica()
    on_both = it.replica.last_position
    it.perform(it.replica.reconfiguration.change(AddLearner(Member(5, 105, log_only=True)), 1.0))
    it.flush()
    acknowledge(it, 4)
    it.perform(it.replica.sending.send_trim_position(100.0))  # 2 and 3 have long been silent
    assert it.replica.sending.append_for(4, 1000).held == on_both < it.replica.last_position
