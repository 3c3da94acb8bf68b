"""Group commit: one flush runs at a time, and records appended during it form the next.

Only this module orders the steps of a flush. Records are written and synced, then each partition learns its durable
position, then the messages that waited for the flush are sent.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Protocol

from trizone.cluster.flush_counts import Witness
from trizone.cluster.monitoring.histogram import Histogram
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.storagenode.log.batch import Batch
from trizone.storagenode.log.errors import LogFull
from trizone.storagenode.log.node_log import NodeLog

FULL_PAUSE_SECONDS = 0.5
"""Retry interval on a full disk, for a flush or for refilling the log's reserve."""

_log = logging.getLogger(__name__)


class FlushListener(Protocol):
    """Is notified when its appended entries are durable."""

    def log_flushed(self, position: int, epoch: int) -> None:
        """The partition's log is durable up to `position`, whose entry is of `epoch`."""
        ...


class Flusher:
    """Writes the node's log from one place. A failure ends `run` with the log's exception, which stops the node."""

    def __init__(
        self,
        log: NodeLog,
        executor: BlockingExecutor,
        clock: Clock,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        witness: Witness | None = None,
    ) -> None:
        self._witness = witness
        self._log = log
        self._executor = executor
        self._clock = clock
        self._sleep = sleep
        self.full = False
        """The log has used up its reserve and takes nothing more."""
        self._reserve_tried_at = 0.0
        self._reserve_short = log.low_on_space
        self._wanted = asyncio.Event()
        self._stopping = False
        self._stopped = asyncio.Event()
        self._positions: dict[FlushListener, tuple[int, int]] = {}
        self._callbacks: list[Callable[[], None]] = []
        self._started_at: float | None = None
        self._trim_before = 0
        self._floor: Callable[[], int] | None = None
        self._trimmed: Callable[[dict[int, int]], None] = _nobody
        self.flushes = 0
        self.flushed_bytes = 0
        self.seconds = Histogram()

    def appended(self, listener: FlushListener, position: int, epoch: int) -> None:
        """`listener` has appended entries up to `position`. Notify it when they are durable."""
        self._positions[listener] = (position, epoch)
        self._wanted.set()

    def after_flush(self, callback: Callable[[], None]) -> None:
        """Call back once everything appended so far is durable: at once when nothing waits."""
        if self._started_at is None and not self._log.pending() and not self._positions:
            callback()
            return
        self._callbacks.append(callback)
        self._wanted.set()

    async def flushed(self) -> None:
        """Wait until everything handed to the log so far is durable."""
        durable = asyncio.Event()
        self.after_flush(durable.set)
        await durable.wait()

    def trim_before(self, segment: int, floor: Callable[[], int], trimmed: Callable[[dict[int, int]], None]) -> None:
        """Trim older segments between two flushes, and pass the result of `NodeLog.forget_before` to `trimmed`.

        `floor` is evaluated again at that point: a replica whose rebuild starts during a long flush needs more of its
        log.
        """
        if segment > max(self._trim_before, self._log.oldest_segment):
            self._trim_before, self._floor, self._trimmed = segment, floor, trimmed
            self._wanted.set()

    def hanging_for(self) -> float:
        """Seconds that the flush under way has taken; 0 when there is none, or it only waits for space."""
        return 0.0 if self._started_at is None or self.full else self._clock.boottime() - self._started_at

    @property
    def short_of_space(self) -> bool:
        """Whether the disk is full, or has no room for the log's reserve: growing writes are to be refused."""
        return self.full or (self._reserve_short and self._log.low_on_space)

    async def run(self) -> None:
        """Flush until cancelled or stopped. Raises LogBroken when a flush fails for good."""
        while not self._stopping:
            await self._something_to_do()
            self._wanted.clear()
            await self._flush()
            await self._trim()
        self._stopped.set()

    async def _something_to_do(self) -> None:
        """Wait for work, or for the next attempt to refill an incomplete reserve.

        Growing writes are refused until the refill, so no write would trigger it.
        """
        if not self._reserve_short:
            await self._wanted.wait()
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(FULL_PAUSE_SECONDS):
                await self._wanted.wait()

    async def stop(self) -> None:
        """End `run` after the current flush. Cancelling it could leave a hole in the log or race with a later write."""
        self._stopping = True
        self._wanted.set()
        await self._stopped.wait()

    async def _flush(self) -> None:
        positions, self._positions = self._positions, {}
        callbacks, self._callbacks = self._callbacks, []
        left = self._log.pending_bytes
        while left > 0:  # one batch, unless more waits than a batch may hold
            batch = self._log.take()
            self._started_at = began = self._clock.boottime()
            if self._witness is not None and self._witness.has_heard_votes:
                await asyncio.gather(self._write(batch), self._witness.save_votes())
            else:
                await self._write(batch)
            self._log.written(batch)
            self._started_at = None
            self.flushes += 1
            self.flushed_bytes += batch.size
            self.seconds.add(self._clock.boottime() - began)
            left -= batch.size
        for listener, (position, epoch) in positions.items():
            listener.log_flushed(position, epoch)
        for callback in callbacks:
            callback()
        await self._fill_reserve()

    async def _write(self, batch: Batch) -> None:
        """Write one batch. On a full disk, wait for space: nothing is acknowledged until it is durable."""
        while True:
            try:
                await self._executor.run(partial(self._write_and_count, batch))
            except LogFull as error:
                if not self.full:
                    _log.error("the disk is full (%s): growing writes are refused until there is room", error)
                self.full = True
                if self._stopping:
                    raise
                await self._sleep(FULL_PAUSE_SECONDS)
            else:
                if self.full:
                    _log.warning("there is room on the disk again")
                self.full = False
                return

    def _write_and_count(self, batch: Batch) -> None:
        self._log.write(batch)
        if (witness := self._witness) is not None:
            witness.roll_call.flushes += 1
            witness.mark(witness.roll_call.flushes)

    async def _trim(self) -> None:
        if self._floor is None:
            return
        segment = min(self._trim_before, self._floor())
        self._trim_before, self._floor = segment, None
        if segment > self._log.oldest_segment:
            self._trimmed(self._log.forget_before(segment))
            await self._executor.run(self._log.recycle)

    async def _fill_reserve(self) -> None:
        """Try to refill the log's reserve, at a limited rate in case the disk stays full."""
        now = self._clock.boottime()
        if self._reserve_short and now - self._reserve_tried_at < FULL_PAUSE_SECONDS:
            return
        if self._log.low_on_space:  # a new segment has just taken the reserve, which says nothing of the disk yet
            self._reserve_tried_at = now
            await self._executor.run(self._log.fill_reserve)
        self._reserve_short = self._log.low_on_space


def _nobody(_first_positions: dict[int, int]) -> None:
    """A callback that does nothing."""
