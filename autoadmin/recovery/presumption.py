"""Tells what an operator has given up with `trizone node recover`, which names replicas but no lost nodes. Pure.

The silent nodes of the other replicas are *presumed* lost. That is acted on only where the operator has forced every
survivor that the command could list. Otherwise the operator may be waiting for those nodes.
"""

from trizone.autoadmin.recovery.remnants import Remnants
from trizone.cluster.catalog.topology import Partition
from trizone.dynamo.table import Table


def given_up_nodes(remnants: Remnants) -> set[int]:
    """Return the nodes whose replicas a newly forced one has left behind."""
    nodes: set[int] = set()
    for partition in remnants.partitions_of(*remnants.topology.tables):
        if forced := {each.node for each in remnants.forced_offline(partition)}:
            nodes.update(place.node for place in partition.replicas if place.node not in forced)
    return nodes


def has_forced_ancestor(presuming: Remnants, table: int) -> bool:
    """Return whether the operator has forced a replica that a partition of the table descends from."""
    ancestors = filter(None, map(presuming.ancestor, presuming.partitions_of(table)))
    return any(len(each.membership.voters) == 1 for each in ancestors)


def leaves_no_choice(presuming: Remnants, table: Table) -> bool:
    """Return whether the operator has left out none of the table's survivors, if the presumed nodes are lost."""
    return all(_is_decided(presuming, each) for each in presuming.partitions_of(table.id))


def _is_decided(presuming: Remnants, partition: Partition) -> bool:
    if not presuming.needs_force(partition) or presuming.forced_offline(partition):
        return True
    if presuming.silent_nodes([partition]):
        return False
    survivor, ancestor = presuming.survivor(partition), presuming.ancestor(partition)
    if survivor is None:  # it may start empty only if it is so new that a node which answers has missed all of it
        founders = (place for place in partition.replicas if place.replica in partition.founders and not place.log_only)
        is_missed = not any(each.report.position for each in presuming.of(partition))
        return ancestor is not None or (is_missed and any(place.node in presuming.nodes for place in founders))
    parent = presuming.in_use(partition.parent)
    seals = {each.report.split.sealed_at for each in presuming.of(parent)} if parent else ()
    return survivor.report.position in seals  # a child without entries, which may have opened after the command
