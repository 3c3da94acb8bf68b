"""Applies a journal's committed entries to this region's table, in order and one batch at a time.

The journal is the log through which three regions order a strong table's writes. One replicator owns it in each region,
and runs the applier. Each partition remembers the last position that it took, so a batch may be repeated, also by a
deposed owner. An entry with `ends` dissolves the journal, and names the *survivor*: the region that keeps the table.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from trizone.cluster.failures import error_of
from trizone.cluster.requests.call import Call, StalePlanError
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table
from trizone.replication.messages import Entry
from trizone.replicator.apply import by_partition
from trizone.replicator.naming import NotInRegionError
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.log import JournalLog

BATCH_BYTES: Final = 1 << 20
CACHE_BYTES: Final = 2 << 20
ENTRY_OVERHEAD: Final = 200
RETRY_INTERVAL_S: Final = 0.2
STOPPED_INTERVAL_S: Final = 0.5
"""How often a table that fills the disks is asked whether it still does."""


class JournalApplier:
    """Writes committed entries to the table, advances `log.applied`, and then calls `on_applied` with each.

    In a witness, a region without the table, `table` has the id 0 and nothing is written.
    """

    def __init__(
        self,
        context: JournalContext,
        table: Table,
        log: JournalLog,
        on_applied: Callable[[regions_pb2.JournalEntry], None],
    ) -> None:
        self.error = ""
        """Why the table refuses writes, for the status; empty after a success."""
        self._context, self._table, self._log, self._on_applied = context, table, log, on_applied
        self._cache: deque[Entry] = deque()  # the latest committed entries
        self._cached_bytes = 0
        self._stopped_key = b""  # a key of the partition from which `log.stopped` has come
        self._ask_at = 0.0
        self._wakeup = asyncio.Event()

    def committed(self, entries: Sequence[Entry]) -> None:
        """Cache newly committed entries and wake `run`. Those that overflow the cache are read from the store later."""
        self._cache += entries
        self._cached_bytes += sum(map(_size, entries))
        while self._cached_bytes > CACHE_BYTES:
            self._cached_bytes -= _size(self._cache.popleft())
        self._wakeup.set()

    async def run(self) -> str:
        """Apply entries as they are committed until one ends the journal, and return the survivor. Raises ApiError."""
        while not (survivor := await self.apply_to(self._log.commit)):
            if self._log.stopped:
                await wait_at_most(self._wakeup, STOPPED_INTERVAL_S)
                await self._ask_if_stopped()
            else:
                await self._wakeup.wait()
            self._wakeup.clear()
        return survivor

    async def apply_to(self, last: int) -> str:
        """Apply the entries up to the position `last`, retrying until the table takes them, and return "".

        If an entry ends the journal, stop before it and return the survivor instead.
        """
        log = self._log
        while log.applied < last:
            entries = self._from_cache() or await log.store.read(log.applied + 1, last)
            contents = [regions_pb2.JournalEntry.FromString(entry.payload) for entry in entries]
            # The number of entries to apply: those before the one that ends the journal, or else all.
            count = next((index for index, content in enumerate(contents) if content.ends), len(contents))
            rows = []
            for position, content in enumerate(contents[:count], log.applied + 1):
                for row in content.rows:
                    row.position, row.region = log.store.head.offset + position, content.region
                    rows.append(row)
            if rows and self._table.id:  # a witness has no table
                await self.write(rows, log.applied + count)
            log.applied += count
            for content in contents[:count]:
                self._on_applied(content)
            if count < len(contents):
                return contents[count].region
        return ""

    async def write(self, rows: list[storage_pb2.RegionalRow], position: int) -> None:
        """Write the rows of the entries up to `position`, retrying until the table takes them."""
        while True:
            if await self._write(rows, position):
                return
            await asyncio.sleep(RETRY_INTERVAL_S)

    def request(self, rows: list[storage_pb2.RegionalRow], position: int) -> storage_pb2.RegionalWrite:
        """Return the request that gives one partition its rows up to `position`. Their own include the offset."""
        head = self._log.store.head
        # `life` identifies the log to which the position refers.
        return storage_pb2.RegionalWrite(
            life=head.journal, position=head.offset + position, rows=rows, from_journal=True
        )

    async def _ask_if_stopped(self) -> None:
        """Renew `log.stopped` by a write without rows, which changes nothing, if that is due."""
        if (now := self._context.clock.boottime()) < self._ask_at:
            return
        self._ask_at = now + STOPPED_INTERVAL_S
        write = storage_pb2.RegionalWrite(life=self._log.store.head.journal, from_journal=True)
        with suppress(ApiError, StalePlanError, NotInRegionError):
            reply = await self._context.executor.call(Call(self._context.newest(self._table), self._stopped_key, write))
            self._log.stopped = reply.write.stopped

    def _from_cache(self) -> list[Entry]:
        """Take the next batch to apply out of the cache; empty if the cache lacks its first entry."""
        entries: list[Entry] = []
        size, next_position = 0, self._log.applied + 1
        while self._cache and self._cache[0].position <= next_position + len(entries) and size < BATCH_BYTES:
            self._cached_bytes -= _size(entry := self._cache.popleft())
            if entry.position >= next_position:  # earlier ones were already applied from the store
                entries.append(entry)
                size += _size(entry)
        return entries

    async def _write(self, rows: list[storage_pb2.RegionalRow], position: int) -> bool:
        """Write the rows of the entries up to `position` to their partitions, and return whether all succeeded."""
        context = self._context
        table = context.newest(self._table)
        try:
            calls = [
                Call(table, group[0].key, self.request(group, position))
                for group in by_partition(context.executor.topology, table, rows)
            ]
            for call, result in zip(calls, await context.executor.call_all(calls), strict=True):
                if isinstance(result, ApiError):
                    raise result
                if result.HasField("failure"):
                    raise error_of(result.failure)
                if result.write.stopped:
                    self._log.stopped, self._stopped_key = result.write.stopped, call.key
        except StalePlanError, NotInRegionError:  # the schema or the partitions have changed
            return False
        except ApiError as error:
            self.error = f"the table takes no writes: {error.message}"
            return False
        self.error = ""
        return True


def _size(entry: Entry) -> int:
    return len(entry.payload) + ENTRY_OVERHEAD
