"""What the shards of one mapping share while a consumer owns it: the checkpoint, the status and the limits."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from msgspec.structs import replace

from trizone.cluster.consumer.lease import Lease
from trizone.cluster.consumer.ports import Host, Page, Sink
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.batches import Batch, Outcome
from trizone.dynamo.triggers.cursor import ShardCursor
from trizone.dynamo.triggers.filters import compile_filters
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import CALL_FAILED, READ_FAILED, Progress

HELD_BYTES_MAX: Final = 32 << 20
"""No shard reads while the mapping holds so many bytes of records."""
READS_AT_ONCE: Final = 8
PAUSE_MIN_S: Final = 0.1
PAUSE_MAX_S: Final = 2.0
REFUSED_PAUSE_MAX_S: Final = 30.0
"""After an error that is no outage, such as a stream that is gone."""

T = TypeVar("T")


class Term:
    """`handled`, `dropped` and `failed_calls` count from its beginning."""

    def __init__(
        self, mapping: EventSourceMapping, host: Host, sink: Sink, clock: Clock, lease: Lease, stored: Progress
    ) -> None:
        self.mapping, self.host, self.clock, self.lease = mapping, host, clock, lease
        self.cursor = ShardCursor(stored.positions)
        self.matches = compile_filters(mapping.filters) if mapping.filters else None
        self.handled = self.dropped = self.failed_calls = 0
        self.last_result = stored.last_call
        self.waiting_since_ms: dict[str, int] = {}
        """By shard: the time of the oldest record that has been read and is not over."""
        self._sink, self._stored = sink, stored
        self._error = stored.error, stored.error_ms
        self._problems: dict[object, tuple[str, int]] = {}
        self._held_bytes = self._calls = 0
        self._reads = asyncio.Semaphore(READS_AT_ONCE)
        self._has_room, self._may_call, self._no_calls = asyncio.Event(), asyncio.Event(), asyncio.Event()
        for event in (self._has_room, self._may_call, self._no_calls):
            event.set()

    def now_ms(self) -> int:
        """Since the epoch."""
        return int(self.clock.wall() * 1000)

    # --- status ---

    def progress(self) -> Progress:
        """What to store."""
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
        )

    def lag_s(self) -> float:
        """The age of the oldest record that waits, or how long the stream has not been readable."""
        unread = (since_ms for result, since_ms in self._problems.values() if result == READ_FAILED)
        now_ms = self.now_ms()
        return max(0, now_ms - min((*self.waiting_since_ms.values(), *unread), default=now_ms)) / 1000

    def note_error(self, error: str) -> None:
        """Make it the last error."""
        self._error = error, self.now_ms()

    def report(self, who: object, error: str, result: str = CALL_FAILED) -> None:
        """Note that `who` has a problem, or with no `error` that it has none any more."""
        if error:
            self.note_error(error)
            self._problems.setdefault(who, (result, self.now_ms()))
        else:
            self._problems.pop(who, None)

    async def patiently(self, request: Callable[[], Awaitable[T]]) -> T:
        """The host's answer, however many tries that takes."""
        pause_s = PAUSE_MIN_S
        try:
            while True:
                try:
                    return await request()
                except ApiError as error:
                    if pause_s > PAUSE_MIN_S:  # a changed table or a split fails one request
                        self.report(request, error.message, READ_FAILED)
                    await asyncio.sleep(pause_s)
                    pause_s = min(2 * pause_s, PAUSE_MAX_S if error.status >= 500 else REFUSED_PAUSE_MAX_S)
        finally:
            self.report(request, "")

    # --- memory ---

    @property
    def has_room(self) -> bool:
        """Whether more records may be read."""
        return self._has_room.is_set()

    def hold(self, size: int) -> None:
        """Count bytes of records that were read, or with a negative size those that are over."""
        self._held_bytes += size
        if self._held_bytes < HELD_BYTES_MAX:
            self._has_room.set()
        else:
            self._has_room.clear()

    async def room(self) -> None:
        """Return once more records may be read."""
        while not self.has_room:
            await self._has_room.wait()

    async def read(self, shard: str, position: str, limit: int) -> Page | None:
        """As the host's, with a limit on the pages under way. None if there is no room. Raises ApiError."""
        async with self._reads:
            return await self.host.read(shard, position, limit) if self.has_room else None

    # --- calls ---

    async def call(self, batch: Batch) -> Outcome:
        """Deliver a batch while the lease holds. Never returns after `end_calls`."""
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
