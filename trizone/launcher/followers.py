"""Hurries the followers of lazy partitions into their Raft groups, in a cluster whose services share a process."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from trizone.cluster.catalog.topology import Partition, PartitionState, Topology
from trizone.dynamo.errors import unavailable
from trizone.storagenode.node import StorageNode

POLL_INTERVAL_S: Final = 0.001
STALL_TIMEOUT_S: Final = 20.0


async def await_followers(topology: Callable[[], Topology], nodes: Callable[[], Sequence[StorageNode]]) -> None:
    """Wait until every partition that began lazy survives the loss of any node. Raises ApiError if that stalls."""
    now = asyncio.get_running_loop().time
    waiting = [each.id for each in topology().partitions.values() if each.began_lazy() and not each.is_lazy()]
    deadline = now() + STALL_TIMEOUT_S
    while left := [each.id for each in filter(None, map(topology().partition, waiting)) if not _advance(each, nodes())]:
        if len(left) < len(waiting):
            waiting, deadline = left, now() + STALL_TIMEOUT_S
        elif now() > deadline:
            raise unavailable(f"Partition {left[0]} could not be copied to all three storage nodes")
        await asyncio.sleep(POLL_INTERVAL_S)


def _advance(partition: Partition, nodes: Sequence[StorageNode]) -> bool:
    """Take the next step without waiting for the nodes' timers. Return whether all replicas vote, and know it."""
    if partition.state is not PartitionState.ACTIVE:
        return True
    voting, is_led = 0, False
    for node in nodes:
        if (hosted := node.hosted(partition.id)) is None:
            continue
        hosted.applying.flush()
        if hosted.replica.role == "leader":
            node.memberships.look(hosted)
            node.elections.beat_soon()
            is_led |= hosted.holds_lease()
        membership = hosted.replica.committed_membership
        voting += len(membership.voters) == len(partition.replicas) and not membership.old_voters
    return is_led and voting == len(partition.replicas)
