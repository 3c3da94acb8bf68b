"""Whether a storage node has caught up, so that a rolling restart may stop the next one.

The status server answers `/readyz?synced` from `waiting_for`. A *place* is the catalog's record of a node or of a
replica, and a partition's `wanted_voters` are its replicas after any pending move.
"""

from trizone.cluster.catalog.namesakes import namesakes_of
from trizone.cluster.catalog.topology import MembershipChange, NodePlace, Partition, PartitionState
from trizone.cluster.wire.common_pb2 import Refusal
from trizone.storagenode.node import StorageNode
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.states import ReplicaState


def waiting_for(node: StorageNode) -> str:
    """Return what the node still lacks, or "" when every replica that it should hold is in sync."""
    topology, own = node.topology, node.identity.node
    if own not in topology.nodes:
        return "the catalog does not list this node"
    if node.impairment.hung_s:  # its disk has stopped answering
        return node.impairment.detail
    # A node that lost its disk has a new id. It is not complete while its old id still holds replicas.
    named = (place.id for place in topology.nodes.values() if place.name == node.settings.name)
    ids = {own, *(each for each in named if own not in namesakes_of(topology, each))}
    now, behind = node.clock.boottime(), 0
    for partition in topology.partitions.values():
        is_wanted = any(place.node in ids for place in partition.wanted_voters)
        if partition.state is not PartitionState.DROPPED and (is_wanted or _rejoins(partition, topology.nodes[own])):
            hosted = node.replicas.get(partition.id)
            behind += hosted is None or not hosted.replica.in_sync(now) or _will_serve_later(hosted)
    return f"replicas that are not in sync: {behind}" if behind else ""


def _rejoins(partition: Partition, node: NodePlace) -> bool:
    """Whether the node's replica was replaced in its absence, so that its return reinstates it."""
    replaced = partition.replaced if partition.change is MembershipChange.REPLACE else None
    return replaced is not None and replaced.node == node.id and not node.draining


def _will_serve_later(hosted: HostedReplica) -> bool:
    """Return whether the replica is recovering, or lacks encryption keys that the key service has not refused.

    The restart must wait for such keys: while that service is unreachable, the next node may be the last that has
    them in memory.
    """
    if hosted.is_halted:
        # If all are halted, mended code must reach them. But a rebuild shows that only this node's release is at fault.
        return not hosted.errors.may_be_rebuilt
    if ReplicaState.RECOVERING in hosted.lifecycle.states:
        return True
    return hosted.locked and hosted.not_serving().reason != Refusal.KEY_REFUSED
