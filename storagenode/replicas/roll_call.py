"""A node's part in the roll call: it asks its attesters after a start, and stops if it has forgotten something."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import Final

from trizone.cluster.clients.roll_call import CALL_TIMEOUT_S, METHOD
from trizone.cluster.flush_counts import Attester
from trizone.cluster.net.transport import TransportError
from trizone.cluster.wire import node_pb2
from trizone.dynamo.backoff import Backoff
from trizone.storagenode.core.log_errors import LogForgotten
from trizone.storagenode.replicas.node_parts import NodeParts

EXCUSE_SECONDS: Final = 4.0
PAUSE_SECONDS_FIRST, PAUSE_SECONDS_MAX = 0.2, 30.0

_log = logging.getLogger("trizone.storagenode.roll_call")  # its released name in JSON logs


async def run_roll_call(parts: NodeParts, attester: Attester) -> None:
    """Run until cancelled. Raises LogForgotten. `Peers` asks the other nodes."""
    if not parts.settings.ephemeral:
        parts.tasks.essential(attester.run_saving())
    if attester.roll_call.is_waiting:
        parts.tasks.essential(_end_wait(parts, attester))
    if parts.identity.incarnation > 1 and not parts.settings.ephemeral:  # the disk may be from before an upgrade
        for address in parts.settings.auto_admins:
            parts.tasks.essential(_ask_auto_admin(parts, attester, address))
    raise LogForgotten(await attester.loss())


async def _end_wait(parts: NodeParts, attester: Attester) -> None:
    clock = asyncio.get_running_loop()
    end = clock.time() + parts.settings.roll_call_seconds
    while clock.time() + EXCUSE_SECONDS < end:
        await asyncio.sleep(EXCUSE_SECONDS)
        await _excuse_lost_disks(parts, attester)
    await asyncio.sleep(end - clock.time())
    unanswered = [hosted for hosted in parts.replicas if not parts.peers.admits(hosted)]
    attester.roll_call.is_waiting = False
    for hosted in unanswered:
        hosted.replica.doubt.end()
        hosted.touch()
    if unanswered:
        _log.warning("%d replicas go on without an answer from all of their peers", len(unanswered))


async def _excuse_lost_disks(parts: NodeParts, attester: Attester) -> None:
    """A node that was removed, or whose name a live one has taken, will never answer."""
    lost = set(parts.topology().former_nodes)
    if not all(map(parts.peers.admits, parts.replicas)):
        for address in parts.settings.auto_admins:
            with suppress(TransportError):
                lost.update((await _call(parts, address, is_waiting=True)).replaced)
    attester.roll_call.answered |= lost
    for hosted in parts.replicas if lost else ():
        replica = hosted.replica
        if replica.doubt.seconds and lost & set(map(hosted.node_of, replica.voters)) and parts.peers.admits(hosted):
            replica.doubt.end()
            hosted.touch()


async def _ask_auto_admin(parts: NodeParts, attester: Attester, address: str) -> None:
    """Any member may have led, and so may have heard this node's reports."""
    backoff = Backoff(PAUSE_SECONDS_FIRST, PAUSE_SECONDS_MAX)
    while True:
        with suppress(TransportError):
            attester.roll_call.check((await _call(parts, address)).stamp)
            return
        await asyncio.sleep(PAUSE_SECONDS_FIRST if attester.roll_call.is_waiting else backoff.next())


async def _call(parts: NodeParts, address: str, *, is_waiting: bool = False) -> node_pb2.RollCall:
    question = node_pb2.RollCall(cluster_id=parts.identity.cluster_id, node=parts.identity.node, is_waiting=is_waiting)
    return node_pb2.RollCall.FromString(
        await parts.transport.call(address, METHOD, question.SerializeToString(), CALL_TIMEOUT_S)
    )
