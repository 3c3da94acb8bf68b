"""Adds the followers of lazy partitions to their Raft groups, in a cluster whose services share a process.

A lazy partition starts with a single replica, which makes a test's tables cheap. It gets its two followers when a test
needs them, as before a node's failure. This module drives those membership changes without waiting for timers. Services
are passed as functions, because a restart replaces them.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from trizone.autoadmin.catalog.lazy_partitions import BATCH_SIZE
from trizone.autoadmin.service import AutoAdmin
from trizone.cluster.catalog.topology import Partition, PartitionState, Topology
from trizone.dynamo.errors import unavailable
from trizone.storagenode.node import StorageNode

POLL_INTERVAL_S: Final = 0.001
STALL_TIMEOUT_S: Final = 20.0

type _Nodes = Callable[[], Sequence[StorageNode]]


async def add_all_followers(admin: Callable[[], AutoAdmin], nodes: _Nodes, *, for_good: bool) -> None:
    """Add followers until every partition that began lazy survives the loss of any node.

    With `for_good`, later partitions start with all their replicas. Raises ApiError if the work stalls.
    """
    waiting = await admin().list_begun_lazy(for_good=for_good)
    for start in range(0, len(waiting), BATCH_SIZE):
        batch = waiting[start : start + BATCH_SIZE]
        await admin().add_followers(batch)
        await _await_followers(batch, lambda: admin().topology, nodes)
    if for_good:
        await _await_drops(admin().topology, nodes)


async def _await_drops(topology: Topology, nodes: _Nodes) -> None:
    """Wait until the replicas of deleted lazy partitions are gone. Nothing would drop them after a node's kill."""
    now = asyncio.get_running_loop().time
    deadline = now() + STALL_TIMEOUT_S
    while late := [node.settings.name for node in nodes() if _has_drops_left(node, topology)]:
        if now() > deadline:
            raise unavailable(f"Storage node {late[0]} could not drop the partitions of deleted tables")
        await asyncio.sleep(POLL_INTERVAL_S)


def _has_drops_left(node: StorageNode, topology: Topology) -> bool:
    """Return whether the node is still dropping a replica, or has not yet seen this version (`at`) of the topology."""
    is_dropping = any(node.topology.partition(partition) is None for partition in node.replicas.changing)
    return is_dropping or node.topology.at < topology.at


async def _await_followers(waiting: list[int], topology: Callable[[], Topology], nodes: _Nodes) -> None:
    """Drive these partitions until all their replicas vote. Each one that finishes extends the deadline."""
    now = asyncio.get_running_loop().time
    deadline = now() + STALL_TIMEOUT_S
    while True:
        partitions = map(topology().partition, waiting)  # None for one that was deleted
        left = [partition.id for partition in partitions if partition and not _advance(partition, nodes())]
        if not left:
            return
        if len(left) < len(waiting):
            waiting = left
            deadline = now() + STALL_TIMEOUT_S
        elif now() > deadline:
            raise unavailable(f"Partition {left[0]} could not be copied to all three storage nodes")
        await asyncio.sleep(POLL_INTERVAL_S)


def _advance(partition: Partition, nodes: Sequence[StorageNode]) -> bool:
    """Take the next step of the partition's membership change. Return whether all replicas vote, and know it."""
    if partition.state is not PartitionState.ACTIVE:
        return True
    voting = 0
    is_led = False
    for node in nodes:
        if (hosted := node.hosted(partition.id)) is None:
            continue
        hosted.applying.flush()
        if hosted.replica.role == "leader":
            node.assembly.replication.memberships.look(hosted)
            node.assembly.replication.elections.beat_soon()
            is_led |= hosted.hears_majority()
        membership = hosted.replica.committed_membership
        # `old_voters` is empty once Raft's joint consensus has ended.
        if len(membership.voters) == len(partition.replicas) and not membership.old_voters:
            voting += 1
    return is_led and voting == len(partition.replicas)
