"""Decides whether a node that was removed from the cluster starts over as a new one (`rejoin_after_removal`).

Only auto-admin's first catalog update after a start can say so. A node that is removed while it runs therefore stays
out, and so does one whose own copy of the catalog may be the newest.
"""

from collections.abc import Callable
from typing import Final

from trizone.cluster.catalog.convert import update_from_wire
from trizone.cluster.catalog.recoveries import is_lost, running_recovery
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.wire import common_pb2
from trizone.storagenode.replicas.node_parts import NodeParts

STARTING_S: Final = 30.0
"""A node that learns of its removal later than this after its start may have been running, but cut off, until then."""


class NodeRemovedError(Exception):
    """Ends the run of a removed node, whose process then sets the data aside and starts a new node."""


class RemovalWatch:
    """Passes catalog updates on to `apply`, unless the first shows that the node should start over."""

    def __init__(self, parts: NodeParts, apply: Callable[[common_pb2.CatalogUpdate], None]) -> None:
        self._parts = parts
        self._apply = apply
        self._is_watching = parts.settings.rejoin_after_removal
        self._started_at = parts.clock.boottime()

    def update(self, update: common_pb2.CatalogUpdate) -> None:
        """Apply an update from auto-admin, or end the node's tasks with NodeRemovedError."""
        parts = self._parts
        is_first, self._is_watching = self._is_watching, False
        if is_first and not update.from_version:  # a removed node always gets the whole catalog
            current = Topology(update.cluster_id).with_update(update_from_wire(update))
            running_s = parts.clock.boottime() - self._started_at
            if may_start_over(parts.identity.node, parts.settings.name, parts.topology(), current, running_s):
                parts.tasks.fail(NodeRemovedError())
                return
        self._apply(update)


def may_start_over(node: int, name: str, saved: Topology, current: Topology, running_s: float) -> bool:
    """Return whether the node was removed before its start, and the cluster needs nothing that is on its disk."""
    if node not in current.former_nodes or saved.at > current.at:
        return False
    if node not in saved.former_nodes and running_s > STARTING_S:
        return False
    if is_lost(current, node) or running_recovery(current):  # a recovery has rules of its own
        return False
    if any(each.name == name for each in current.nodes.values()):  # this is a replaced disk, or a copy
        return False
    return not any(partition.replica_on(node) for partition in current.partitions.values())
