"""Remembers the storage nodes' flush counts for their roll call, and the reasons why processes have stopped.

Each report of a node says how often it has flushed its log. After a restart, the node asks every member of auto-admin
for the last count that it heard, and so learns whether its disk has lost data. That check is the *roll call*, and the
members are among its *attesters* (`trizone/replication/roll_call.py`). On the wire, the counts are the field `stamp`.

A node or member that fails uses the same call to say why it stops, for `trizone status`.
"""

from typing import Final

from trizone.autoadmin.consensus.member import AdminMember
from trizone.autoadmin.consensus.peers import Peer
from trizone.autoadmin.executor import Control
from trizone.cluster.wire import node_pb2

FAILURE_CHARACTERS_MAX: Final = 2000


class NodeAttester:
    """A member's handler of Admin/RollCall. It knows the counts that it heard while it led. Failures are not saved."""

    def __init__(self, control: Control, member: AdminMember) -> None:
        self._control = control
        self._member = member
        self._failures: dict[int, str] = {}  # by node id
        self._member_failures: dict[Peer, tuple[float, str]] = {}  # each with the boot time of its arrival

    @property
    def failures(self) -> dict[str, str]:
        """Why nodes of the catalog have stopped, by name, and members that have not answered since, by address."""
        nodes = self._control.topology.nodes
        members = {peer.address: why for peer, (at, why) in self._member_failures.items() if peer.heard_at <= at}
        return members | {nodes[node].name: failure for node, failure in self._failures.items() if node in nodes}

    def heard(self, report: node_pb2.Report) -> None:
        """Record a report's flush count. Unless that shows a loss, forget the node's last failure."""
        if self._member.attester.hear(report.node.node, report.stamp):
            self._failures.pop(report.node.node, None)

    async def answer(self, message: bytes) -> bytes:
        """Answer Admin/RollCall: record the caller's failure, if any, and return the flush count heard from it.

        If the caller still waits for peers, the leader adds the nodes that were replaced, and so will never answer.
        """
        request = node_pb2.RollCall.FromString(message)
        nodes = self._control.topology.nodes
        if request.cluster_id != self._member.cluster_id:
            return b""
        self._failures = {node: why for node, why in self._failures.items() if node in nodes and node != request.node}
        failure = request.failure[:FAILURE_CHARACTERS_MAX]
        if failure and request.others:  # from a member, which may not know its own address, and lists the others'
            senders = (peer for peer in self._member.peers if peer.address not in request.others)
            self._member_failures |= dict.fromkeys(senders, (self._member.clock.boottime(), failure))
        elif failure:  # from a node, which gives its name because its id may be unreadable
            named = (place.id for place in nodes.values() if place.name == request.name)
            self._failures |= dict.fromkeys(named, failure)
        reply = node_pb2.RollCall(stamp=self._member.attester.roll_call.flush_counts(request.node))
        if request.is_waiting and self._control.serving:
            reply.replaced.extend(self._control.situation().health.successors)
        return reply.SerializeToString()
