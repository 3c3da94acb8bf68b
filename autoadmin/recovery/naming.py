"""Finds the storage nodes that an operator means by the names of lost nodes and zones. Pure.

Names outlive disks: a *replacement* may already run under a lost node's name, at its address or in its zone. Only a
silent node is ever given up. Any other named node must be a replacement, or else the operator is mistaken.
"""

from collections.abc import Iterable, Mapping, Sequence

from trizone.autoadmin.adoption import listed
from trizone.cluster.catalog.recoveries import is_lost, running_recovery
from trizone.cluster.catalog.topology import NodePlace, Topology
from trizone.cluster.clients.recovery import RecoveryRefusedError, still_running
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.cluster.wire import node_pb2


def newly_lost(
    topology: Topology, reports: Mapping[int, node_pb2.Report], nodes: Sequence[str], zones: Sequence[str]
) -> frozenset[int]:
    """Return the named nodes that have no report, and that no recovery has given up. Raises RecoveryRefusedError."""
    groups = [_named(topology, name) for name in nodes] + [_in_zone(topology, zone) for zone in zones]
    named = {place.id: place for group in groups for place in group}
    lost = frozenset(node for node, place in named.items() if not place.removed and node not in reports)
    originals = {place.name for group in groups for place in _running_originals(topology, reports, group, lost)}
    if originals:
        raise still_running(listed(originals))
    if named and not lost and not any(is_lost(topology, node) for node in named):
        raise RecoveryRefusedError("The named nodes were removed or replaced before, so there is nothing to recover.")
    return lost


def _known(topology: Topology) -> list[NodePlace]:
    return [*topology.nodes.values(), *topology.former_nodes.values()]


def _named(topology: Topology, name: str) -> list[NodePlace]:
    if found := [place for place in _known(topology) if name in (place.name, str(place.id))]:
        return found
    if any(place.zone == name for place in topology.nodes.values()):
        raise RecoveryRefusedError(f"There is no node {name} in the cluster. Name that zone with --zone {name}.")
    meant = closest(name, {place.name for place in topology.nodes.values()})
    raise RecoveryRefusedError(f"There is no node {name} in the cluster.{suggestion(meant)}")


def _in_zone(topology: Topology, zone: str) -> list[NodePlace]:
    if found := [place for place in _known(topology) if place.zone == zone]:
        return found
    zones = listed({place.zone for place in topology.nodes.values()})
    raise RecoveryRefusedError(f"There is no zone {zone} in the cluster, which has {zones}.")


def _running_originals(
    topology: Topology, reports: Mapping[int, node_pb2.Report], group: list[NodePlace], lost: frozenset[int]
) -> Iterable[NodePlace]:
    """Return the nodes of one name or zone that answer, and are no replacements."""
    running = [place for place in group if not place.removed and place.id in reports]
    if len(running) == len(group):
        return running
    recovery = running_recovery(topology)
    gone = lost.union(recovery.lost if recovery else ())
    taken = {label for place in group if place.id in gone for label in (place.name, place.address)}
    # Ids only rise, so a node that holds items of a partition up to this one has served beside the lost nodes.
    held = (each.id for each in topology.partitions.values() if any(place.node in lost for place in each.replicas))
    newest = max(held, default=0)
    return (
        place
        for place in running
        if taken.isdisjoint((place.name, place.address))
        and any(each.partition <= newest and each.applied for each in reports[place.id].replicas)
    )
