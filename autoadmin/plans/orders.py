"""Updates the catalog from node reports.

This covers replicas that left the membership, membership versions, completed drop orders, and memberships that
auto-admin forgot when it lost its state.

A partition's *record* in the catalog has the wanted replicas, of which those in `leaving` are being replaced. Its
leader reports the actual Raft membership, with a `version`; a *settled* leader is not in the middle of changing it. A
leaving replica that is no member any more is *released*: it gets a *drop order* (in `dropping`), which tells its node
to delete it. A *full* replica stores items, while a *log replica* only votes. Only `unsteady` partitions can differ
from their record. planner.py collects the steps that this module returns.
"""

from collections.abc import Iterator

from trizone.autoadmin.catalog.actions import AdoptMembers, ReleaseReplicas, Step, TakeVersion
from trizone.autoadmin.plans.situation import VOTERS, Situation, has_vacated
from trizone.autoadmin.plans.view import LeaderSeen, View
from trizone.cluster.catalog.record_map import where
from trizone.cluster.catalog.topology import Partition, PartitionState, Topology


def plan_orders(situation: Situation, seen: View) -> Iterator[Step]:
    """The steps that follow from reports alone."""
    for partition in situation.unsteady:
        leader = situation.settled_leader(partition)
        if leader is None or leader.version < partition.membership_version:
            continue
        if leader.version == partition.membership_version and not partition.leaving and not _is_behind(partition):
            continue  # nothing has happened since
        if any(partition.replica(voter) is None for voter in leader.voters):
            yield from _adopted(partition, leader, seen)
        elif gone := _released(partition, leader):
            yield ReleaseReplicas(partition.id, gone, leader.version)
        elif (leader.version > partition.membership_version or _is_behind(partition)) and _is_done(partition, leader):
            yield TakeVersion(partition.id, leader.version)
    yield from _versions_of_dropped(situation, seen)


def _is_behind(partition: Partition) -> bool:
    """Whether a drop order has an older membership version than the record.

    A replica that knows a later membership ignores the order. This happens if a leader added it again before learning
    of the order.
    """
    return any(order.membership_version < partition.membership_version for order in partition.dropping)


def carried_out(topology: Topology, seen: View) -> frozenset[int]:
    """Replicas of partitions in use whose drop order is complete: their node dropped them or was removed."""
    return frozenset(
        order.replica
        for partition in where(topology.partitions, Partition.has_drop_orders)
        if partition.state is not PartitionState.DROPPED
        for order in partition.dropping
        if order.node not in topology.nodes
        or (order.node in seen.nodes and order.replica in seen.nodes[order.node].dropped)
    )


def _released(partition: Partition, leader: LeaderSeen) -> tuple[int, ...]:
    """Leaving replicas that are no longer members and can be dropped.

    A full replica is kept, at least as a spare copy, until the partition has enough other full voters.
    """
    full = [place for place in partition.replicas if place.replica in leader.voters and not place.log_only]
    # A partition that `has_vacated` wants two voters only until its third is rebuilt, so it still needs all three.
    enough = len(full) >= (VOTERS if has_vacated(partition) else min(VOTERS, len(partition.wanted_voters)))
    return tuple(
        place.replica
        for place in partition.replicas
        if place.replica in partition.leaving
        and place.replica not in leader.voters
        and place.replica not in leader.learners
        and (enough or place.log_only)
    )


def _is_done(partition: Partition, leader: LeaderSeen) -> bool:
    """Return whether the record may take the leader's version: no replica joins, and no member has a drop order.

    If a replica is still leaving, as while a log replica stands in for it, that is done only if there are drop orders.
    Those cannot wait for the end of the repair, which may need the very node that must first drop a replica.
    """
    members = {*leader.voters, *leader.learners}
    wanted = {place.replica for place in partition.wanted_voters}
    if wanted != set(leader.voters) or (partition.leaving and not partition.dropping):
        return False
    return not any(order.replica in members for order in partition.dropping)


def _adopted(partition: Partition, leader: LeaderSeen, seen: View) -> Iterator[AdoptMembers]:
    """The voters of a membership that is newer than the record, if all their nodes are known."""
    places = {place.replica: (place.node, place.log_only) for place in partition.replicas}
    for node, report in seen.nodes.items():
        if (replica := report.replicas.get(partition.id)) is not None:
            places[replica.replica] = node, replica.log_only
    if all(voter in places for voter in leader.voters):
        yield AdoptMembers(partition.id, tuple((voter, *places[voter]) for voter in leader.voters), leader.version)


def _versions_of_dropped(situation: Situation, seen: View) -> Iterator[TakeVersion]:
    """Raise drop orders to the newest reported version, for tables deleted during a membership change."""
    dropped = {
        partition.id: partition.membership_version
        for partition in where(situation.topology.partitions, Partition.has_drop_orders)
        if partition.state is PartitionState.DROPPED
    }
    if not dropped:
        return
    newest = dict(dropped)
    for node in seen.nodes.values():
        for partition in dropped.keys() & node.replicas.keys():
            newest[partition] = max(newest[partition], node.replicas[partition].membership_version)
    yield from (
        TakeVersion(partition, newest[partition])
        for partition in sorted(dropped)
        if newest[partition] > dropped[partition]
    )
