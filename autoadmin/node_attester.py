"""Auto-admin as an attester in the storage nodes' roll call. It also remembers why processes have stopped."""

from __future__ import annotations

from typing import Final

from trizone.autoadmin.consensus.member import AdminMember
from trizone.autoadmin.consensus.peers import Peer
from trizone.autoadmin.executor import Control
from trizone.cluster.wire import node_pb2

FAILURE_CHARACTERS_MAX: Final = 2000


class NodeAttester:
    """Every member answers, with what it has heard while it led. The reasons are only in memory."""

    def __init__(self, control: Control, member: AdminMember) -> None:
        self._control = control
        self._member = member
        self._failures: dict[int, str] = {}
        self._member_failures: dict[Peer, tuple[float, str]] = {}

    @property
    def failures(self) -> dict[str, str]:
        """Why nodes of the catalog have stopped, by name, and members that have not answered since, by address."""
        nodes = self._control.topology.nodes
        members = {peer.address: why for peer, (at, why) in self._member_failures.items() if peer.heard_at <= at}
        return members | {nodes[node].name: failure for node, failure in self._failures.items() if node in nodes}

    def heard(self, report: node_pb2.Report) -> None:
        """Take the count of flushes from a report."""
        if self._member.attester.roll_call.hear(report.node.node, report.stamp):
            self._failures.pop(report.node.node, None)

    async def answer(self, message: bytes) -> bytes:
        """Admin/RollCall."""
        request, nodes = node_pb2.RollCall.FromString(message), self._control.topology.nodes
        if request.cluster_id != self._member.cluster_id:
            return b""
        self._failures = {node: why for node, why in self._failures.items() if node in nodes and node != request.node}
        failure = request.failure[:FAILURE_CHARACTERS_MAX]
        if failure and request.others:
            senders = (peer for peer in self._member.peers if peer.address not in request.others)
            self._member_failures |= dict.fromkeys(senders, (self._member.clock.boottime(), failure))
        elif failure:
            named = (place.id for place in nodes.values() if place.name == request.name)
            self._failures |= dict.fromkeys(named, failure)
        reply = node_pb2.RollCall(stamp=self._member.attester.roll_call.flush_counts(request.node))
        if request.is_waiting and self._control.serving:
            reply.replaced.extend(self._control.situation().health.successors)
        return reply.SerializeToString()
