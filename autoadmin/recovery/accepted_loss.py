"""Serves Admin/AcceptLoss, with which an operator lets a member go on without the partner for which it waits."""

from trizone.autoadmin.consensus.member import AdminMember
from trizone.cluster.clients.accepted_loss import foreign_refusal
from trizone.cluster.wire import node_pb2


async def accept_loss(member: AdminMember, message: bytes) -> bytes:
    """End the member's wait, unless by now it waits for others than the request names. That needs no leader."""
    request = node_pb2.AcceptLossRequest.FromString(message)
    if request.cluster_id != member.cluster_id:
        return foreign_refusal(request, member.cluster_id)
    awaited = member.awaited_addresses
    if not awaited or set(request.members) != set(awaited):
        return node_pb2.AcceptLossReply(error_message="It no longer waits for those members.").SerializeToString()
    member.go_on_without_awaited()
    return node_pb2.AcceptLossReply().SerializeToString()
