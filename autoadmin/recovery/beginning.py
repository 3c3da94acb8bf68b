"""Records that nodes are lost for good, which begins a recovery. Pure."""

from __future__ import annotations

from collections.abc import Set

from msgspec.structs import replace

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.membership import without_nodes
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.cluster.catalog.recoveries import LAST, LOST, RECOVERIES, ClusterRecovery, is_lost, last_recovery
from trizone.cluster.catalog.topology import Topology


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


def running_or_next(topology: Topology, now: float) -> ClusterRecovery:
    """Return the running recovery, or else a new one."""
    last = last_recovery(topology)
    if last is None:
        return ClusterRecovery(1, now)
    return ClusterRecovery(last.number + 1, now) if last.ended else last
