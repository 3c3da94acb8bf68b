"""A leader tells its followers which entries the slowest members lack, without messages while nothing changes."""

from tests.unit.replication.leaders import acknowledge, entries, leading, member
from trizone.replication.changes import AddLearner
from trizone.replication.membership import Member
from trizone.replication.messages import Append, Lacked


def telling():
    """Return leader 1, whose log replica 2 has. Replica 3 has acknowledged nothing."""
    node = leading()
    node.replica.sending.begin_telling_lacked()
    return node


def told(node, now):
    """Let one interval pass, and return what replica 2 is sent."""
    node.perform(node.replica.sending.tell_lacked(now))
    append = node.replica.sending.append_for(2, 1000)
    return append and append.lacked


def write(node, *peers):
    node.perform(node.replica.propose([b"write"], 1.0))
    node.flush()
    append = node.replica.sending.append_for(2, 1000)
    for peer in peers:
        acknowledge(node, peer)
    return append


def test_a_member_that_a_new_leader_has_not_heard_lacks_everything_and_is_live_at_first():
    node = telling()
    assert told(node, 1.0) == (1, 1)
    assert told(node, 100.0) is None
    assert told(node, 102.0) == (1, node.replica.last_position + 1)


def test_writes_carry_the_position_and_an_idle_partition_sends_it_once():
    node = telling()
    for _ in range(3):
        before = node.replica.last_position
        assert write(node, 2, 3).lacked.by_any in (1, before + 1)
        assert told(node, 1.0) is None
    end = node.replica.last_position + 1
    assert [told(node, 1.0) for _ in range(3)] == [(end, end), None, None]


def test_a_learner_lacks_everything_from_the_entry_that_adds_it():
    node = telling()
    write(node, 2, 3)
    told(node, 1.0)
    assert write(node, 2, 3).lacked.by_any > 1
    node.perform(node.replica.reconfiguration.change(AddLearner(Member(4, 104)), 1.0))
    assert node.replica.sending.append_for(2, 1000).lacked == (1, 1)


def test_a_leader_that_does_not_tell_releases_its_follower():
    assert write(leading()).lacked is None
    node = member()
    assert node.replica.lacked == (1, 1)
    node.perform(node.replica.step(Append(2, 1, 1, 0, 0, entries(1, 3), 3, lacked=Lacked(2, 3)), 0.0))
    assert node.replica.lacked == (2, 3)
    node.perform(node.replica.step(Append(3, 1, 2, 3, 1, (), 3), 0.0))
    assert node.replica.lacked is None
