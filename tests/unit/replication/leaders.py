"""Builds replica 1 of three, as a follower or a leader, for the unit tests of replication.

A `Member` wraps the real `Replica` with a fake disk. The tests play replicas 2 and 3 by sending their messages.
"""

from tests.support.fakes.replication_member import Disk, Member
from trizone.replication.lease import Contact
from trizone.replication.membership import Membership
from trizone.replication.messages import AppendReply, Entry, VoteReply
from trizone.replication.timing import Timing

TIMING = Timing()
THREE = Membership((1, 2, 3))


def entries(first: int, last: int, epoch: int = 1) -> tuple[Entry, ...]:
    """Return the entries from position `first` through `last`, all of one epoch."""
    return tuple(Entry(epoch, position, b"p%d" % position) for position in range(first, last + 1))


def member(disk: Disk | None = None, contact: Contact | None = None, memory_bytes: int = 1 << 20) -> Member:
    """Return replica 1 of three, just started and without a leader."""
    return Member(1, THREE, TIMING, disk=disk, contact=contact, memory_bytes=memory_bytes)


def leading(disk: Disk | None = None, contact: Contact | None = None, memory_bytes: int = 1 << 20) -> Member:
    """Return replica 1 as a serving leader, elected by replica 2, with its whole log flushed and applied."""
    node = member(disk, contact, memory_bytes)
    epoch = node.replica.epoch + 1
    node.perform(node.replica.elections.start_election(0.0))
    node.perform(node.replica.step(VoteReply(2, 1, epoch, True, pre=True), 0.0))
    node.flush()
    node.perform(node.replica.step(VoteReply(2, 1, epoch, True), 0.0))
    node.flush()
    acknowledge(node, 2)
    node.settle()
    node.perform(node.replica.tick(1.0))
    assert node.replica.may_write()
    node.sent()
    return node


def acknowledge(node: Member, peer: int) -> None:
    """Deliver the peer's acknowledgement of the leader's whole log."""
    node.perform(node.replica.step(AppendReply(peer, 1, node.replica.epoch, True, node.replica.last_position), 0.0))
