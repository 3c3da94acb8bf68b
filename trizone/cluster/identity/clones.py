"""Keeps a storage node's identity with the run that is still heard, when a copy of its disk starts.

Storage nodes and auto-admin's members remember which run of each node has last called them. When another run appears,
they call the former one. If that answers, the newcomer is a clone. Otherwise it is a restart or a move, and the roll
call (`replication/roll_call.py`) retires the former run as soon as it accepts the new one.
"""

from functools import partial
from typing import Final

import msgspec

from trizone.cluster.identity.checked_transport import CheckedTransport
from trizone.cluster.identity.questions import Questions
from trizone.cluster.identity.rules import RefusalCause, check_cluster, refusal
from trizone.cluster.net.envelope import Envelope, Introduction
from trizone.cluster.net.transport import CallRefusedError, TransportError
from trizone.cluster.wire import node_pb2
from trizone.replication.roll_call import RollCall, run_of

NODE_METHOD: Final = "Peer/Claim"
ADMIN_METHOD: Final = "Admin/Claim"
PROBE_TIMEOUT_S: Final = 1.5
"""A node that takes longer counts as no longer heard. It has lost its leases by then."""
ANSWER_KEPT_S: Final = 0.1


class Clones:
    """The check of one storage node or member of auto-admin."""

    def __init__(self, transport: CheckedTransport, roll_call: RollCall) -> None:
        self._transport = transport
        self._roll_call = roll_call
        self._holders: dict[int, Introduction] = {}  # by node
        self._probes: Questions[int] = Questions(ANSWER_KEPT_S)

    async def check(self, _method: str, sender: Introduction) -> None:
        """Raise CallRefusedError if another run has the sender's identity. Otherwise the sender has it from now on."""
        if not sender.node:
            return
        if self._roll_call.has_retired(sender.node, sender.run):
            raise replaced_refusal(self._transport.introduction(), sender, self._holders.get(sender.node))
        if not self._roll_call.knows(sender.node, sender.run):
            await self._check_holder(sender)
        self._holders[sender.node] = sender

    async def answer_claim(self, message: bytes) -> bytes:
        """Tell a starting node why it is refused as a clone or as lost, or return b"". Its run is not recorded."""
        claimant = msgspec.json.decode(message, type=Introduction)
        try:
            check_cluster(self._transport.introduction(), claimant)
            self._transport.check_not_lost(claimant)
            await self._check_holder(claimant)
        except CallRefusedError as error:
            if error.cause in (RefusalCause.CLONE, RefusalCause.LOST):  # a fork has nodes of the same ids
                self._transport.refusals.add(error)
                return str(error).encode()
        return b""

    async def _check_holder(self, sender: Introduction) -> None:
        own = self._transport.introduction()
        if sender.node == own.node and sender.run != own.run:
            raise clone_refusal(own, sender, own)
        # Yet another run may be admitted during a probe.
        while (holder := self._holders.get(sender.node, sender)).run != sender.run:
            probe = partial(run_at, self._transport, holder.address, holder)
            if await self._probes.answer(holder.run, probe) == holder.run:
                raise clone_refusal(own, sender, holder)
            if self._holders.get(sender.node) is holder:
                del self._holders[sender.node]


def clone_refusal(own: object, clone: object, holder: object) -> CallRefusedError:
    """Return the error with which `own` refuses a clone of `holder`."""
    return refusal(
        RefusalCause.CLONE, own, clone, f"its data directory is a copy of that of {holder}, which is running"
    )


def replaced_refusal(own: object, former: object, holder: Introduction | None = None) -> CallRefusedError:
    """Return the error with which `own` refuses the run that `holder` has replaced."""
    finding = f"while it was not heard, {holder or 'another process'} took its place with a copy of its data directory"
    return refusal(RefusalCause.REPLACED, own, former, finding)


async def run_at(transport: CheckedTransport, address: str, node: Introduction) -> int:
    """Return the run of this node that answers at the address, or 0."""
    request = node_pb2.CatalogRequest(cluster_id=node.cluster_id).SerializeToString()
    timeout_s = PROBE_TIMEOUT_S * transport.timer_scale
    try:
        reply = await transport.unchecked.call(address, "Node/Status", request, timeout_s, Envelope(node.node))
    except TransportError:
        return 0
    report = node_pb2.Report.FromString(reply)
    return run_of(report.stamp) if report.node.node == node.node else 0
