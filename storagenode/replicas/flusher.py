"""Flushes the node's log by group commit: one flush runs at a time, and records appended during it form the next.

All partitions share the log. Only this module orders the steps of a flush. Records are written and synced, then each
partition learns its durable position, then the messages that waited for the flush are sent.

Between flushes, it also trims the log and refills the log's *reserve*, the disk space that it allocates in advance.
A *probe* is a small sync that measures a disk on which nothing is flushed.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Protocol

from trizone.cluster.flush_counts import Attester
from trizone.cluster.monitoring.histogram import Histogram
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.storagenode.core.log_errors import LogFull
from trizone.storagenode.log.batch import Batch
from trizone.storagenode.log.node_log import NodeLog

DISK_FULL_RETRY_INTERVAL_S = 0.5
"""Retry interval on a full disk, for a flush or for refilling the log's reserve."""

_log = logging.getLogger(__name__)


class FlushListener(Protocol):
    """Is notified when its appended entries are durable."""

    def log_flushed(self, position: int, epoch: int) -> None:
        """Record that the partition's log is durable up to `position`, whose entry is of `epoch`."""
        ...


class Flusher:
    """The one writer of the node's log. A failure ends `run` with the log's exception, which stops the node.

    `attester` counts the flushes, so that a later loss of the log's end can be detected (`replication/roll_call.py`).
    """

    def __init__(
        self,
        log: NodeLog,
        executor: BlockingExecutor,
        clock: Clock,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        *,
        attester: Attester,
    ) -> None:
        self._attester = attester
        self._log = log
        self._executor = executor
        self._clock = clock
        self._sleep = sleep
        self.full = False
        """Whether the log has used up its reserve, so that the current flush waits for space."""
        self._reserve_tried_at = 0.0
        self._is_reserve_short = log.low_on_space
        self._has_work = asyncio.Event()
        self._is_stopping = False
        self._stopped = asyncio.Event()
        self._positions: dict[FlushListener, tuple[int, int]] = {}  # the (position, epoch) to report after the flush
        self._callbacks: list[Callable[[], None]] = []
        self._started_at: float | None = None  # of the write under way
        self._preparation: Callable[[], None] | None = None
        self._trim_before = 0
        self._floor: Callable[[], int] | None = None  # set while a trim is requested
        self._on_trimmed: Callable[[dict[int, int]], None] = _ignore_trim
        self.flushes = 0
        self.flushed_bytes = 0
        self.seconds = Histogram()
        """The durations of the flushes, for metrics."""
        self.probes = 0
        self.probe_s = 0.0
        """The duration of the last probe."""
        self._is_probe_wanted = False
        self._probe_started_at: float | None = None
        self._upkeep_started_at: float | None = None  # of a trim or a refill

    def appended(self, listener: FlushListener, position: int, epoch: int) -> None:
        """Schedule a flush, and notify `listener` when its entries up to `position` are durable."""
        self._positions[listener] = (position, epoch)
        self._has_work.set()

    def after_flush(self, callback: Callable[[], None]) -> None:
        """Call back once everything appended so far is durable: at once when nothing waits."""
        if self._started_at is None and not self._log.pending() and not self._positions:
            callback()
            return
        self._callbacks.append(callback)
        self._has_work.set()

    def before_next_write(self, work: Callable[[], None]) -> None:
        """Run blocking `work` before any record that is appended from now on is written. It replaces earlier work."""
        self._preparation = work

    async def flushed(self) -> None:
        """Wait until everything handed to the log so far is durable."""
        durable = asyncio.Event()
        self.after_flush(durable.set)
        await durable.wait()

    def trim_before(self, segment: int, floor: Callable[[], int], trimmed: Callable[[dict[int, int]], None]) -> None:
        """Trim the segments before `segment` between two flushes, and call `trimmed` with the log's result.

        That is the result of `NodeLog.forget_before`. `floor` returns the oldest segment that is still needed, and is
        evaluated just before the trim: a replica whose rebuild starts during a long flush needs more of its log.
        """
        if segment > max(self._trim_before, self._log.oldest_segment):
            self._trim_before, self._floor, self._on_trimmed = segment, floor, trimmed
            self._has_work.set()

    def hanging_for(self) -> float:
        """Return the seconds that the current flush or probe has taken; 0 without one, or if it waits for space."""
        started_at = self._probe_started_at if self._started_at is None else self._started_at
        return 0.0 if started_at is None or self.full else self._clock.boottime() - started_at

    @property
    def only_probes(self) -> bool:
        """Whether a probe runs, and no record waits behind it."""
        return self._probe_started_at is not None and not self._log.pending()

    def busy_for(self) -> float:
        """Return `hanging_for`, or the seconds of the current trim or refill, which take longer on any disk."""
        started_at = self._upkeep_started_at
        return self.hanging_for() if started_at is None else self._clock.boottime() - started_at

    def probe(self) -> None:
        """Have the disk probed, unless it is in use."""
        if not self.busy_for():
            self._is_probe_wanted = True
            self._has_work.set()

    @property
    def short_of_space(self) -> bool:
        """Whether the disk is full, or has no room for the log's reserve: growing writes are to be refused."""
        return self.full or (self._is_reserve_short and self._log.low_on_space)

    async def run(self) -> None:
        """Flush until cancelled or stopped. Raises LogBroken when a flush fails for good."""
        while not self._is_stopping:
            await self._wait_for_work()
            self._has_work.clear()
            await self._flush()
            if self._floor is not None:
                await self._trim(self._floor)
            if self._is_probe_wanted:
                await self._probe()
        self._stopped.set()

    async def _wait_for_work(self) -> None:
        """Wait for work, or for the next attempt to refill an incomplete reserve.

        Growing writes are refused until the refill, so no write would trigger it.
        """
        if not self._is_reserve_short:
            await self._has_work.wait()
            return
        await wait_at_most(self._has_work, DISK_FULL_RETRY_INTERVAL_S)

    async def stop(self) -> None:
        """End `run` after the current flush. Cancelling it could leave a hole in the log or race with a later write."""
        self._is_stopping = True
        self._has_work.set()
        await self._stopped.wait()

    async def _flush(self) -> None:
        """Write and sync what is pending, then notify the listeners and callbacks that were registered before."""
        positions, self._positions = self._positions, {}
        callbacks, self._callbacks = self._callbacks, []
        left = self._log.pending_bytes
        while left > 0:  # one batch, unless more waits than a batch may hold
            batch = self._log.take()
            self._started_at = began = self._clock.boottime()
            if self._attester.has_heard_votes:  # after a vote, the peers' flush counts must become durable too
                await asyncio.gather(self._write(batch), self._attester.save_votes())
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
        if self._preparation is not None:
            work, self._preparation = self._preparation, None
            await self._executor.run(work)
        while True:
            try:
                await self._executor.run(partial(self._write_and_count, batch))
            except LogFull as error:
                if not self.full:
                    _log.error("the disk is full (%s): growing writes are refused until there is room", error)
                self.full = True
                if self._is_stopping:
                    raise
                await self._sleep(DISK_FULL_RETRY_INTERVAL_S)
            else:
                if self.full:
                    _log.warning("there is room on the disk again")
                self.full = False
                return

    def _write_and_count(self, batch: Batch) -> None:
        """Write and sync a batch, then record the new count of flushes. Runs on the executor's thread."""
        self._log.write(batch)
        attester = self._attester
        attester.roll_call.flushes += 1
        attester.mark(attester.roll_call.flushes)

    async def _trim(self, floor: Callable[[], int]) -> None:
        segment = min(self._trim_before, floor())
        self._trim_before, self._floor = segment, None
        if segment > self._log.oldest_segment:
            self._on_trimmed(self._log.forget_before(segment))
            await self._run_upkeep(self._log.recycle)

    async def _fill_reserve(self) -> None:
        """Try to refill the log's reserve, at a limited rate in case the disk stays full."""
        if self._is_reserve_short and self._clock.boottime() - self._reserve_tried_at < DISK_FULL_RETRY_INTERVAL_S:
            return
        if self._log.low_on_space:  # a new segment has just taken the reserve, which says nothing of the disk yet
            self._reserve_tried_at = self._clock.boottime()
            await self._run_upkeep(self._log.fill_reserve)
        self._is_reserve_short = self._log.low_on_space

    async def _run_upkeep(self, work: Callable[[], None]) -> None:
        self._upkeep_started_at = self._clock.boottime()
        await self._executor.run(work)
        self._upkeep_started_at = None

    async def _probe(self) -> None:
        self._is_probe_wanted = False
        self._probe_started_at = began = self._clock.boottime()
        await self._executor.run(self._attester.probe)
        self._probe_started_at = None
        self.probes += 1
        self.probe_s = self._clock.boottime() - began


def _ignore_trim(_first_positions: dict[int, int]) -> None:
    """Do nothing. This is the callback until a trim is requested."""
