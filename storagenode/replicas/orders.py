"""Reads from the catalog how a node's replica begins, and whether it is to be dropped. `registry.py` acts on that.

A *place* is the catalog's record of a replica on a node. A *drop order* is auto-admin's instruction to delete one.
"""

from dataclasses import dataclass

from trizone.cluster.catalog.topology import Partition, PartitionState, ReplicaPlace, Topology
from trizone.replication.effects import FIRST_EPOCH, HardState
from trizone.replication.election import Doubt
from trizone.replication.log import LogSummary
from trizone.replication.membership import Member, Membership
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.membership_steps import may_drop

FIRST_VERSION = 1
"""The version of a partition's initial membership."""


@dataclass(frozen=True, slots=True)
class InitialState:
    """A replica's initial state: empty, or recovered from the log."""

    membership: Membership
    hard_state: HardState
    log: LogSummary
    is_new: bool
    log_only: bool = False
    doubt: Doubt | None = None
    """Set after a restart, because its log may then lack the last flushes."""
    out: frozenset[int] = frozenset()
    """The voters that were out when the node last ran."""


def should_drop(hosted: HostedReplica, partition: Partition, place: ReplicaPlace | None) -> bool:
    """Return whether to drop the replica: an order names it, and its log does not contradict that order.

    When a whole partition is dropped, only the committed membership counts, as reported to auto-admin. A pending change
    may have no quorum left to commit it.
    """
    replica = hosted.replica
    latest = replica.membership
    committed = replica.committed_membership
    if partition.state is PartitionState.DROPPED:
        version = partition.membership_version
        return place is not None and place.replica == replica.replica and version >= committed.version
    return any(
        order.replica == replica.replica and may_drop(replica.replica, latest, committed, order.membership_version)
        for order in partition.dropping
    )


def first_hard_state(partition: Partition, place: ReplicaPlace) -> HardState:
    """Return a new replica's epoch and vote.

    Every founder begins with a vote for the first leader, so no other replica can win that epoch.
    """
    if partition.first_leader and place.replica in partition.founders:
        return HardState(FIRST_EPOCH, partition.first_leader)
    return HardState(0, 0)


def is_being_created(partition: Partition, topology: Topology) -> bool:
    """Return whether the partition's table, or for an index its base table, is still CREATING.

    After that, a founder without a log record may have lost its log, and only an election would show that.
    """
    table = topology.table(partition.table)
    if table is not None and table.index_of:
        table = topology.table(table.index_of)
    return table is not None and table.status == "CREATING"


def founders(partition: Partition) -> Membership:
    """Return the partition's initial membership: its first voters, and their nodes."""
    places = [place for place in partition.replicas if place.replica in partition.founders]
    members = tuple(Member(place.replica, place.node, place.log_only) for place in places)
    return Membership(partition.founders, FIRST_VERSION, members)


def is_log_only(partition: Partition | None, replica: int) -> bool:
    """Return whether the catalog lists the replica as a log replica, which votes but stores no items."""
    place = None if partition is None else partition.replica(replica)
    return place is not None and place.log_only
