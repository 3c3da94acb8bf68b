"""Merges, prunes, deletes and scrubs one table's objects, in steps that leave time for copying its changes."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from msgspec.structs import replace

from trizone.autoadmin.archive.needs import Needs
from trizone.autoadmin.archive.writer import TableWriter
from trizone.cluster.archive.encoding import ArchiveDamagedError, verify_run
from trizone.cluster.archive.manifest import DAY_MS, FOREVER, Period, Run, pruned
from trizone.cluster.clock import Clock
from trizone.cluster.objects.store import StoreFullError

SWEEP_S = 60.0
SWEEP_S_PER_OBJECT: Final = 0.1
"""A sweep lists all of the table's objects, so large tables are swept less often."""
DELETES_PER_STEP: Final = 32
GRACE_MS = 600_000
"""Times stay this long after they leave the window, for a restore that was just accepted."""

_log = logging.getLogger(__name__)


class Upkeep:
    """Every coroutine raises ObjectStoreError or NotLeader. `pace` waits after so many bytes."""

    def __init__(
        self, writer: TableWriter, clock: Clock, scrub_interval_s: float, pace: Callable[[int], Awaitable[None]]
    ) -> None:
        self._writer = writer
        self._clock = clock
        self._scrub_interval_s = scrub_interval_s
        self._pace = pace
        self._sweep_at: float | None = 0.0
        self._objects = 0
        self._garbage: list[str] = []
        self._unscrubbed: list[Run] = []

    @property
    def is_busy(self) -> bool:
        """Whether a sweep or a scrub is in progress."""
        return bool(self._garbage or self._unscrubbed)

    def sweep_later(self) -> None:
        """There may be objects that the manifest does not name."""
        if self._sweep_at is None:
            self._sweep_at = self._clock.boottime() + max(SWEEP_S, self._objects * SWEEP_S_PER_OBJECT)

    async def step(self, needs: Callable[[], Needs], unlisted: Sequence[Run]) -> None:
        """Do what is due. `unlisted` are the runs of a snapshot in progress."""
        await self._prune(needs())
        await self._merge()
        scrub_due = self._clock.wall() - self._writer.saved.scrubbed_at / 1000 >= self._scrub_interval_s
        sweep_due = self._sweep_at is not None and self._sweep_at <= self._clock.boottime()
        if sweep_due and not self._garbage and self._may_sweep(needs()):
            await self._find_garbage(unlisted)
        for _ in self._garbage[:DELETES_PER_STEP]:
            await self._writer.claim.store.delete(self._garbage[-1])
            self._garbage.pop()
        if self._unscrubbed or scrub_due:
            await self._scrub()

    def _may_sweep(self, needs: Needs) -> bool:
        """A job may hold an older manifest. If a backup's manifest is missing, unnamed objects may be that backup."""
        return not (needs.is_read or needs.is_missing_from(self._writer.saved))

    async def _prune(self, needs: Needs) -> None:
        saved, wanted = self._writer.saved, list(needs.periods)
        since = saved.recovery_since and max(saved.recovery_since, saved.through - needs.days * DAY_MS - GRACE_MS)
        if needs.days:
            wanted.append(Period(min(since or FOREVER, saved.latest), FOREVER))
        if (kept := pruned(saved, wanted)) != saved:
            self._sweep_at = 0.0
            await self._writer.save(replace(kept, recovery_since=since))

    async def _merge(self) -> None:
        try:
            merged = await self._writer.compacted(self._writer.saved)
        except ArchiveDamagedError as error:
            await self._record_damage(error)
            return
        except StoreFullError:
            self.sweep_later()
            return
        if merged is not self._writer.saved:
            self.sweep_later()
            await self._writer.save(merged)

    async def _all_runs(self) -> list[Run]:
        saved = self._writer.saved
        runs = list(saved.runs)
        for listed in (*saved.snapshots, *saved.older):
            try:
                runs += await self._writer.folder.runs(listed)
            except ArchiveDamagedError as error:
                await self._record_damage(error)
            else:
                await self._record_intact(listed.name)
        return runs

    async def _find_garbage(self, unlisted: Sequence[Run]) -> None:
        """Only names below a durable manifest's qualify: a later leader may own the others."""
        writer, folder = self._writer, self._writer.folder
        lists = {each.name for each in (*writer.saved.snapshots, *writer.saved.older)}
        live = lists | {run.name for run in (*await self._all_runs(), *unlisted)}
        if lists.isdisjoint(writer.saved.damaged):  # otherwise some live runs are unknown
            await writer.save(replace(writer.saved, damaged=tuple(filter(live.__contains__, writer.saved.damaged))))
            self._unscrubbed = [run for run in self._unscrubbed if run.name in live]
            for prefix in (folder.data, folder.manifests):
                names = [each.key.removeprefix(prefix) async for each in folder.store.list(prefix)]
                self._garbage += [prefix + name for name in names if name not in live and name < writer.saved_name]
        self._sweep_at, self._objects = None, len(live)

    async def _scrub(self) -> None:
        """Verify one run."""
        self._unscrubbed = self._unscrubbed or await self._all_runs()
        for run in self._unscrubbed[-1:]:
            try:
                verify_run(run, await self._writer.folder.get(run.name))
            except ArchiveDamagedError as error:
                await self._record_damage(error)
            else:
                await self._record_intact(run.name)
            await self._pace(self._unscrubbed.pop().size)
        if not self._unscrubbed:
            await self._writer.save(replace(self._writer.saved, scrubbed_at=int(self._clock.wall() * 1000)))

    async def _record_damage(self, error: ArchiveDamagedError) -> None:
        saved = self._writer.saved
        if error.name not in saved.damaged:
            await self._writer.save(replace(saved, damaged=(*saved.damaged, error.name), damaged_at=saved.clock + 1))
            _log.error("the archive's object %s%s is damaged or missing", self._writer.folder.data, error.name)

    async def _record_intact(self, name: str) -> None:
        saved = self._writer.saved
        if name in saved.damaged:
            await self._writer.save(replace(saved, damaged=tuple(each for each in saved.damaged if each != name)))

    async def delete_all(self) -> None:
        """Delete the folder of a table that nothing needs. The manifest goes last, so a later leader can finish."""
        folder = self._writer.folder
        await self._writer.save(replace(self._writer.saved, snapshots=(), older=(), runs=(), damaged=()))
        for prefix in (folder.data, folder.manifests):
            for key in sorted([each.key async for each in folder.store.list(prefix)]):
                if key <= prefix + self._writer.saved_name:
                    await folder.store.delete(key)
