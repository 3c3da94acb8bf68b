"""Advances the clock of services that share a process, and does at once what falls due.

Tests use this to see items expire and streams get trimmed without waiting. In the helpers, `outcome` ends the message
of a TimeoutError: it tells the user whether the clock has moved.

`Services` is one region's cluster. A `HostedReplica` is a partition's replica on one storage node. The partition's
`readers` are the consumers of its changes, such as indexes and other regions, each with its position in the log.
"""

import asyncio
from collections.abc import Sequence
from typing import Final

from trizone.cluster.runtime.clock import AdvancingClock, may_delete_by_age
from trizone.storagenode.node import StorageNode
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.changes.readers import INDEX, REGION
from trizone.storagenode.state.changes.slices import has_change
from trizone.testing.embedded.services import PAUSE_S, Services

ADVANCE_SECONDS_MAX: Final = 50 * 365 * 86_400
LEADER_SECONDS: Final = 10.0
"""How long to wait for a partition's leader, or for the zones to agree on the time."""
OTHERS_SECONDS: Final = 3.0
"""How long followers, indexes, regions and transactions may make no progress. A fault may be holding them up."""


async def advance_clock(clock: AdvancingClock, regions: Sequence[Services], seconds: float) -> None:
    """Move the clock forward, and return once expired items are deleted and streams are trimmed.

    Raises ValueError for a wrong number, and TimeoutError while a partition has no leader or the zones disagree.
    """
    if type(seconds) not in (int, float) or not 0 <= seconds <= ADVANCE_SECONDS_MAX - clock.offset:
        raise ValueError("The clock advances by a number of seconds, only forward, and by at most 50 years in all.")
    await _settled(regions, "the clock has not moved")  # unfinished transactions and replication would look abandoned
    clock.offset += seconds
    outcome = "the clock has moved, but expiry is incomplete"
    for node, hosted in await _settled(regions, outcome, others_seconds=0):
        node.feeds.loop.expire(hosted)  # drops the stream records and other changes that are past their retention
        while node.feeds.loop.is_expiring(hosted):
            await asyncio.sleep(0)
            node.feeds.loop.expire(hosted)
    # Sweep until no partition has work left. `spares=False` also deletes expired items that were only just written.
    while leaders := await _settled(regions, outcome, others_seconds=0):
        not_splitting = [(node, hosted) for node, hosted in leaders if hosted.partition.split is None]
        swept = [await node.upkeep.expiry.sweep(hosted, spares=False) for node, hosted in not_splitting]
        if not any(swept):
            break
        await asyncio.sleep(PAUSE_S)
    for services in regions:
        for node in services.running_nodes:
            await node.feeds.rollover.check_all()
    await _settled(regions, outcome)


async def _await_agreed_time(nodes: Sequence[StorageNode], outcome: str) -> None:
    """Wait until these nodes may delete by age, which a wrong clock prevents while another zone is down."""
    now = asyncio.get_running_loop().time
    deadline = now() + LEADER_SECONDS
    while not all(may_delete_by_age(node.clock) for node in nodes):
        if now() > deadline:
            raise TimeoutError(f"No two zones agree on the time, so {outcome}.")
        await asyncio.sleep(PAUSE_S)


async def _settled(
    regions: Sequence[Services], outcome: str, others_seconds: float = OTHERS_SECONDS
) -> list[tuple[StorageNode, HostedReplica]]:
    """Return the leaders of all partitions, once they have applied their present entries and passed them on.

    Later writes are not awaited. The wait for passing them on ends after `others_seconds` without progress.
    """
    leaders = []
    now = asyncio.get_running_loop().time
    others_deadline = now() + others_seconds
    for services in regions:
        topology = services.router.catalog.topology
        tables = [each.table for each in topology.tables.values()]
        for table in sorted(tables, key=lambda each: bool(each.index_of)):  # indexes after the tables that feed them
            for partition in (*topology.sealed_partitions_of(table.id), *topology.partitions_of(table.id)):
                try:
                    async with asyncio.timeout(LEADER_SECONDS):
                        leader = await _leader(services, partition.id)
                except TimeoutError:
                    raise TimeoutError(f"A partition of {table.name} has no leader, so {outcome}.") from None
                if leader is not None:
                    leaders.append(leader)
                    node, hosted = leader
                    position = hosted.partition.applied.position
                    while now() < others_deadline:
                        if _is_passed_on(services, node, hosted, position):
                            others_deadline = now() + others_seconds
                            break
                        await asyncio.sleep(PAUSE_S)
    await _await_agreed_time([node for node, _ in leaders], outcome)
    return [(node, hosted) for node, hosted in leaders if not hosted.dropped]


async def _leader(services: Services, partition: int) -> tuple[StorageNode, HostedReplica] | None:
    """Return the leader, once it has the newest schema and has applied its log.

    Return None if the partition was deleted, or is locked for lack of its encryption key.
    """
    ends: dict[HostedReplica, int] = {}  # where each replica's log ended when it was first seen to lead
    while record := services.router.catalog.topology.partition(partition):
        table = services.router.catalog.topology.table(record.table)
        for node in services.running_nodes:
            if (hosted := node.registry.find_or_open(partition)) is None:
                continue
            if table is None or hosted.locked:
                return None
            if hosted.serving and hosted.may_begin_read():
                schema = hosted.partition.applied_schema
                if not schema:
                    continue
                end = ends.setdefault(hosted, hosted.replica.last_position)
                has_schema = hosted.partition.split is not None or schema.schema_version >= table.schema_version
                if has_schema and hosted.partition.applied.position >= end:
                    return node, hosted
        await asyncio.sleep(PAUSE_S)
    return None


def _is_passed_on(services: Services, node: StorageNode, leader: HostedReplica, position: int) -> bool:
    """Drive followers, indexes and other regions on, and return whether they have the entries up to `position`."""
    if leader.dropped or node not in services.running_nodes:
        return True
    node.feeds.loop.tick(leader)
    on_each_node = [each.hosted(leader.partition_id) for each in services.running_nodes]
    replicas = [hosted for hosted in on_each_node if hosted]
    for hosted in replicas:
        hosted.applying.flush()
    readers = [each for each in leader.partition.readers.all if each.kind in (INDEX, REGION)]
    if leader.partition.marks and leader.owns_keys:
        return False  # a transaction is unfinished
    if any(hosted.partition.applied.position < position for hosted in replicas):
        return False
    return not any(each.position < position and has_change(leader.store, each.position, position) for each in readers)
