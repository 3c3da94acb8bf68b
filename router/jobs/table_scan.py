"""Reads a live table in the order of its row keys, which does not depend on how it is partitioned."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Final, NamedTuple

import msgspec

from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.requests.failures import failure
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.keys import next_key
from trizone.formats.export_lines import Records
from trizone.router.jobs.run import JobContext

PAGE_BYTES: Final = 256 << 10
PAGE_ROWS: Final = 2_000
PAUSE_S: Final = 0.05

_items = msgspec.json.Decoder(list[msgspec.Raw])


class RecordPage(NamedTuple):
    """Records, and the position after them. `size` is in DynamoDB's bytes, and `fraction` the share read so far."""

    records: Records
    size: int
    position: bytes
    fraction: float


async def scan_table(
    context: JobContext, table_id: int, selection: storage_pb2.Query, position: bytes = b""
) -> AsyncIterator[RecordPage]:
    """The items from `position` on, read consistently. `selection` may have a key range, a filter and a projection."""
    start, end = position or selection.start or ALL_KEYS.low, selection.end or ALL_KEYS.high
    while start < end:
        table = context.table(table_id)
        partition = context.executor.topology.partition_for(table_id, start)
        query = storage_pb2.Query(consistent=True, unmetered=True, limit=PAGE_ROWS, max_bytes=PAGE_BYTES)
        query.MergeFrom(selection)
        query.start, query.end = start, min(end, partition.high)
        try:
            reply = await context.executor.call(Call.to(partition, table, query))
        except StalePlanError:
            await asyncio.sleep(PAUSE_S)
            continue
        if reply.HasField("failure"):
            raise failure(reply)
        start = next_key(reply.query.last_key) if reply.query.last_key else query.end
        items = list(map(bytes, _items.decode(b"[%b]" % reply.query.items)))
        yield RecordPage(items, reply.query.size, start, fraction_at(start))


def fraction_at(key: bytes) -> float:
    """The share of all hashes that lie below a row key."""
    return int.from_bytes(key[:4]) / (1 << 32)
