"""The one task that changes a table's folder in the archive."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from trizone.autoadmin.archive.changes import ChangeCopy, GapError
from trizone.autoadmin.archive.claim import FolderClaim
from trizone.autoadmin.archive.needs import Cut, Needs, with_backup_progress
from trizone.autoadmin.archive.snapshot import SnapshotCopy
from trizone.autoadmin.archive.upkeep import Upkeep
from trizone.autoadmin.archive.writer import TableWriter
from trizone.autoadmin.executor import Control
from trizone.autoadmin.member import LeadershipLost, NotLeader
from trizone.cluster.archive.manifest import TableManifest, closed, needs_snapshot
from trizone.cluster.archive.records import ArchivedPeriod
from trizone.cluster.clock import Clock
from trizone.cluster.objects.store import ObjectStoreError, StoreFullError
from trizone.cluster.requests.executor import Executor
from trizone.cluster.settings import AutoAdminSettings
from trizone.dynamo.errors import ApiError

IDLE_READS_PER_SECOND: Final = 200
"""In a cluster with more partitions than this, idle tables are polled less often."""
IDLE_SAVE_MS: Final = 3_600_000
RETRY_S: Final = 0.25

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class ArchiverContext:
    """What the tables' tasks share. `turns` bounds how many work at once, and with that their memory."""

    control: Control
    calls: Executor
    clock: Clock
    settings: AutoAdminSettings
    needs: Callable[[], dict[int, Needs]]
    pace: Callable[[int], Awaitable[None]]
    turns: asyncio.Semaphore


class TableArchiver:
    """Archives one table for one term of leadership. `problem` says why its last step failed."""

    def __init__(self, table: int, claim: FolderClaim, context: ArchiverContext) -> None:
        self._table = table
        self._context = context
        self._writer = TableWriter(claim, table)
        self._upkeep = Upkeep(self._writer, context.clock, context.settings.archive_scrub_interval, context.pace)
        self._changes: ChangeCopy | None = None
        self._snapshot: SnapshotCopy | None = None
        self._waiting: list[asyncio.Future[Cut | None]] = []
        self._woken = asyncio.Event()
        self._copy_at = 0.0
        self._store_failed = self._deleted = False
        self.problem = ""
        self.through = int(context.clock.wall() * 1000)
        """The archive has all changes up to this time. It is ahead of the manifest while the table is idle."""

    @property
    def manifest(self) -> TableManifest:
        """What is durable."""
        return self._writer.saved

    @property
    def lacks_backups(self) -> bool:
        """Whether the catalog lists a finished backup that this folder does not hold."""
        return bool(self._writer.saved_name) and self._needs().is_missing_from(self.manifest)

    def flush(self) -> asyncio.Future[Cut | None]:
        """A moment that includes all writes acknowledged so far; None if the archive does not follow the table."""
        self._waiting = [each for each in self._waiting if not each.done()]
        self._waiting.append(asyncio.get_running_loop().create_future())
        self._woken.set()
        if self._deleted:
            _resolve(self._waiting, None)
        return self._waiting[-1]

    async def run(self) -> None:
        """Work until nothing needs the table any more, then delete its folder."""
        while True:
            self._woken.clear()
            try:
                async with self._context.turns:
                    if await self._step():
                        return
            except Exception as error:
                self._failed(error)
                await asyncio.sleep(RETRY_S if any(not each.done() for each in self._waiting) else self._idle_pause_s())
                continue
            self.problem, self._store_failed = "", False
            if self._snapshot is None and not self._upkeep.is_busy:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(max(0.001, self._copy_at - self._context.clock.boottime())):
                        await self._woken.wait()

    def _failed(self, error: Exception) -> None:
        self.problem = error.message if isinstance(error, ApiError) else str(error)
        if isinstance(error, ApiError):
            return
        self._changes = None
        self._upkeep.sweep_later()
        if not (self._store_failed or isinstance(error, NotLeader | LeadershipLost)):
            self._store_failed = True
            if isinstance(error, ObjectStoreError):
                _log.warning("table %d cannot be archived now: %s", self._table, error)
            else:
                _log.error("archiving table %d failed; it is retried", self._table, exc_info=error)

    def _idle_pause_s(self) -> float:
        partitions = len(self._context.control.topology.partitions)
        return max(self._context.settings.archive_interval, partitions / IDLE_READS_PER_SECOND)

    def _needs(self) -> Needs:
        return self._context.needs().get(self._table) or Needs()

    async def _step(self) -> bool:
        """Returns whether the folder is deleted."""
        if not self._writer.saved_name:
            await self._writer.open()
            self.through = self.manifest.through or self.through
        waiting, needs, cut = [each for each in self._waiting if not each.done()], self._needs(), None
        if not needs.follows:
            await self._stop_following()
            self._copy_at = self._context.clock.boottime() + self._idle_pause_s()
        else:
            try:
                cut = await self._follow(needs, flush=bool(waiting))
            except GapError as gap:
                if self._needs().follows:
                    _log.warning("table %d loses its recovery window and unfinished backups: %s", self._table, gap)
                await self._stop_following()
                return False
            except (ApiError, StoreFullError):
                await self._maintain()  # the other partitions go on adding runs, and only pruning frees space
                raise
        _resolve(waiting, cut)
        if self._table not in self._context.needs() and not self.manifest.cursors:
            await self._upkeep.delete_all()
            self._deleted = True
            _resolve(self._waiting, None)
            return True
        await self._maintain()
        return False

    async def _maintain(self) -> None:
        await self._upkeep.step(self._needs, self._snapshot.runs if self._snapshot else ())

    async def _stop_following(self) -> None:
        self._changes = self._snapshot = None
        if self.manifest.cursors:
            self._upkeep.sweep_later()
            await self._writer.save(closed(self.manifest))

    async def _follow(self, needs: Needs, *, flush: bool) -> Cut:
        context, writer = self._context, self._writer
        changes = self._changes = self._changes or ChangeCopy(writer, context.calls, context.clock)
        if not self.manifest.cursors:
            await changes.begin()
        flush = flush or self._needs_flush(needs)
        if flush or self._copy_at <= context.clock.boottime():
            await self._copy(changes, flush=flush)
        if bool(needs.days) != bool(self.manifest.recovery_since):
            await writer.save(replace(self.manifest, recovery_since=needs.days and self.manifest.through))
        if self._snapshot is None and needs_snapshot(self.manifest, needs.days):
            self._snapshot = SnapshotCopy(writer, context.calls, context.pace)
        if (snapshot := self._snapshot) is not None:
            await snapshot.step()
            if snapshot.is_read:
                await self._copy(changes, flush=True)
                await snapshot.finish()
                self._snapshot = None
        manifest = self.manifest
        cut = Cut(ArchivedPeriod.at(writer.claim.root, self._table, manifest.through), *changes.counts)
        if needs.creating:
            await context.control.change(lambda catalog: with_backup_progress(catalog, needs.creating, manifest, cut))
            self._woken.set()
        return cut

    def _needs_flush(self, needs: Needs) -> bool:
        manifest = self.manifest
        return (
            any(backup.source is None for backup in needs.creating.values())
            or bool(needs.days) != bool(manifest.recovery_since)
            or manifest.through < max(manifest.origin, manifest.damaged_at, self.through - IDLE_SAVE_MS)
        )

    async def _copy(self, changes: ChangeCopy, *, flush: bool) -> None:
        runs, began = len(self.manifest.runs), self._context.clock.boottime()
        await changes.copy(flush=flush)
        self.through = changes.through
        is_idle = len(self.manifest.runs) == runs
        self._copy_at = began + (self._idle_pause_s() if is_idle else self._context.settings.archive_interval)


def _resolve(waiting: list[asyncio.Future[Cut | None]], cut: Cut | None) -> None:
    for each in waiting:
        if not each.done():
            each.set_result(cut)
