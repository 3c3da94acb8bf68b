"""Refills a restored region's table from another replica, when the entries that it lacks have been trimmed.

The region's copy of the journal then begins after a position, the *base*, that its table has not reached. A *donor* is
a replica that has applied the base. It sends its items page by page while it goes on writing, so each is at least as
new as the base. Entries hold whole items, so applying those after the base makes the table exact.

Only differences are written, as rows of the journal, so indexes and streams follow. Each generation begins anew.

An item that a damaged store hides on either side would stay wrong for good. So each leader in both regions verifies its
store before it gives the refill a row.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing, suppress
from itertools import count
from typing import Final

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.failures import error_of
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.requests.pages import pages
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.errors import OUTCOME_UNKNOWN, ApiError
from trizone.dynamo.keys import next_key
from trizone.dynamo.table import Table
from trizone.replicator.strong.applier import RETRY_INTERVAL_S, JournalApplier
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.log import JournalLog, StartOverError
from trizone.replicator.strong.roll_call import WENT_BACK
from trizone.replicator.strong.store import OFFSET_STEP
from trizone.replicator.strong.voter import RESEND_TIMEOUT_S

PAGE_BYTES: Final = 512 << 10
WRITE_ROWS: Final = 128
PAGE_TIMEOUT_S_MAX: Final = 15.0
"""The wait for a page doubles up to this, so that repeated pages do not fill a slow stream."""
NEEDS_UPGRADE: Final = "can be refilled only after all its processes are upgraded, and its feature level has risen"
TABLE_FAILS: Final = "its table cannot be refilled: check its nodes, and restart its replicators"
"""A replicator that ran through the restore keeps its newer catalog, whose partitions may not exist."""


class TableRefill:
    """Both ends of a refill, for one generation. `send` takes a region and a message, and may lose it."""

    def __init__(
        self,
        context: JournalContext,
        table: Table,
        log: JournalLog,
        applier: JournalApplier,
        send: Callable[[str, regions_pb2.JournalMessage], None],
    ) -> None:
        journal = table.journal
        assert journal is not None
        self._context, self._table, self._log, self._applier, self._send = context, table, log, applier, send
        self._regions = dict(zip(journal.voters, journal.regions, strict=True))
        self._donors = deque(each for each in journal.regions if each not in (table.region, journal.witness))
        self._base = log.store.head.first - 1
        # With the generation's offset, these lie above the positions of all earlier writes, and below the next entry's.
        self._positions = count(self._base - OFFSET_STEP // 2)
        self._progress = "is being refilled"
        self._after = b""  # the table is refilled up to this row key
        self._page: asyncio.Future[regions_pb2.JournalPage] | None = None
        self._is_donating = False

    @property
    def refusal(self) -> str:
        """How far the refill has come or what it needs, or "" if the table is whole."""
        return f"{WENT_BACK}, and {self._applier.error or self._progress}" if self._log.store.head.has_gap else ""

    # --- in the restored region ---

    async def run(self) -> None:
        """Bring the table to the base, if it has not reached that. Raises StartOverError."""
        if not self._log.store.head.has_gap:
            return
        if self._table.id:  # a witness has no table
            await self._wait_until_possible()
            await self._copy()
        self._log.applied = self._base
        self._log.save()

    def receive(self, message: regions_pb2.JournalMessage) -> None:
        """Take a donor's page, if it is the one that this generation waits for."""
        is_awaited = (message.generation, message.page.after) == (self._log.store.head.generation, self._after)
        if is_awaited and self._page is not None and not self._page.done():
            self._page.set_result(message.page)

    async def _wait_until_possible(self) -> None:
        """Wait until the copy has caught up. Start over for an offset, if the feature level did not allow one."""
        store = self._log.store
        while store.head.went_back or not store.head.has_own_offset:
            if not store.head.has_own_offset:
                self._progress = NEEDS_UPGRADE
                if self._context.allows_offsets:
                    raise StartOverError
            await asyncio.sleep(RETRY_INTERVAL_S)

    async def _copy(self) -> None:
        """Make the table equal to the donors' pages, retrying until it is."""
        items = 0
        while True:
            try:
                if not self._after:
                    await fan_out(self._context.executor, self._table.id, self._fence)
                page = await self._next_page()
                await self._merge(page)
            except ApiError as error:
                self._progress = f"{TABLE_FAILS} ({error.message.removesuffix(OUTCOME_UNKNOWN).rstrip()})"
                await asyncio.sleep(RETRY_INTERVAL_S)
                continue
            items += len(page.rows)
            self._progress = f"is being refilled: {items} items are done"
            if page.is_last:
                return
            self._after = page.rows[-1].key

    async def _fence(self, partition: Partition) -> None:
        """Make the partition ignore late writes of earlier generations, even if none of its items differs."""
        write = self._applier.request([], next(self._positions))
        reply = await self._context.executor.call(Call.to(partition, self._newest_table(), write))
        if reply.HasField("failure"):
            raise error_of(reply.failure)

    async def _next_page(self) -> regions_pb2.JournalPage:
        """Ask the donors in turn until one sends the next page."""
        request = regions_pb2.JournalPageRequest(base=self._base, after=self._after)
        page = self._page = asyncio.Future[regions_pb2.JournalPage]()
        timeouts = Backoff(RESEND_TIMEOUT_S, PAGE_TIMEOUT_S_MAX)
        while True:
            self._send(self._donors[0], regions_pb2.JournalMessage(page_request=request))
            await asyncio.wait([page], timeout=timeouts.next())
            if page.done():
                return page.result()
            self._donors.rotate()
            donors = " or ".join(sorted(self._donors))
            self._progress = f"needs a refill from {donors}, which must be running, upgraded and up to date"

    async def _merge(self, page: regions_pb2.JournalPage) -> None:
        """Write the page's items that differ here, and delete the others in its range of keys. Raises ApiError."""
        differing = {row.key: row for row in page.rows}
        deletes = []
        async with aclosing(self._rows_after(page.after)) as own_rows:
            async for own in own_rows:
                if not page.is_last and own.key > page.rows[-1].key:
                    break
                if own.key not in differing:
                    deletes.append(storage_pb2.RegionalRow(key=own.key, deleted=True))
                elif differing[own.key].body == own.body:
                    del differing[own.key]
                if len(deletes) >= WRITE_ROWS:
                    await self._write(deletes)
                    deletes = []
        await self._write([*deletes, *differing.values()])

    async def _write(self, rows: Sequence[storage_pb2.RegionalRow]) -> None:
        for start in range(0, len(rows), WRITE_ROWS):
            batch, position = list(rows[start : start + WRITE_ROWS]), next(self._positions)
            for row in batch:
                # The rows of a table's own region consume no capacity.
                row.position, row.region = self._log.store.head.offset + position, self._table.region
            await self._applier.write(batch, position)

    # --- in a donor ---

    async def donate(self, message: regions_pb2.JournalMessage) -> None:
        """Answer a request for a page, if this table has reached its base. After a failure, the region asks again."""
        request, store = message.page_request, self._log.store
        if self._is_donating or store.head.is_recovering or self._log.applied < request.base:
            return
        self._is_donating = True
        with suppress(ApiError):
            page = await self._read_page(request.after)
            await store.confirm()
            reply = regions_pb2.JournalMessage(page=page, generation=message.generation)
            self._send(self._regions[message.from_voter], reply)
        self._is_donating = False

    async def _read_page(self, after: bytes) -> regions_pb2.JournalPage:
        page, size = regions_pb2.JournalPage(after=after), 0
        async with aclosing(self._rows_after(after)) as rows:
            async for row in rows:
                if size >= PAGE_BYTES:
                    return page
                page.rows.add(key=row.key, body=row.body, size=row.size)
                size += len(row.key) + len(row.body)
        page.is_last = True
        return page

    # --- in both ---

    async def _rows_after(self, after: bytes) -> AsyncGenerator[storage_pb2.RegionalRow]:
        """Yield this region's items after a row key, in order. Raises ApiError."""
        keys = KeyRange(next_key(after), ALL_KEYS.high) if after else ALL_KEYS
        async for page in pages(self._context.executor, self._newest_table, keys, _read_range):
            for row in page.reply.range.rows:
                yield row

    def _newest_table(self) -> Table:
        return self._context.newest(self._table)


def _read_range(keys: KeyRange) -> storage_pb2.ReadRange:
    return storage_pb2.ReadRange(low=keys.low, high=keys.last_hash, verified=True)
