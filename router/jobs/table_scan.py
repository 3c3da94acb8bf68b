"""Reads a live table in the order of its row keys, which does not depend on how it is partitioned.

An export uses this when it does not read from the archive. A damaged disk must not cause an export that silently lacks
items, so each node verifies its store before it serves a scan with a new id, and again at the partition's end.
`JobSteps` and `context.share` limit the time that the job takes from the router's clients.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Final

import msgspec

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.failures import error_of
from trizone.cluster.ids import random_id
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.runtime.pace import JobSteps
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.keys import next_key
from trizone.formats.export_lines import RecordPage
from trizone.router.jobs.run import JobContext, JobFailedError

PAGE_BYTES: Final = 512 << 10
PAGE_ROWS: Final = 2_000
PAUSE_S: Final = 0.05

_items = msgspec.json.Decoder(list[msgspec.Raw])


async def scan_table(
    context: JobContext, table_id: int, selection: storage_pb2.Query, position: bytes = b""
) -> AsyncIterator[RecordPage]:
    """The items from `position` on, read consistently. `selection` may have a key range, a filter and a projection."""
    start, end = position or selection.start or ALL_KEYS.low, selection.end or ALL_KEYS.high
    scan, steps = random_id(context.random), JobSteps(context.share)
    while start < end:
        context.table(table_id)  # raises if it was deleted
        partition = context.executor.topology.partition_for(table_id, start)
        query = storage_pb2.Query(consistent=True, unmetered=True, scan=scan)
        query.limit, query.max_bytes = context.share.step_size(PAGE_ROWS), context.share.step_size(PAGE_BYTES)
        query.MergeFrom(selection)
        query.start, query.end = start, min(end, partition.high)
        try:
            page = await _read(context, partition, query)
            # The partition has no more rows, so ask for the second verification.
            if not page.last_key:
                query.is_recheck, query.limit = True, 1
                await _read(context, partition, query)
        # The table or its partitions have changed: look them up again.
        except StalePlanError:
            await asyncio.sleep(PAUSE_S)
            continue
        await steps.resume()
        start = next_key(page.last_key) if page.last_key else query.end
        items = list(map(bytes, _items.decode(b"[%b]" % page.items)))
        yield RecordPage(items, page.size, start, fraction_at(start))
        steps.end()


async def _read(context: JobContext, partition: Partition, query: storage_pb2.Query) -> storage_pb2.QueryReply:
    """One page, once the leader has verified its store."""
    while True:
        reply = await context.executor.call(Call.to(partition, context.table(partition.table), query))
        if reply.HasField("failure"):
            raise error_of(reply.failure)
        if reply.query.damaged:
            raise JobFailedError("InternalServerError", "A disk was damaged during the export. Start it again")
        if not reply.query.verifying:
            return reply.query


def fraction_at(key: bytes) -> float:
    """The share of all hashes that lie below a row key."""
    return int.from_bytes(key[:4]) / (1 << 32)
