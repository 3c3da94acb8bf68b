"""Finishes one table's backups: reads each one back, writes its manifest, and records its deletion."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import AsyncGenerator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from trizone.autoadmin.archive.context import ArchiverContext
from trizone.autoadmin.archive.needs import Needs, with_changed_backups
from trizone.autoadmin.archive.sweep import Sweeper
from trizone.autoadmin.archive.writer import NoRoomToCopyError, TableWriter
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.cluster.archive import manifest as manifests
from trizone.cluster.archive import names
from trizone.cluster.archive.check import DAMAGED, TableCheck
from trizone.cluster.archive.encoding import ArchiveDamagedError, encode_document
from trizone.cluster.archive.folder import NotArchivedError, TableFolder, names_in
from trizone.cluster.archive.history import PastItem, items_at
from trizone.cluster.archive.manifest import Contents, Run, TableSnapshot, needs_snapshot
from trizone.cluster.archive.records import DELETED_BACKUPS, ArchivedPeriod, Backup, BackupManifest
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.dynamo.codec import CorruptItem
from trizone.dynamo.keys import next_key

TRY_AGAIN_S: Final = 600.0
READ_SPEED: Final = 4
"""Reading back takes no work of the storage nodes, so it may be this much faster than a snapshot."""

_log = logging.getLogger(__name__)


@dataclass
class _Reading:
    """A backup's items are counted up to `position`. `pages` is None after an error."""

    snapshot: TableSnapshot | None
    """None if the table's manifest does not cover the backup."""
    contents: Contents
    position: bytes = ALL_KEYS.low
    items: int = 0
    pages: AsyncGenerator[list[PastItem], None] | None = None
    uncopied: list[Run] | None = None
    """The runs that are only in a parent's folder."""


class BackupKeeper:
    """Every coroutine raises as the claim does."""

    def __init__(self, writer: TableWriter, sweeper: Sweeper, context: ArchiverContext) -> None:
        self._writer = writer
        self._folder = writer.folder
        self._sweeper = sweeper
        self._context = context
        self._reading: _Reading | None = None
        self._adopting: tuple[str, list[Run]] | None = None
        self._failures: dict[str, tuple[float, str]] = {}
        self.is_busy = False

    @property
    def in_use(self) -> Sequence[Run]:
        """The runs of the backup that is being read."""
        return self._reading.contents.runs if self._reading else ()

    @property
    def problems(self) -> list[str]:
        """About the backups that failed lately."""
        now = self._context.clock.boottime()
        return [text for at, text in self._failures.values() if now - at < TRY_AGAIN_S]

    def due(self, backups: dict[str, Backup]) -> dict[str, Backup]:
        """Without those that failed lately."""
        return {key: backup for key, backup in backups.items() if key not in self._failures}

    async def close(self) -> None:
        """Stop reading."""
        reading, self._reading = self._reading, None
        if reading is not None and reading.pages is not None:
            await reading.pages.aclose()

    async def step(self, needs: Needs) -> None:
        """Do about one run's worth of work. New backups go first."""
        self.is_busy = False
        if needs.deleted:
            await self._record_deletions(needs.deleted)
        if needs.creating or needs.unlisted or self._reading or self._failures:
            now = self._context.clock.boottime()
            self._failures = {key: each for key, each in self._failures.items() if now - each[0] < TRY_AGAIN_S}
            creating, unlisted = self.due(needs.creating), self.due(needs.unlisted)
            with contextlib.suppress(NoRoomToCopyError):
                self.is_busy = await self._finish(creating) or await self._adopt(unlisted)

    async def _record_deletions(self, deleted: dict[str, str]) -> None:
        await self._writer.claim.renew()
        stored = await self._folder.backup_names()
        for name in deleted.values():
            if name in stored:
                await self._writer.retire(name, b"")
        await self._context.control.change(lambda old: with_records(old, DELETED_BACKUPS, dict.fromkeys(deleted)))
        self._sweeper.soon()

    async def _finish(self, creating: dict[str, Backup]) -> bool:
        """Work on the earliest moment that the manifest covers, or never will. Returns whether there was work."""
        by_time: dict[int, dict[str, Backup]] = {}
        for key, backup in creating.items():
            if backup.source is not None and (backup.expires or self._writer.saved.covers(backup.source.period)):
                by_time.setdefault(backup.source.period.last, {})[key] = backup
        if self._reading is not None and self._reading.contents.time not in by_time:
            await self.close()
        if self._reading is None and not (by_time and await self._begin(min(by_time), by_time[min(by_time)])):
            return False
        if (reading := self._reading) is not None:
            backups = by_time[reading.contents.time]
            if reading.snapshot is not None and reading.contents.keys is not None:  # the table may have a new key
                reading.contents = replace(reading.contents, keys=self._writer.saved.keys)
            try:
                if await self._copy_inherited(reading) and await self._read(reading):
                    await self._judge(reading, backups)
            except ArchiveDamagedError as error:
                await self.close()
                if reading.snapshot is None:
                    self._fail_all(backups)
                else:
                    await self._writer.record_damage(error.name)
            except CorruptItem:
                await self._distrust(reading, backups, "an item fails its checksum")
        return True

    async def _begin(self, time: int, backups: dict[str, Backup]) -> bool:
        """Choose the runs, or give up. Returns False if it waits for a new snapshot, from which changes are undone."""
        saved = self._writer.saved
        if saved.snapshot_for(time) is None:
            await self._begin_uncovered(time, backups)
            return True
        is_followed = bool(saved.cursors) and saved.origin <= time
        must_be_sealed = is_followed and saved.keys is not None and saved.sealed_since <= time
        later = [each for each in saved.snapshots if each.first > time and saved.origin <= time]
        earlier = [] if is_followed else saved.fallbacks_for(time)
        for snapshot in filter(None, (saved.snapshot_for(time), *later, *earlier)):
            if snapshot.name in saved.miscounted:
                continue
            try:
                contents = await self._folder.contents_from(saved, snapshot, time)
            except ArchiveDamagedError as error:
                await self._writer.record_damage(error.name)
                continue
            if must_be_sealed and not all(run.is_sealed for run in contents.runs):
                continue  # an encrypted table's backup waits for an encrypted snapshot
            if {run.name for run in contents.runs}.isdisjoint(saved.damaged):
                self._reading = _Reading(snapshot, contents)
                return True
        saved = self._writer.saved
        if is_followed and (saved.through < saved.damaged_at or needs_snapshot(saved, 0)):
            return False
        system = {key: backup for key, backup in backups.items() if backup.expires}
        if system and (intact := await self._last_intact(time)) is not None:
            await self._change({key: backup.moved_to(intact) for key, backup in system.items()})
            return True
        self._fail_all(backups)
        await self._change({key: None for key, backup in backups.items() if not backup.expires})
        return True

    async def _begin_uncovered(self, time: int, backups: dict[str, Backup]) -> None:
        """A system backup, which a parent may have finished, or may finish before the next attempt."""
        try:
            self._reading = _Reading(None, (await self._folder.backup(names.backup_name(min(backups), time))).contents)
        except ArchiveDamagedError:
            self._fail_all(backups)
        else:
            self._sweeper.forget()  # the copies of an earlier attempt are needed again

    def _fail_all(self, backups: dict[str, Backup]) -> None:
        for key in backups:
            self._fail(key, "cannot be finished, because objects that it needs are damaged")

    async def _last_intact(self, time: int) -> ArchivedPeriod | None:
        """The last moment before `time` that avoids the known damage, if damage rules out `time`."""
        check = TableCheck(self._folder, read_data=False)
        check.damage = {self._folder.data + name: DAMAGED for name in self._writer.saved.damaged}
        return await check.last_intact_before(time)

    async def _copy_inherited(self, reading: _Reading) -> bool:
        """Returns whether this history's folder has all runs."""
        if reading.uncopied is None:
            reading.uncopied = await self._uncopied(reading.contents)
        return await self._copy_some(reading.uncopied)

    async def _uncopied(self, contents: Contents) -> list[Run]:
        if self._writer.claim.fork is None:
            return []
        own = set(await names_in(self._folder.store, self._folder.data, names.OBJECT))
        return [run for run in contents.runs if run.name not in own]

    async def _copy_some(self, runs: list[Run]) -> bool:
        """Copy the last runs, and remove them from the list. Returns whether it is empty."""
        if size := await self._writer.copy_some(runs):
            await self._context.pace(size)
        return not runs

    async def _read(self, reading: _Reading) -> bool:
        """Read the items as a restore would, which checks every checksum. Returns whether they are all read."""
        pages = reading.pages or items_at(self._folder, reading.contents, KeyRange(reading.position, ALL_KEYS.high))
        reading.pages, size = None, 0
        async for page in pages:
            reading.position, reading.items = next_key(page[-1].key), reading.items + len(page)
            if (size := size + sum(item.size for item in page)) >= manifests.RUN_BYTES:
                reading.pages = pages
                await self._context.pace(size // READ_SPEED)
                return False
        return True

    async def _judge(self, reading: _Reading, backups: dict[str, Backup]) -> None:
        """A snapshot from after the backup's moment has passed the stores' row sums, which outweigh their counts."""
        counts = {backup.items for backup in backups.values() if backup.exact} - {reading.items}
        if counts and (reading.snapshot is None or reading.snapshot.first <= reading.contents.time):
            await self._distrust(reading, backups, f"it has {reading.items} items, and the table had {min(counts)}")
            return
        contents = replace(reading.contents, items=reading.items)
        await self._writer.claim.renew()
        finished = {
            key: await self._publish(key, replace(backup, items=reading.items), contents)
            for key, backup in backups.items()
        }
        await self._change(finished)
        await self.close()

    async def _distrust(self, reading: _Reading, backups: dict[str, Backup], reason: str) -> None:
        await self.close()
        if reading.snapshot is None:
            self._fail_all(backups)
            return
        _log.error("a backup of table %d needs a new snapshot: %s", self._folder.table, reason)
        saved = self._writer.saved
        miscounted = tuple(each.name for each in saved.lists if each.name in (*saved.miscounted, reading.snapshot.name))
        await self._writer.save(replace(saved, damaged_at=saved.clock + 1, miscounted=miscounted))

    async def _publish(self, key: str, backup: Backup, contents: Contents) -> Backup:
        """Write the backup's manifest, and return the record that names it."""
        claim, folder = self._writer.claim, self._folder
        if contents.keys is not None:  # a restore gives the new table the key that the record names
            backup = replace(backup, table=replace(backup.table, sse_key=contents.keys.chosen))
        finished = replace(backup, available=True, source=self._source(key, contents.time))
        if claim.has_histories:
            document = encode_document(BackupManifest(key, finished, contents))
            await claim.put(folder.backups + names.backup_name(key, contents.time), document)
            await claim.check(fresh=True)
            self._sweeper.later()
        return finished

    def _source(self, key: str, time: int) -> ArchivedPeriod:
        source = ArchivedPeriod.at(self._folder.root, self._folder.table, time)
        return replace(source, backup=names.backup_name(key, time)) if self._writer.claim.has_histories else source

    async def _adopt(self, unlisted: dict[str, Backup]) -> bool:
        """Give a backup of release 288832b its manifest, or copy one from a parent. Returns whether there was work."""
        if self._adopting is None or self._adopting[0] not in unlisted:
            self._adopting = None
            if not unlisted:
                return False
            key = min(unlisted)
            try:
                self._adopting = key, await self._begin_adoption(key, unlisted[key])
            except (ArchiveDamagedError, NotArchivedError) as error:
                self._fail(key, f"cannot be restored. {error}")
                return True
        key, runs = self._adopting
        if await self._copy_some(runs) and (source := unlisted[key].source) is not None:
            await self._change({key: replace(unlisted[key], source=self._source(key, source.period.last))})
        return True

    async def _begin_adoption(self, key: str, backup: Backup) -> list[Run]:
        """Write the manifest first, so that no sweep takes the copies. Returns the runs to copy."""
        assert backup.source is not None
        folder, contents = self._folder, None
        self._sweeper.forget()
        with contextlib.suppress(ArchiveDamagedError):
            contents = (await folder.backup(names.backup_name(key, backup.source.period.last))).contents
        if contents is None:
            contents = await TableFolder(folder.store, backup.source.root, folder.table).contents(backup.source)
        await self._publish(key, backup, contents)
        return await self._uncopied(contents)

    def _fail(self, key: str, text: str) -> None:
        _log.error("the backup %s %s", key, text)
        self._failures[key] = self._context.clock.boottime(), f"the backup {key} {text}"

    async def _change(self, backups: Mapping[str, Backup | None]) -> None:
        await self._context.control.change(lambda catalog: with_changed_backups(catalog, backups))
