"""Measures a node's free space, decides when it is short, and frees space from the trash and the ballast.

The disk is *short* once less than its *reserve* (`disk_reserve_bytes`) is free, or writes fail for lack of space. The
node then refuses writes that add data. The *trash* holds the stores of dropped replicas for a day. The *ballast* is a
file that only occupies space, and is shrunk in pieces for writes that must succeed; `held` is its present size.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from trizone.cluster.runtime.ballast import PIECES, Ballast, node_ballast_bytes
from trizone.cluster.runtime.clock import Clock, may_delete_by_age
from trizone.cluster.runtime.disk import Disk, Volume
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.settings import FIRST_LOG_SEGMENT_BYTES, StorageNodeSettings
from trizone.storagenode.core.store_errors import is_out_of_space
from trizone.storagenode.space.growth import DiskBudget
from trizone.storagenode.storage.lmdb_stores import LmdbStores

AMPLE_BYTES: Final = 1 << 30
RECLAIM_SECONDS: Final = 1.0
RETRY_SECONDS: Final = 0.5
"""The pause before a write that found no space is tried again."""
FAILURE_SECONDS: Final = 2 * RETRY_SECONDS
"""After a failed write the disk counts as short for this long. Free bytes reveal neither a quota nor a lack of inodes.
"""
BULK_SECONDS: Final = 8.0
"""Bulk loads need at least this long for the free space, so that the log is trimmed and their growth is judged."""
BULK_AHEAD_S: Final = 0.02
BULK_FREE_MIN: Final = 4 << 20


_log = logging.getLogger(__name__)


class DiskSpace:
    """The space on a node's disk. `free` and `short` are as of the last `measure`."""

    def __init__(self, settings: StorageNodeSettings, disk: Disk, stores: LmdbStores, clock: Clock) -> None:
        self.free = settings.disk_reserve_bytes
        self.short = False
        self.short_since = 0.0
        self.treat_as_full = False  # by an injected fault
        self.log_bound = settings.log_bytes_max
        """The log's size above which growing writes are refused. The log's trimmer adapts it to the data."""
        self.budget = DiskBudget()
        """As of the last measurement of the stores (`impairment/room.py`)."""
        self.log_share = 0.0
        """The size of the log's full segments, divided by their part of that budget."""
        first_size = node_ballast_bytes(settings.log_segment_bytes, FIRST_LOG_SEGMENT_BYTES)
        self.ballast = Ballast(disk, settings.data, first_size)
        self.is_lending = False
        """Whether the free space is the ballast's, so that writes which can wait must not take it."""
        self.store_turn = asyncio.Lock()
        """Held for all loans to one full store, so that the next store asks for no piece that is used up by then."""
        self._kept_in_loan = 0
        self._loan = asyncio.Lock()
        self._settings = settings
        self._disk = disk
        self._stores = stores
        self._clock = clock
        self._failure = ""
        self._failed_until = float("-inf")
        self._bulk_until = float("-inf")
        self._requested = 0  # the largest size that `request` has refused since the trash was last emptied

    @property
    def trash_bytes(self) -> int:
        """The size of the stores of dropped replicas."""
        return self._stores.trash_bytes

    @property
    def volume(self) -> Volume:
        """The file system of the data directory, which may be enlarged at any time."""
        return self._disk.volume(self._settings.data)

    @property
    def is_crowded(self) -> bool:
        """Whether the disk is about to lose its room to recover (`growth.py`)."""
        return self.budget.slack < 0

    @property
    def log_yields(self) -> bool:
        """Whether the log takes more than its part, and must keep only what the replicas need."""
        return self.log_share > 1

    @property
    def is_low(self) -> bool:
        """Whether the disk is short of space, or will be soon."""
        return self.short or self.is_crowded or self.free - self._settings.disk_reserve_bytes < AMPLE_BYTES

    def is_ample(self) -> bool:
        """Whether the disk is far from full, and has its whole ballast in case another program fills it at once."""
        return not self.is_low and self.ballast.held >= self.ballast.size

    def measure(self, *, log_is_short: bool) -> None:
        """Update `free` and `short`, and log a change of `short`."""
        self.free = 0 if self.treat_as_full else self._disk.free(self._settings.data)
        cause = self._cause(log_is_short)
        if cause and not self.short:
            self.short_since = self._clock.boottime()
            _log.error(
                "the disk of %s is short of space (%s): free some, or delete a table", self._settings.data, cause
            )
        elif self.short and not cause:
            _log.warning("the disk of %s has enough space again", self._settings.data)
        self.short = bool(cause)

    def _cause(self, log_is_short: bool) -> str:
        """Return why the disk is short of space, or an empty string if it is not."""
        if self.treat_as_full:
            return "the fault disk-full is set"
        if self.free < self._settings.disk_reserve_bytes:
            return f"{self.free} bytes free, less than disk_reserve_bytes"
        if log_is_short:
            return "the log cannot allocate its next segment"
        return self._failure if self._clock.boottime() < self._failed_until else ""

    @property
    def takes_bulk(self) -> bool:
        """Whether the next write of a bulk load may run now. On an ample disk it always may."""
        return self._bulk_until - self._clock.boottime() < BULK_AHEAD_S

    def count_bulk(self, size: int) -> None:
        """Record a write of a bulk load."""
        free = max(self.free - self._settings.disk_reserve_bytes, BULK_FREE_MIN)
        self._bulk_until = max(self._bulk_until, self._clock.boottime()) + BULK_SECONDS * size / free

    def write_failed(self, error: Exception) -> None:
        """Record that a write found no space, so that the disk counts as short for a while."""
        self._failure, self._failed_until = str(error), self._clock.boottime() + FAILURE_SECONDS

    def request(self, size: int, *, keep_reserve: bool = False) -> bool:
        """Return whether `size` bytes fit. This reserves nothing.

        Without `keep_reserve` they may reach into the reserve, if they leave half of the free space. If they do not
        fit, `empty_trash` tries to make room for the next attempt.
        """
        reserve, free = self._settings.disk_reserve_bytes, self.free
        fits = size <= free - (reserve if keep_reserve else min(reserve, free // 2))
        if not fits:
            self._requested = max(self._requested, size)
        return fits

    def write_metadata(self, write: Callable[[], None], pieces: int = PIECES) -> None:
        """Run `write`; on a full disk run it again with as many pieces of the ballast as it needs. Blocks."""
        self.ballast.run(write, is_out_of_space, pieces)

    @asynccontextmanager
    async def lend_ballast(self, executor: BlockingExecutor, keep: int) -> AsyncIterator[None]:
        """Free all but `keep` bytes of the ballast for a block on the event loop, and then take back what is left."""
        async with self._loan:
            self.is_lending, self._kept_in_loan = True, keep
            try:
                before = await executor.run(partial(self.ballast.release, keep))
                try:
                    yield
                finally:
                    await executor.run(partial(self.ballast.take_back, before))
            finally:
                self.is_lending = False

    @property
    def ballast_for_metadata(self) -> int:
        """The part of the ballast that no store may use: it is for DeleteTable and the next start."""
        return self.ballast.size // 4

    def shares_loan(self, *, leads: bool) -> bool:
        """Return whether a replica's store may use the space of the running loan."""
        return leads and self._kept_in_loan >= self.ballast_for_metadata

    async def between_loans(self, write: Callable[[], None]) -> None:
        """Run `write` after the loans that were asked for so far, and before any later one."""
        async with self._loan:
            write()

    async def run(self, executor: BlockingExecutor, segment_bytes: Callable[[], int]) -> None:
        """Delete former stores, empty the trash and refill the ballast, which grows with the log's segments."""
        await executor.run(self.ballast.fill)
        while True:
            if self._stores.has_unused:
                with suppress(OSError):  # the next pass tries again
                    await executor.run(self._stores.delete_unused)
            if self.trash_bytes:
                await executor.run(partial(self.empty_trash, short=self.short))
            size = max(self.ballast.size, node_ballast_bytes(self._settings.log_segment_bytes, segment_bytes()))
            missing = size - self.ballast.held
            if missing <= 0:  # an earlier start may have filled it
                self.ballast.size = size
            elif not self.short and self.free - missing >= self._settings.disk_reserve_bytes:
                self.ballast.size = size
                await executor.run(self.ballast.fill)
            await asyncio.sleep(RECLAIM_SECONDS)

    def empty_trash(self, *, short: bool) -> None:
        """Delete expired stores, and as many more as the log needs to grow without touching the reserve. Blocks."""
        settings = self._settings
        requested, self._requested = self._requested, 0
        wanted = settings.disk_reserve_bytes + settings.log_segment_bytes + requested
        missing = wanted - self._disk.free(settings.data)
        if short and missing <= 0 and self.free >= wanted:  # writes fail although the disk seems to have space
            missing = settings.log_segment_bytes
        self._stores.empty_trash(missing, by_age=may_delete_by_age(self._clock))
