"""Serves Node/AcceptLoss, with which an operator lets replicas go on without the partner for which they wait."""

from trizone.cluster.clients.accepted_loss import foreign_refusal
from trizone.cluster.wire import node_pb2
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.roll_call import go_on_without


async def accept_loss(parts: NodeParts, message: bytes) -> bytes:
    """End the wait of the named partitions' replicas, except those that by now wait for other nodes."""
    request = node_pb2.AcceptLossRequest.FromString(message)
    if request.cluster_id != parts.settings.cluster_id:
        return foreign_refusal(request, parts.settings.cluster_id)
    named = filter(None, map(parts.replicas.get, request.partitions))
    unchanged = {hosted.partition_id for hosted in named if hosted.awaited_nodes == list(request.nodes)}
    released = go_on_without(parts, set(request.nodes), unchanged)
    reason = "" if released else "Its replicas no longer wait for those nodes."
    return node_pb2.AcceptLossReply(error_message=reason).SerializeToString()
