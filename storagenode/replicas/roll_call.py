"""Runs a storage node's roll call: the check, after a start, that its log still has all that it once flushed.

A node whose disk was restored from an older copy has forgotten votes and entries, which makes Raft unsafe. So a node
counts the flushes of its log, and the other nodes and auto-admin's members, its *attesters*, remember that count. The
node stops if one of them knows a higher count than its own. `trizone/replication/roll_call.py` has the rules.

After a restart, a replica neither votes nor acknowledges until it is *admitted* (`Peers.admits`): the nodes of its
other voters have answered, or a short wait has passed. It is also in *doubt*, so its vote counts only beside that of
its last partner in commits (`partners.py`).

`peers.py` exchanges the counts with other nodes. This module asks auto-admin, ends the short wait, and ends the wait
for a partner that will never return.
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

WATCH_SECONDS: Final = 2.0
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
    """End the short wait. Then watch the replicas that are in doubt, until a leader has confirmed each one's log."""
    await asyncio.sleep(attester.roll_call.wait_s)
    unanswered = [hosted for hosted in parts.replicas if not parts.peers.admits(hosted)]
    attester.roll_call.is_waiting = False
    for hosted in unanswered:
        hosted.replica.doubt.wait_s = 0.0  # or an election would wait for the same peer again
    logged: set[int] = set()
    while in_doubt := [hosted for hosted in parts.replicas if hosted.replica.doubt.holds]:
        for hosted in in_doubt:
            hosted.touch()  # its report may have changed
        awaited = {node for hosted in in_doubt for node in hosted.awaited_nodes}
        for node in awaited - logged:
            name = place.name if (place := parts.topology().nodes.get(node)) else node
            _log.warning("replicas wait for %s, which may alone have acknowledged writes", name)
        logged = awaited
        if awaited:
            go_on_without(parts, awaited & await _lost_nodes(parts))
        await asyncio.sleep(WATCH_SECONDS)


def go_on_without(parts: NodeParts, nodes: set[int], partitions: set[int] | None = None) -> list[int]:
    """Give up the writes that only these nodes may have, in these partitions or in all.

    Return the partitions that have waited for no others.
    """
    named = parts.replicas if partitions is None else filter(None, map(parts.replicas.get, sorted(partitions)))
    released = [hosted for hosted in named if hosted.awaited_nodes and nodes.issuperset(hosted.awaited_nodes)]
    for hosted in released:
        hosted.raft.perform(hosted.replica.elections.go_on_without_partner(parts.clock.boottime()))
    if released:
        _log.warning("%d replicas go on without the node for which they have waited", len(released))
    return [hosted.partition_id for hosted in released]


async def _lost_nodes(parts: NodeParts) -> set[int]:
    """Return the nodes that will never vote: they were removed, have lost data, or a live node has their name."""
    lost = set(parts.topology().former_nodes) | parts.attester.roll_call.behind
    for address in parts.settings.auto_admins:
        with suppress(TransportError):
            reply = await _call(parts, address, is_waiting=True)
            lost.update(reply.replaced)
    return lost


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
