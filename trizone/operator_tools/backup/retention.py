"""Deletes the scheduled backups that are no longer needed, and keeps the last good backup of each table.

A partial backup counts like a complete one. While the kept backups all lack a table, its last good backup stays too.
If that is in a complete cluster backup, the newest such one stays whole. Of any other, only the tables' backups that
are needed remain, as a *remnant*. So a table that fails for a year costs one cluster backup at most.

Nothing is deleted before the catalog's `BackupSchedule` marks it as discarded or as a remnant, so the next command
finishes what a killed one has left.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress

from msgspec.structs import replace

from trizone.cluster.archive.backup_schedule import BACKUP_SCHEDULES, BackupSchedule, ScheduleEntry
from trizone.cluster.archive.catalog_copy import CatalogCopy, cluster_backup_key, read_catalog
from trizone.cluster.archive.encoding import ArchiveDamagedError
from trizone.cluster.archive.records import BACKUPS, OWN, Backup
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.objects.store import AccessDeniedError, ObjectStore
from trizone.operator_tools.backup.backup import retire_copy
from trizone.operator_tools.backup.copies import cluster_time, own_root
from trizone.operator_tools.backup.table_backups import delete_records, for_each
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import counted


async def read_schedule(admin: AdminConnection) -> BackupSchedule:
    """Return the current schedule, which is empty before the first run. Raises ApiError."""
    return BACKUP_SCHEDULES.get((await admin.topology()).records, OWN) or BackupSchedule()


async def change_schedule(admin: AdminConnection, modify: Callable[[BackupSchedule], BackupSchedule]) -> BackupSchedule:
    """Change the schedule by compare-and-set, and return it. Raises ApiError."""
    stored = await admin.records.change(BACKUP_SCHEDULES, OWN, lambda old: modify(old or BackupSchedule()))
    assert stored is not None
    return stored


class Retention:
    """Checks and deletes scheduled backups. Its methods raise ApiError and ObjectStoreError."""

    def __init__(self, admin: AdminConnection, store: ObjectStore, on_progress: ProgressCallback) -> None:
        self._admin = admin
        self._store = store
        self._on_progress = on_progress
        self.damaged: set[str] = set()
        """The names of the backups that were found damaged."""
        self.refusals: dict[str, str] = {}
        """Why the archive denied access in the last `apply`, by the name of a backup."""

    async def apply(self, keep: int, *, has_new: bool, superseded: str = "") -> None:
        """Delete the backups that are older than the newest `keep` good ones, and the partial one that is `superseded`.

        A discarded run may be whole. So it stays until the cluster `has_new` backup, or enough good ones.
        """
        self.refusals = {}
        topology = await self._admin.topology()
        check = ArchiveCheck(self._store, read_data=False)
        kept: list[CatalogCopy] = []
        others: list[ScheduleEntry] = []
        surplus: list[ScheduleEntry] = []
        for run in (BACKUP_SCHEDULES.get(topology.records, OWN) or BackupSchedule()).in_state("done"):
            if run.root != own_root(topology):  # inherited by a fork, where it stays like a manual backup
                await self._forget(run)
                continue
            others.append(run)
            with self._noting_refusal(run):
                is_old = len(kept) >= keep or (bool(kept) and run.name == superseded)
                if run.is_remnant or (is_old and not _has_more(await self._copy(run), kept)):
                    surplus.append(run)
                elif copy := await self.good_copy(run, check):
                    kept.append(replace(copy, backups={}, stack_copies={}))  # each copy has all backups' records
                    others.pop()
                elif run.name not in self.damaged:
                    self.damaged.add(run.name)
                    warning = f"The backup {run.name} is damaged, and does not count."
                    self._on_progress(ProgressEvent("warning", warning))
        await self._reduce(surplus, await self._last_good(_lacking_in_all(kept), others, topology, check), check)
        if has_new or len(kept) >= keep:
            for run in (await read_schedule(self._admin)).in_state("discarded"):
                with self._noting_refusal(run):
                    await self.delete(run)

    async def _last_good(
        self, tables: set[str], runs: list[ScheduleEntry], topology: Topology, check: ArchiveCheck
    ) -> dict[str, set[str]]:
        """Return the ids of these tables' newest intact backups in `runs`, by the name of the run.

        A backup that the archive refuses to show is included, and so is the one before it.
        """
        parts = _parts_by_name(topology) if tables else {}
        needed = defaultdict(set)
        for run in runs:
            for key, backup in parts.get(run.name, {}).items():
                if backup.available and backup.table.table_id in tables:
                    needed[run.name].add(key)
                    with self._noting_refusal(run):
                        if await check.is_restorable(backup.source):
                            tables = tables - {backup.table.table_id}
                        else:
                            needed[run.name].remove(key)
        return needed

    async def _reduce(self, surplus: list[ScheduleEntry], needed: dict[str, set[str]], check: ArchiveCheck) -> None:
        """Discard these runs, except for the `needed` backups of tables and the newest complete run that has one."""
        has_complete = False
        for run in surplus:
            if not (spared := needed.get(run.name)):
                await self.discard(run)
                continue
            with self._noting_refusal(run):
                copy = None if has_complete or run.is_remnant else await self.good_copy(run, check)
                if copy is not None and not copy.lacks:
                    has_complete = True
                elif await self._mark(run, remnant := replace(run, is_remnant=True)):
                    await self.delete(remnant, spared)

    @contextmanager
    def _noting_refusal(self, run: ScheduleEntry) -> Iterator[None]:
        """Go on if the archive denies access to an older backup, which would otherwise stop every later run."""
        try:
            yield
        except AccessDeniedError as error:
            self.refusals[run.name] = str(error)

    async def _copy(self, run: ScheduleEntry) -> CatalogCopy | None:
        """Return the backup's copy of the catalog in this cluster's history, or None if it is missing or damaged."""
        try:
            return await read_catalog(self._store, cluster_backup_key(own_root(await self._admin.topology()), run.name))
        except ArchiveDamagedError:
            return None

    async def good_copy(self, run: ScheduleEntry, check: ArchiveCheck) -> CatalogCopy | None:
        """Return the backup's copy of the catalog if the backups of its saved tables, and their objects, exist."""
        if (copy := await self._copy(run)) is None:
            return None
        records = (await self._admin.topology()).records
        parts = [BACKUPS.get(records, key) for key in copy.saved.values()]
        is_good = all(each is not None and each.available for each in parts)

        async def check_part(backup: Backup) -> None:
            nonlocal is_good
            if is_good and not await check.is_restorable(backup.source):
                is_good = False

        await for_each(filter(None, parts), check_part)
        return copy if is_good else None

    async def _mark(self, run: ScheduleEntry, new: ScheduleEntry) -> bool:
        """Change a run's entry unless another command has been faster, and return whether it is now `new`."""
        return new in (await change_schedule(self._admin, lambda old: old.replacing(run, new))).runs

    async def discard(self, run: ScheduleEntry) -> None:
        """Mark a run as one that does not count, and is to be deleted."""
        await self._mark(run, replace(run, state="discarded"))

    async def delete_fragments(self) -> None:
        """Delete the discarded runs that have no copy of the catalog."""
        for run in (await read_schedule(self._admin)).in_state("discarded"):
            with suppress(AccessDeniedError):  # `apply` tries again, and reports it
                if await self._copy(run) is None:
                    await self.delete(run)

    async def delete(self, run: ScheduleEntry, spared: Collection[str] = ()) -> None:
        """Delete whatever exists of a backup, except for the tables' backups with the `spared` ids."""
        topology, copy = await self._admin.topology(), await self._copy(run)
        if (root := own_root(topology)) and (copy is None or run.has_made(copy)):  # else a manual one has its name
            if copy is not None:
                await retire_copy(self._store, run.name, copy, await cluster_time(self._admin))
            await self._store.delete(cluster_backup_key(root, run.name))
            keys = [key for key in _parts_by_name(topology).get(run.name, ()) if key not in spared]
            await delete_records(self._admin, keys)
            if keys or copy:
                but = f", except for the last good copy of {counted(len(spared), 'table')}" if spared else ""
                self._on_progress(ProgressEvent("step", f"The backup {run.name} is deleted{but}."))
            if spared:
                return
        await self._forget(run)

    async def _forget(self, run: ScheduleEntry) -> None:
        await change_schedule(self._admin, lambda old: old.without(run.name))


def _parts_by_name(topology: Topology) -> dict[str, dict[str, Backup]]:
    """Return this cluster's backups of tables by their name, which is that of their cluster backup, and by id."""
    parts: defaultdict[str, dict[str, Backup]] = defaultdict(dict)
    for key, backup in BACKUPS.all(topology.records).items():
        if not backup.foreign:
            parts[backup.name][key] = backup
    return parts


def _lacking_in_all(kept: list[CatalogCopy]) -> set[str]:
    """Return the UUIDs of the tables that one of the backups lacks, and none holds."""
    lacking = {lack.table_id for copy in kept for lack in copy.lacks.values()}
    return lacking - {table.table_id for copy in kept for table in copy.tables}


def _has_more(copy: CatalogCopy | None, kept: list[CatalogCopy]) -> bool:
    """Return whether a backup has tables although the kept ones have none, or stacks that they all failed to copy."""
    if copy is None:
        return False
    has_last_tables = bool(copy.tables) and not any(each.tables for each in kept)
    return has_last_tables or (bool(copy.stacks) and all(each.lacks_stacks for each in kept))
