"""Sends sorted rows to the partitions of a table that is being filled, as blocks that are one log entry each.

Restores, imports and index backfills use it. A row is a tuple (row key, item size, JSON). A load may take several
*rounds*, each in key order. Every block carries a number, its *fence*. A partition refuses a block whose fence is below
the highest that it has seen from the same *source*, so a late block cannot undo newer writes. The source is the
partition whose items an index gets, or 0 for the job that fills a table.

`JobSteps` makes the work yield to clients: `rest` pauses while they are active, and `begin` keeps a wait from counting
as work.
"""

import asyncio
from bisect import bisect_left
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from trizone.cluster.blocks.rows import BlockRow, encode_rows
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.failures import error_of
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.requests.executor import CallRunner
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.runtime.pace import JobSteps
from trizone.cluster.runtime.tasks import start, stop, unwrap
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table

BLOCK_BYTES, BLOCK_ROWS = 512 << 10, 1024
BLOCKS_IN_FLIGHT: Final = 4
"""While clients are active, blocks are smaller, and only one is in flight."""
RETRY_INTERVAL_S: Final = 0.1


class FencedError(ApiError):
    """A partition has accepted a higher fence from the same source: another sender has taken over."""

    def __init__(self) -> None:
        super().__init__("InternalServerError", "Another process has taken over the load", status=500)


class BlockLoader:
    """Sends the blocks of one round, which share a `fence`. No key may occur twice in a round.

    `table()` returns the table's current definition, or raises if it may not be filled any more. An unavailable or
    full partition raises ApiError.
    """

    def __init__(self, calls: CallRunner, table: Callable[[], Table], fence: int, source: int = 0) -> None:
        self._calls = calls
        self._table = table
        self._fence = fence
        self._source = source

    async def load(
        self,
        pages: AsyncIterator[Sequence[BlockRow]],
        steps: JobSteps,
        on_stored: Callable[[bytes, int], None] = lambda _key, _count: None,
    ) -> None:
        """Store rows that come in key order. Raises FencedError.

        `on_stored` gets the last key and the number of rows of each block, once it and all before it are durable.
        """
        in_flight: deque[tuple[asyncio.Task[Any], bytes, int]] = deque()

        async def await_oldest() -> None:
            task, last_key, count = in_flight[0]
            unwrap(await task)
            in_flight.popleft()
            on_stored(last_key, count)

        try:
            async for block in _blocks(pages, steps):
                await steps.rest()
                while len(in_flight) >= (1 if steps.share.has_clients() else BLOCKS_IN_FLIGHT):
                    await await_oldest()
                steps.begin()
                in_flight.append((start(partial(self._store, block)), block[-1][0], len(block)))
            while in_flight:
                await await_oldest()
        finally:
            await stop(*[task for task, _, _ in in_flight])

    async def raise_fence(self) -> None:
        """Have every partition refuse the source's blocks below this loader's fence, by sending an empty block."""

        async def send(partition: Partition) -> None:
            block = storage_pb2.Block(source=self._source, fence=self._fence)
            with suppress(FencedError):  # it is higher already
                await self._send(Call.to(partition, self._table(), block))

        async def send_to_all() -> None:
            if not await fan_out(self._calls, self._table().id, send):
                raise StalePlanError  # this process does not know the partitions yet

        await _retried(send_to_all)

    async def _store(self, rows: list[BlockRow]) -> None:
        """Store a block, in several parts if it spans partitions."""
        while rows:
            rows = rows[await _retried(partial(self._store_first, rows)) :]

    async def _store_first(self, rows: list[BlockRow]) -> int:
        """Store the rows that belong to the partition of the first, and return their number."""
        table = self._table()
        try:
            partition = self._calls.topology.partition_for(table.id, rows[0][0])
        except LookupError:
            raise StalePlanError from None
        count = bisect_left(rows, (partition.high,))  # the rows below the partition's exclusive upper bound
        block = storage_pb2.Block(first_key=rows[0][0], last_key=rows[count - 1][0])
        block.rows, block.source, block.fence = encode_rows(rows[:count]), self._source, self._fence
        await self._send(Call.to(partition, table, block))
        return count

    async def _send(self, call: Call) -> None:
        reply = await self._calls.call(call)
        if reply.HasField("failure"):
            raise error_of(reply.failure)
        if reply.write.is_fenced:
            raise FencedError


async def _retried[Result](attempt: Callable[[], Awaitable[Result]]) -> Result:
    """Repeat an attempt for as long as it meets a split or a new schema."""
    while True:
        try:
            return await attempt()
        except StalePlanError:
            await asyncio.sleep(RETRY_INTERVAL_S)


async def _blocks(pages: AsyncIterator[Sequence[BlockRow]], steps: JobSteps) -> AsyncIterator[list[BlockRow]]:
    """Cut pages of any size into blocks."""
    step_size = steps.share.step_size
    block: list[BlockRow] = []
    size, size_max, rows_max = 0, step_size(BLOCK_BYTES), step_size(BLOCK_ROWS)
    async for page in pages:
        for row in page:
            block.append(row)
            size += len(row[2])
            if size >= size_max or len(block) >= rows_max:
                yield block
                block = []
                size, size_max, rows_max = 0, step_size(BLOCK_BYTES), step_size(BLOCK_ROWS)
    if block:
        yield block
