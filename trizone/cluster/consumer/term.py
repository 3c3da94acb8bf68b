"""What the shards of one mapping share while a consumer owns it: the checkpoint, the status and the limits.

A *mapping* sends a table's stream to a function. A *term* is one period in which a consumer holds the mapping's lease,
and so is the only one that delivers. consumer.py creates a `Term` for it. Each shard's worker then reads records from
the `Host`, filters them and delivers them to the `Sink`, all through that object. The lease saves `progress()`. A
record is *over* once it is handled, filtered out or given up.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Final

import orjson
from msgspec.structs import replace

from trizone.cluster.consumer.lease import Lease
from trizone.cluster.consumer.ports import Host, ShardRecords, Sink
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.batches import Outcome, Record, RecordBatch, batches
from trizone.dynamo.triggers.cursor import ShardCursor
from trizone.dynamo.triggers.filters import compile_filters
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import CALL_FAILED, OK, READ_FAILED, MappingProgress

OWN_BYTES: Final = 1 << 20
MAPPING_BYTES_MAX: Final = 32 << 20
PROCESS_BYTES_MAX: Final = 256 << 20
"""A mapping may always read ahead up to `OWN_BYTES`, and further while it and its process are below these limits."""
SMALL_PAGE, PAGE_MIN, PAGE_MAX = 10, 100, 1_000
"""Records in a page. The largest is only for a function that works."""
FILTERED_AT_ONCE: Final = (32, 32 << 10)
"""The most records and bytes that are filtered without yielding to the event loop."""
SLOW_FILTER_S: Final = 0.005
READS_AT_ONCE: Final = 8
CALLS_AT_ONCE: Final = 100
PAUSE_MIN_S: Final = 0.1
PAUSE_MAX_S: Final = 2.0
REFUSED_PAUSE_MAX_S: Final = 30.0
"""After an error that is no outage, such as a stream that is gone."""


@dataclass
class SharedLimits:
    """What the consumers of a process share: the bytes of the records that they hold, and the turn to filter."""

    held: int = 0
    filtering: asyncio.Lock = field(default_factory=asyncio.Lock)


class Term:
    """The state of one term. `handled`, `dropped`, `failures` and `failed_calls` count from its beginning."""

    def __init__(
        self,
        mapping: EventSourceMapping,
        host: Host,
        sink: Sink,
        clock: Clock,
        lease: Lease,
        stored: MappingProgress,
        shared: SharedLimits,
    ) -> None:
        self.mapping, self.host, self.clock, self.lease = mapping, host, clock, lease
        self.cursor = ShardCursor(stored.positions)
        self._matches = compile_filters(mapping.filters) if mapping.filters else None
        self.handled = self.dropped = self.failures = self.failed_calls = 0
        self.last_result = stored.last_call
        self.waiting_since_ms: dict[str, int] = {}
        """By shard: the time of the oldest record that has been read and is not over."""
        self._sink, self._stored, self._shared = sink, stored, shared
        self._error = stored.error, stored.error_ms
        self._problems: dict[object, tuple[str, int]] = {}  # by failing delivery or request: (result, since in ms)
        self._held_bytes = self._calls = 0
        self._reads, self._call_slots = asyncio.Semaphore(READS_AT_ONCE), asyncio.Semaphore(CALLS_AT_ONCE)
        self._may_call, self._no_calls = asyncio.Event(), asyncio.Event()
        self._may_call.set()
        self._no_calls.set()

    def now_ms(self) -> int:
        """Return the milliseconds since the epoch."""
        return int(self.clock.wall() * 1000)

    # --- status ---

    def progress(self) -> MappingProgress:
        """Return the progress to store: the current positions, and the totals including earlier terms.

        `result` is Lambda's LastProcessingResult: a problem that lasts in any shard, or else that of the last call.
        """
        stored, (error, error_ms) = self._stored, self._error
        return replace(
            stored,
            positions=dict(self.cursor.positions),
            result=min((result for result, _ in self._problems.values()), default=self.last_result),
            last_call=self.last_result,
            error=error,
            error_ms=error_ms,
            handled=stored.handled + self.handled,
            dropped=stored.dropped + self.dropped,
            failures=stored.failures + self.failures,
        )

    def lag_s(self) -> float:
        """The age of the oldest record that waits, or how long the stream has not been readable."""
        unread = (since_ms for result, since_ms in self._problems.values() if result == READ_FAILED)
        now_ms = self.now_ms()
        return max(0, now_ms - min((*self.waiting_since_ms.values(), *unread), default=now_ms)) / 1000

    def note_error(self, error: str) -> None:
        """Record the error as the mapping's latest, with the current time."""
        self._error = error, self.now_ms()

    def report(self, who: object, error: str, result: str = CALL_FAILED) -> None:
        """Note that `who` has a problem, or with no `error` that it has none any more."""
        if error:
            self.note_error(error)
            self._problems.setdefault(who, (result, self.now_ms()))
        else:
            self._problems.pop(who, None)

    async def with_retries[T](self, request: Callable[[], Awaitable[T]]) -> T:
        """The host's answer, however many tries that takes."""
        outage, refusal = Backoff(PAUSE_MIN_S, PAUSE_MAX_S), Backoff(PAUSE_MIN_S, REFUSED_PAUSE_MAX_S)
        try:
            while True:
                try:
                    return await request()
                except ApiError as error:
                    # The first failure is not reported, because a changed table or a split fails one request.
                    if outage.retries or refusal.retries:
                        self.report(request, error.message, READ_FAILED)
                    await asyncio.sleep((outage if error.status >= 500 else refusal).next())
        finally:
            self.report(request, "")

    # --- memory ---

    @property
    def has_room(self) -> bool:
        """Whether it may read ahead."""
        held = self._held_bytes
        return held < OWN_BYTES or (held < MAPPING_BYTES_MAX and self._shared.held < PROCESS_BYTES_MAX)

    def hold(self, size: int) -> None:
        """Count bytes of records that were read, or with a negative size those that are over."""
        self._held_bytes += size
        self._shared.held += size

    async def read(self, shard: str, position: str) -> ShardRecords:
        """The next page. Without room it is small, so that shards which fail stop no others. Raises ApiError."""
        async with self._reads:
            if not self.has_room:
                limit = SMALL_PAGE
            elif self.last_result == OK and not self._problems:
                limit = PAGE_MAX
            else:
                limit = min(PAGE_MAX, max(PAGE_MIN, self.mapping.batch_size * self.mapping.parallelization))
            return await self.host.read(shard, position, limit)

    async def filtered(self, records: list[Record]) -> list[Record]:
        """The records that the mapping wants. Slow filters get at most half of the process's time."""
        if (matches := self._matches) is None:
            return records
        kept = []
        for some in batches(records, *FILTERED_AT_ONCE):
            async with self._shared.filtering:
                began = self.clock.boottime()
                kept += [record for record in some if matches(orjson.loads(memoryview(record.json)))]
                took_s = self.clock.boottime() - began
                await asyncio.sleep(took_s if took_s > SLOW_FILTER_S else 0)
        return kept

    # --- calls ---

    async def call(self, batch: RecordBatch) -> Outcome:
        """Deliver a batch while the lease holds. Never returns after `end_calls`."""
        async with self._call_slots:
            await self.lease.held()
            await self._may_call.wait()
            self._calls += 1
            self._no_calls.clear()
            try:
                return await self._sink.deliver(batch)
            finally:
                self._calls -= 1
                if not self._calls:
                    self._no_calls.set()

    async def end_calls(self) -> None:
        """Begin no further call, and wait for those under way."""
        self._may_call.clear()
        await self._no_calls.wait()
