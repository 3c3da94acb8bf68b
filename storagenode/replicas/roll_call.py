"""Runs a storage node's roll call: the check, after a start, that its log still has all that it once flushed.

A node whose disk was restored from an older copy has forgotten votes and entries, which makes Raft unsafe. So a node
counts the flushes of its log, and the other nodes and auto-admin's members, its *attesters*, remember that count. The
node stops if one of them knows a higher count than its own. `trizone/replication/roll_call.py` has the rules.

After a restart, a replica neither votes nor acknowledges until it is *admitted* (`Peers.admits`): the nodes of its
other voters have answered, or `roll_call_seconds` have passed. It is also in *doubt*, which means that its vote counts
only in a unanimous election. So the node ends the doubt when it stops waiting for a voter.

`peers.py` exchanges the counts with other nodes. This module asks auto-admin, and ends the wait.
"""

import asyncio
import logging
from contextlib import suppress
from typing import Final

from trizone.cluster.clients.roll_call import CALL_TIMEOUT_S, METHOD
from trizone.cluster.flush_counts import Attester
from trizone.cluster.identity.clones import replaced_refusal
from trizone.cluster.net.transport import TransportError
from trizone.cluster.wire import node_pb2
from trizone.dynamo.backoff import Backoff
from trizone.storagenode.core.identity import IdentityError
from trizone.storagenode.core.log_errors import LogForgotten
from trizone.storagenode.replicas.node_parts import NodeParts

EXCUSE_SECONDS: Final = 4.0
"""How often a waiting node looks for peers that will never answer."""
PAUSE_SECONDS_FIRST = 0.2
PAUSE_SECONDS_MAX = 30.0
"""The pause between calls to an unreachable member of auto-admin grows to this, once the node no longer waits."""

_log = logging.getLogger("trizone.storagenode.roll_call")  # its released name in JSON logs


async def run_roll_call(parts: NodeParts, attester: Attester) -> None:
    """Start the roll call's tasks, and wait until cancelled. Raises LogForgotten once a loss of data is proved.

    `attester` holds this node's own flush count, and those that it remembers for its peers.
    """
    if not parts.settings.ephemeral:
        parts.tasks.essential(attester.run_saving())
    if attester.roll_call.is_waiting:
        parts.tasks.essential(_end_wait(parts, attester))
    has_restarted = parts.identity.incarnation > 1
    if has_restarted and not parts.settings.ephemeral:
        for address in parts.settings.auto_admins:
            parts.tasks.essential(_ask_auto_admin(parts, attester, address))
    evidence = await attester.loss()
    if attester.roll_call.is_replaced:
        raise IdentityError(str(replaced_refusal("the cluster", f"storage node {parts.settings.name}")))
    raise LogForgotten(evidence)


async def _end_wait(parts: NodeParts, attester: Attester) -> None:
    """Wait for `roll_call_seconds`, and then admit the replicas whose peers have still not answered."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + parts.settings.roll_call_seconds
    while loop.time() + EXCUSE_SECONDS < deadline:
        await asyncio.sleep(EXCUSE_SECONDS)
        await _excuse_lost_disks(parts, attester)
    await asyncio.sleep(deadline - loop.time())
    unanswered = [hosted for hosted in parts.replicas if not parts.peers.admits(hosted)]
    attester.roll_call.is_waiting = False
    for hosted in unanswered:
        hosted.replica.doubt.end()
        hosted.touch()
    if unanswered:
        _log.warning("%d replicas go on without an answer from all of their peers", len(unanswered))


async def _excuse_lost_disks(parts: NodeParts, attester: Attester) -> None:
    """Stop waiting for the nodes that will never answer: removed ones, and those whose name a live node has taken."""
    lost = set(parts.topology().former_nodes)
    if not all(map(parts.peers.admits, parts.replicas)):
        for address in parts.settings.auto_admins:
            with suppress(TransportError):
                reply = await _call(parts, address, is_waiting=True)
                lost.update(reply.replaced)
    if not lost:
        return
    attester.roll_call.answered |= lost
    for hosted in parts.replicas:
        replica = hosted.replica
        if not replica.doubt.seconds:  # it is not in doubt
            continue
        voter_nodes = set(map(hosted.node_of, replica.voters))
        if lost & voter_nodes and parts.peers.admits(hosted):
            replica.doubt.end()
            hosted.touch()


async def _ask_auto_admin(parts: NodeParts, attester: Attester, address: str) -> None:
    """Compare this node's flush count with the last one that the member at `address` received. Retry until it answers.

    Nodes report only to the leader, but any member may have led.
    """
    backoff = Backoff(PAUSE_SECONDS_FIRST, PAUSE_SECONDS_MAX)
    while True:
        with suppress(TransportError):
            reply = await _call(parts, address)
            attester.roll_call.check(reply.stamp)  # the wire's name for the flush counts
            return
        await asyncio.sleep(PAUSE_SECONDS_FIRST if attester.roll_call.is_waiting else backoff.next())


async def _call(parts: NodeParts, address: str, *, is_waiting: bool = False) -> node_pb2.RollCall:
    """Ask a member of auto-admin what it has heard of this node. Raises TransportError.

    With `is_waiting`, the leader also lists the nodes that were replaced.
    """
    question = node_pb2.RollCall(cluster_id=parts.identity.cluster_id, node=parts.identity.node, is_waiting=is_waiting)
    reply = await parts.transport.call(address, METHOD, question.SerializeToString(), CALL_TIMEOUT_S)
    return node_pb2.RollCall.FromString(reply)
