"""Deletes the items of a deleted table, whose partitions stay only for the records of its streams.

The leader logs ordinary deletes. The streams ended with the table, so these have no records. A global table's deletes
leave tombstones, which go next. Compaction then returns the space to the disk.
"""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import closing
from functools import partial
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.pace import TimeShare
from trizone.dynamo import codec
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.replicas.containment import containing
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.state.changes.regional_reads import old_tombstones
from trizone.storagenode.state.commands.regions import encode_tombstones
from trizone.storagenode.state.commands.writes import WritesCommand, encode_writes
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows

SEARCH_INTERVAL_S: Final = 2.0
STEP_INTERVAL_S: Final = 0.005
STEP_ITEMS: Final = 256
STEP_BYTES: Final = 1 << 20
_ANY_STAMP: Final = 1 << 64


async def delete_items(clock: Clock, replicas: Callable[[], Iterable[HostedReplica]], share: TimeShare) -> None:
    """Empty the deleted tables' partitions that this node leads until cancelled, within its `share` of time."""
    emptied: set[HostedReplica] = set()
    while True:
        await asyncio.sleep(SEARCH_INTERVAL_S)
        emptied = set(filter(_is_due, emptied))
        while leaders := [hosted for hosted in replicas() if hosted not in emptied and _is_due(hosted)]:
            for hosted in leaders:
                with containing(hosted, ReplicaWork.STREAM):
                    await hosted.pages.fetch(hosted.store, partial(_expect_step, hosted))
                    began = clock.boottime()
                    if _step(hosted, int(clock.wall() * 1000)):
                        emptied.add(hosted)
                    share.record(began, clock.boottime())
                await asyncio.sleep(max(STEP_INTERVAL_S, share.rest_s(clock.boottime())))


def _is_due(hosted: HostedReplica) -> bool:
    """Return whether this leads a partition of a deleted table. A transaction that locks an item must end first.

    Without space it waits, because its entries would use up the spare log segment, which is for clients' deletes.
    """
    schema = hosted.partition.applied_schema
    if schema is None or not schema.deleted_name or not hosted.owns_keys:
        return False
    return not (hosted.partition.marks or hosted.out_of_space or hosted.errors.pause_s(ReplicaWork.STREAM))


def _step(hosted: HostedReplica, wall_ms: int) -> bool:
    """Propose the next deletes once all earlier entries are applied. Return whether nothing is left."""
    hosted.applying.flush()
    if not _is_due(hosted) or hosted.partition.applied.position != hosted.replica.last_position:
        return False
    try:
        if sizes := _first_items(hosted.store):
            stamp = hosted.partition.items.clock.next_stamp(wall_ms)
            header = codec.TOMBSTONE, 0, 0, stamp, hosted.proposals.next_position
            rows = [(key, codec.encode(key, b"", header), size) for key, size in sizes.items()]
            hosted.propose(encode_writes(WritesCommand(stamp, rows, b"", [])))
        elif tombstones := old_tombstones(hosted.store, b"", _ANY_STAMP, None)[0]:
            hosted.propose(encode_tombstones(tombstones))
        else:
            return True
    except DAMAGE as error:
        hosted.found_damage(error)
    return False


def _first_items(store: StoreRows) -> dict[bytes, int]:
    """Return the sizes of the items that one step deletes, by row key. Raises CorruptItem."""
    sizes, total = {}, 0
    with closing(store.scan(b"", b"")) as rows:
        for key, stored in rows:
            sizes[key], _ = codec.opened(key, stored)
            total += len(stored)
            if len(sizes) >= STEP_ITEMS or total >= STEP_BYTES:
                break
    return sizes


def _expect_step(hosted: HostedReplica, probe: RowProbe) -> None:
    """Tell the probe which rows the next step will read."""
    if hosted.partition.applied.items:
        probe.expect_items(b"", STEP_ITEMS, STEP_BYTES)
    else:
        old_tombstones(probe.rehearsal, b"", _ANY_STAMP, None)
