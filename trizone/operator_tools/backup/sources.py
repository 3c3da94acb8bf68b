"""Chooses the moment at which a cluster restore brings back each table. Everything raises the store's errors.

A table can come from one of its backups or from its point-in-time recovery window. A *manifest* lists the objects of
that window. If objects are damaged or missing, the last intact moment before them is chosen. A cluster's *latest state*
is the current copy of its catalog, and its `root` is its folder in the archive.

Moments are *archive times*: milliseconds that never fall, even if the calendar is set back. 0 means none.
"""

import contextlib
from typing import Final, NamedTuple

from trizone.cluster.archive.catalog_copy import CatalogCopy
from trizone.cluster.archive.check import LACKS_MANIFEST, MISSING, TableCheck
from trizone.cluster.archive.encoding import ArchiveDamagedError
from trizone.cluster.archive.folder import FoundManifest, NotArchivedError, TableFolder, names_in
from trizone.cluster.archive.manifest import TableManifest, timeline_for
from trizone.cluster.archive.names import OBJECT, backup_name
from trizone.cluster.archive.periods import FOREVER, Period, exact_time
from trizone.cluster.archive.records import ArchivedPeriod, Backup
from trizone.cluster.archive.timeline import DoubtfulTimeError
from trizone.cluster.objects.store import ObjectStore
from trizone.dynamo.table import Table
from trizone.toolkit.terminal.text import counted

NOTHING: Final = "the archive has no intact backup or recovery window of it"
_DAMAGED_OBJECTS_NAMED: Final = 3


class Choice(NamedTuple):
    """The archived data from which to restore a table.

    Without a `source`, `problem` says why. With one, it names any damage that rules out a later moment.
    """

    source: ArchivedPeriod | None
    problem: str = ""


async def backups_of(store: ObjectStore, copy: CatalogCopy) -> dict[str, Backup]:
    """Return the copy's backups that are not deleted. A latest state also gets those that were finished after it."""
    backups = dict(copy.backups)
    tables = {(backup.source.root, backup.source.table) for backup in backups.values() if backup.source}
    # Only a latest state, which has no `table_backups`, has tables that may have been backed up since.
    live = {(copy.root, table.id) for table in copy.tables if not copy.table_backups}
    stored = {
        key: backup_name(key, backup.source.period.last) for key, backup in backups.items() if backup.source is not None
    }
    deleted: set[str] = set()
    for root, table in sorted(tables | live):
        folder = TableFolder(store, root, table)
        deleted |= {each.name for each in await folder.retirements()}  # the markers that deleted backups leave
        if (root, table) not in live:
            continue
        unlisted = set(await folder.backup_names()) - set(stored.values())
        for name in unlisted:
            with contextlib.suppress(ArchiveDamagedError):
                found = await folder.backup(name)
                backups[found.id] = found.backup
    return {key: backup for key, backup in backups.items() if stored.get(key) not in deleted}


async def backup_choice(store: ObjectStore, backup: Backup) -> Choice:
    """Choose a backup's data if all its objects exist.

    If they do not, and the backup was never finished (is not `available`), choose the last intact moment before it.
    """
    assert backup.source is not None
    check = TableCheck(TableFolder(store, backup.source.root, backup.source.table), read_data=False)
    with contextlib.suppress(NotArchivedError):
        if await check.is_restorable(backup.source):
            return Choice(backup.source)
    if not backup.available and (intact := await check.last_intact_before(_moment(backup.source))):
        return Choice(intact, _cause(check))
    return Choice(None, _cause(check) or NOTHING)


async def newer_objects_warning(store: ObjectStore, root: str, table: Table, time: int | None = None) -> str:
    """Return a warning if the table's data goes on after its newest manifest, as it also does during an upload."""
    if not table.recovery_days:
        return ""
    folder = TableFolder(store, root, table.id)
    stored = await names_in(store, folder.data, OBJECT)
    newest, manifest, damaged = await folder.find_manifest()
    count = sum(name > newest for name in stored)  # the names of objects and manifests sort by age
    latest = manifest.times.calendar_time(manifest.latest)
    if damaged or not count or not 0 < latest < (time or FOREVER):
        return ""
    return (
        f"{table.name}: {folder.data} has {counted(count, 'object')} newer than the last manifest, so changes after "
        f"{exact_time(latest)} may be lost. Either a manifest is missing, or the cluster was still writing"
    )


class TablePast:
    """The backups and the recovery window of one table in a cluster's latest state.

    `time` is the requested calendar time in milliseconds, or None for the latest. Only with None does damage lead to an
    earlier moment. `now`, in seconds, serves to detect an archive that ends in the future.
    """

    def __init__(
        self,
        store: ObjectStore,
        root: str,
        table: Table,
        backups: dict[str, Backup],
        time: int | None,
        now: float = 0.0,
    ) -> None:
        self._folder = TableFolder(store, root, table.id)
        self._table = table
        self._time = time
        self._now = now
        sources = [each.source for each in backups.values() if each.source and each.table.table_id == table.table_id]
        self._backups = sorted(sources, key=_moment, reverse=True)

    async def choose(self, *, read_data: bool) -> Choice:
        """Choose the last moment that the archive holds, or the last intact one."""
        return await self.choose_with(TableCheck(self._folder, read_data=read_data))

    async def choose_with(self, check: TableCheck) -> Choice:
        """Choose like `choose`, but with an existing checker, which remembers the objects that it has verified."""
        if self._time is None:
            return await self._choose_until(check, FOREVER)
        manifest = (await self._folder.find_manifest()).manifest
        timeline = timeline_for(manifest, self._time / 1000, self._now)
        try:
            limit = timeline.with_gaps(manifest.gaps if self._table.recovery_days else ()).archive_time(self._time)
        except DoubtfulTimeError as doubt:
            return Choice(None, f"{doubt}; choose another time")
        return await self._choose_until(check, limit)

    async def _choose_until(self, check: TableCheck, limit: int) -> Choice:
        """Choose the last moment up to an archive time."""
        moments = list(map(_moment, self._backups))
        found, periods = await check.periods(Period(0, limit), last_only=True)
        manifest = found.manifest
        has_recovery = bool(self._table.recovery_days)
        # `wanted` is the last moment that the archive claims to hold, and `source` the last that is intact.
        held = [min(each.until, manifest.latest, limit) for each in manifest.snapshots if each.first <= limit]
        wanted = max([*held, *(each for each in moments if each <= limit)], default=0)
        in_window = periods[-1].last if periods else 0
        source = await self._last_intact(check, manifest, in_window, limit)
        # `found.name` is the newest intact manifest, or "". `found.damaged` lists newer ones that cannot be read.
        if has_recovery and not (found.name or found.damaged):
            check.damage[self._folder.manifests] = MISSING
        # A damaged or missing manifest may have listed later changes.
        may_hold_more = False
        if has_recovery and manifest.latest < limit:
            may_hold_more = bool(found.damaged) or not found.name or await self._has_lost_changes(check, found)
        if source is None:
            first = min([*moments, *(each.first for each in manifest.snapshots if has_recovery)], default=0)
            shown = exact_time(manifest.times.calendar_time(first)) if first else ""
            too_early = f"the archive holds it only from {shown} on" if first > limit else ""
            return Choice(None, _cause(check) or too_early or NOTHING)
        if _moment(source) < wanted or may_hold_more:
            intact = f"; its last intact time is {exact_time(source.calendar_time)}"
            return Choice(source, _cause(check)) if self._time is None else Choice(None, _cause(check) + intact)
        if has_recovery and _moment(source) < limit < manifest.latest:
            return Choice(None, "its recovery window begins after that time; restore one of its backups")
        return Choice(source)

    async def _has_lost_changes(self, check: TableCheck, found: FoundManifest) -> bool:
        """Return whether the folder has newer objects than this manifest, and a lost one may have named them.

        If no manifest is lost, they are an upload that had not ended. Manifests up to release 0.7.0 show no loss.
        """
        folder = self._folder
        if not any(name > found.name for name in await names_in(folder.store, folder.data, OBJECT)):
            return False
        if is_lost := await folder.lacks_manifest():
            check.damage[folder.manifests] = LACKS_MANIFEST
        return is_lost

    async def _last_intact(
        self, check: TableCheck, manifest: TableManifest, in_window: int, limit: int
    ) -> ArchivedPeriod | None:
        """Return the newest intact backup up to `limit`, unless the window's last intact moment is later."""
        for source in self._backups:
            if in_window <= _moment(source) <= limit:
                folder = TableFolder(self._folder.store, source.root, source.table)
                own = check if folder.data == self._folder.data else check.of(folder)
                with contextlib.suppress(NotArchivedError):
                    if await own.is_restorable(source):
                        return source
                check.damage |= own.damage
        return self._folder.moment(manifest, in_window) if in_window else None


def _moment(source: ArchivedPeriod) -> int:
    return source.period.last


def _cause(check: TableCheck) -> str:
    """Describe the first few damaged objects, or return "" if there are none."""
    damage = list(check.damage.items())[:_DAMAGED_OBJECTS_NAMED]
    return ", ".join(f"{key} is {what}" for key, what in damage)
