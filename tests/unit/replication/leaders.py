"""Builds replica 1 of three, as a follower or a leader, for the unit tests of replication.

A `Member` wraps the real `Replica` with a fake disk. The tests play replicas 2 and 3 by sending their messages.
"""

from __future__ import annotations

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
    it = member(disk, contact, memory_bytes)
    epoch = it.replica.epoch + 1
    it.perform(it.replica.elections.start_election(0.0))
    it.perform(it.replica.step(VoteReply(2, 1, epoch, True, pre=True), 0.0))
    it.flush()
    it.perform(it.replica.step(VoteReply(2, 1, epoch, True), 0.0))
    it.flush()
    acknowledge(it, 2)
    it.settle()
    it.perform(it.replica.tick(1.0))
    assert it.replica.may_write()
    it.sent()
    return it


def acknowledge(it: Member, peer: int) -> None:
    """Deliver the peer's acknowledgement of the leader's whole log."""
    it.perform(it.replica.step(AppendReply(peer, 1, it.replica.epoch, True, it.replica.last_position), 0.0))
