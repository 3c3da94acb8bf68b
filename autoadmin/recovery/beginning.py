"""Records that nodes are lost for good, which begins a recovery. Pure."""

import dataclasses
from collections.abc import Set

from msgspec.structs import replace

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, next_change
from trizone.autoadmin.catalog.membership import without_nodes
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.cluster.catalog.recoveries import LAST, LOST, RECOVERIES, ClusterRecovery, is_lost, last_recovery
from trizone.cluster.catalog.topology import NodePlace, Topology
from trizone.cluster.wire import node_pb2


def with_recovery(catalog: Catalog, lost: Set[int], now: float) -> CatalogChange | None:
    """Remove these nodes, and begin a recovery or extend the running one. None if all were given up before."""
    new = sorted(node for node in lost if not is_lost(catalog.topology, node))
    if not new:
        return None
    recovery = running_or_next(catalog.topology, now)
    presumed = tuple(node for node in recovery.presumed if node not in lost)
    recovery = replace(recovery, lost=(*recovery.lost, *new), presumed=presumed)
    change = with_records(catalog, LOST, {str(node): recovery.number for node in new}, without_nodes(catalog, new))
    return with_records(catalog, RECOVERIES, {LAST: recovery}, change)


def is_of_lost_branch(topology: Topology, report: node_pb2.Report) -> bool:
    """Return whether only the lost members of auto-admin knew this node, so that no operator could name it."""
    is_unknown = report.node.node not in topology.nodes and report.history == topology.history.id
    return is_unknown and bool(report.replicas) and 0 < report.catalog_epoch < topology.history.recovered


def with_unknown_lost_node(catalog: Catalog, place: NodePlace) -> CatalogChange | None:
    """Record a node of the lost branch as given up by the last recovery."""
    last = last_recovery(catalog.topology)
    removed = dataclasses.replace(place, removed=True, version=catalog.topology.version + 1)
    return with_records(
        catalog, LOST, {str(place.id): last.number if last else 0}, next_change(catalog, nodes=(removed,))
    )


def running_or_next(topology: Topology, now: float) -> ClusterRecovery:
    """Return the running recovery, or else a new one."""
    last = last_recovery(topology)
    if last is None:
        return ClusterRecovery(1, now)
    return ClusterRecovery(last.number + 1, now) if last.ended else last
