"""Reads from the catalog how a node's replica begins, and whether it is to be dropped. The registry acts on that."""

from __future__ import annotations

from dataclasses import dataclass

from trizone.cluster.catalog.topology import Partition, PartitionState, ReplicaPlace, Topology
from trizone.replication.effects import FIRST_EPOCH, HardState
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
    doubt_seconds: float = 0.0


def is_to_go(hosted: HostedReplica, partition: Partition, place: ReplicaPlace | None) -> bool:
    """Whether a drop order names this replica and the replica's log does not contradict it.

    When a whole partition is dropped, only the committed membership counts, as reported to auto-admin. A pending change
    may have no quorum left to commit it.
    """
    replica = hosted.replica
    held, agreed = replica.membership, replica.committed_membership
    if partition.state is PartitionState.DROPPED:
        version = partition.membership_version
        return place is not None and place.replica == replica.replica and version >= agreed.version
    return any(
        order.replica == replica.replica and may_drop(replica.replica, held, agreed, order.membership_version)
        for order in partition.dropping
    )


def first_hard_state(partition: Partition, place: ReplicaPlace) -> HardState:
    """Every founder begins with a vote for the first leader, so no other replica can win that epoch."""
    if partition.first_leader and place.replica in partition.founders:
        return HardState(FIRST_EPOCH, partition.first_leader)
    return HardState(0, 0)


def is_being_created(partition: Partition, topology: Topology) -> bool:
    """Later, a founder without a log record may have lost its log, and only an election would show that."""
    table = topology.table(partition.table)
    if table is not None and table.index_of:
        table = topology.table(table.index_of)
    return table is not None and table.status == "CREATING"


def founders(partition: Partition) -> Membership:
    """The first voters, and where they were."""
    places = [place for place in partition.replicas if place.replica in partition.founders]
    members = tuple(Member(place.replica, place.node, place.log_only) for place in places)
    return Membership(partition.founders, FIRST_VERSION, members)


def is_log_only(partition: Partition | None, replica: int) -> bool:
    """Whether the catalog lists the replica as a log replica."""
    place = None if partition is None else partition.replica(replica)
    return place is not None and place.log_only
