"""Reads a range of row keys page by page, for the cluster's own jobs, also while partitions split.

A position is a row key, so it stays valid whatever happens to the partitions. Clients' queries and scans have their own
reader in the router, which fills one response from several partitions.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from typing import Final, NamedTuple, Protocol

from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.failures import error_of
from trizone.cluster.key_range import KeyRange
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.requests.partition_map import RoutingView
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import unavailable
from trizone.dynamo.keys import next_key
from trizone.dynamo.table import Table

STALE_PAUSES_S: Final = (0.0, 0.05, 0.1, 0.2, 0.4, 0.8)
"""The pauses before a page is asked for again after a change of the table. The executor mostly knows it at once."""

type RequestFor = Callable[[KeyRange], storage_pb2.Query | storage_pb2.ReadRange | storage_pb2.Statistics]
"""Makes the request for a page of the given keys, which all lie in one partition."""


class PageCalls(RoutingView, Protocol):
    """The part of an `Executor` that reads pages."""

    async def call(self, call: Call) -> storage_pb2.Reply: ...


class RangePage(NamedTuple):
    """One partition's reply. `rest` has the keys that are still to be read, and is None after the last page."""

    reply: storage_pb2.Reply
    partition: Partition
    rest: KeyRange | None


async def pages(
    calls: PageCalls, table: Callable[[], Table], keys: KeyRange, request_for: RequestFor, *, reverse: bool = False
) -> AsyncGenerator[RangePage]:
    """Yield the pages of the range in key order, as `read_page` reads them. Some may be empty."""
    rest = _unless_empty(keys)
    while rest is not None:
        page = await read_page(calls, table, rest, request_for, reverse=reverse)
        yield page
        rest = page.rest


async def read_page(
    calls: PageCalls, table: Callable[[], Table], keys: KeyRange, request_for: RequestFor, *, reverse: bool = False
) -> RangePage:
    """Read the first page of a range, or its last with `reverse`. Raises ApiError, also for a reply that is a failure.

    `table` returns the table's newest definition before each try, and may raise the caller's error if it is gone.
    """
    pauses = iter(STALE_PAUSES_S)
    while True:
        newest = table()
        partition = _first_partition(calls.topology, newest, keys, reverse)
        part = KeyRange(max(keys.low, partition.low), min(keys.high, partition.high))
        try:
            reply = await calls.call(Call.to(partition, newest, request_for(part)))
        except StalePlanError:
            if (pause_s := next(pauses, None)) is None:
                raise
            await asyncio.sleep(pause_s)
            continue
        if reply.HasField("failure"):
            raise error_of(reply.failure)
        last = _last_key(reply)
        if reverse:
            return RangePage(reply, partition, _unless_empty(KeyRange(keys.low, last or part.low)))
        return RangePage(reply, partition, _unless_empty(KeyRange(next_key(last) if last else part.high, keys.high)))


def _first_partition(topology: Topology, table: Table, keys: KeyRange, reverse: bool) -> Partition:
    try:
        return topology.partition_before(table.id, keys.high) if reverse else topology.partition_for(table.id, keys.low)
    except LookupError:
        raise unavailable("The table was deleted") from None


def _last_key(reply: storage_pb2.Reply) -> bytes:
    """Return the last key that the reply covers, or nothing if the partition has no more rows in the range."""
    archived = reply.statistics.archive
    return reply.query.last_key or reply.range.after or (archived.last_key if archived.more else b"")


def _unless_empty(keys: KeyRange) -> KeyRange | None:
    return keys if keys.low < keys.high else None
