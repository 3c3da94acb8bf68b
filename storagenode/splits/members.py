"""Sends a leader's Peer/Split calls to the replicas of a partition that splits.

`coordinator.py` polls them throughout a split, and `participants.py` answers. A request with a *plan* asks a replica to
*prepare*: to copy its rows below and above the key `cut` into stores for the left and the right child partition. A
request without a plan only asks for its state.
"""

import asyncio
from collections.abc import Mapping
from typing import Final

from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import TransportError
from trizone.cluster.wire.replication_pb2 import SplitReply, SplitRequest
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.splits.children import SplitPlan
from trizone.storagenode.splits.participants import METHOD, Participants

CALL_TIMEOUT_S: Final = 2.0
"""A member that answers neither a call nor a heartbeat within this time is absent."""


class MemberCalls:
    """Polls the voters that store items (`elections.successors`). `local` answers for this node's own replica."""

    def __init__(self, parts: NodeParts, local: Participants) -> None:
        self.local = local
        self._identity = parts.identity
        self._peers = parts.peers
        self._transport = parts.transport
        self._clock = parts.clock

    async def poll(self, hosted: HostedReplica, plans: Mapping[int, SplitPlan]) -> dict[int, SplitReply]:
        """Call each voter, with its plan if `plans` has one, and return the replies by replica id.

        The leader's own reply is made last, so that it is still true when this returns.
        """
        own = hosted.replica.replica
        others = [voter for voter in hosted.replica.elections.successors if voter != own]
        replies = await asyncio.gather(*(self._call(self._request(hosted, each, plans.get(each))) for each in others))
        local = self.local.answer(self._request(hosted, own, plans.get(own)))
        return {own: local, **dict(zip(others, replies, strict=True))}

    def _request(self, hosted: HostedReplica, replica: int, plan: SplitPlan | None) -> SplitRequest:
        request = SplitRequest(
            cluster_id=self._identity.cluster_id,
            to_node=hosted.node_of(replica),
            partition=hosted.partition_id,
            replica=replica,
        )
        if plan is not None:
            request.low, request.cut, request.high = plan.keys.low, plan.split.cut, plan.keys.high
            request.left, request.right = plan.split.children
            request.left_replica, request.right_replica = plan.replicas
        return request

    async def _call(self, request: SplitRequest) -> SplitReply:
        """Return a remote replica's reply, or ABSENT. This node's own stalls do not count as the peer's silence."""
        link = self._peers.link(request.to_node)
        now = self._clock.boottime()
        silence_max_s = CALL_TIMEOUT_S * self._peers.timing.scale + self._peers.lateness.stalled(now)
        if link is None or now - link.beats.last_answer_at > silence_max_s:
            return SplitReply(state=SplitReply.ABSENT)
        try:
            answer = await self._transport.call(
                link.address, METHOD, request.SerializeToString(), CALL_TIMEOUT_S, Envelope(link.node)
            )
        except TransportError:
            return SplitReply(state=SplitReply.ABSENT)
        return SplitReply.FromString(answer)
