"""Deletes the scheduled backups that are no longer needed, and keeps the last good backup of each table.

The newest good backups are *kept*, and a partial one counts like a complete one. All other runs are *surplus*, and one
rule limits their deletion: the newest intact backup of each table stays, in whichever run it is. That holds for the
tables that exist, and for those that a kept backup lacks. The newest complete run with such a backup stays whole. Of
any other, only these backups remain, as a *remnant*. So a table that fails for a year costs one cluster backup at most.

Nothing is deleted before the catalog's `BackupSchedule` marks it as discarded or as a remnant, so the next command
finishes what a killed one has left.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from typing import Final

from msgspec.structs import replace

from trizone.cluster.archive.backup_schedule import BACKUP_SCHEDULES, BackupSchedule, ScheduleEntry
from trizone.cluster.archive.catalog_copy import CatalogCopy, cluster_backup_key, read_catalog
from trizone.cluster.archive.encoding import ArchiveDamagedError
from trizone.cluster.archive.receipts import delete_with_receipt
from trizone.cluster.archive.records import BACKUPS, OWN, Backup
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.objects.store import AccessDeniedError, ObjectStore
from trizone.operator_tools.backup.backup import retire_copy
from trizone.operator_tools.backup.copies import cluster_time, own_root
from trizone.operator_tools.backup.own_archive import OwnArchive
from trizone.operator_tools.backup.table_backups import delete_records, for_each
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import counted

RETRY_WITHIN_S: Final = 600.0
"""A run that begins this soon after a failed one is its retry. Kubernetes waits up to 6 minutes before a retry."""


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
        self._store = OwnArchive(admin, store)  # else an empty mount point would make every backup look damaged
        self._on_progress = on_progress
        self.damaged: set[str] = set()
        """The names of the backups that were found damaged."""
        self.refusals: dict[str, str] = {}
        """Why the archive denied access in the last `apply`, by the name of a backup."""

    async def apply(self, keep: int) -> None:
        """Delete the runs that are discarded, replaced by their retry, or older than the newest `keep` good ones."""
        self.refusals = {}
        topology = await self._admin.topology()
        schedule = BACKUP_SCHEDULES.get(topology.records, OWN) or BackupSchedule()
        check = ArchiveCheck(self._store, read_data=False)
        kept: list[CatalogCopy] = []
        surplus = {run.name for run in schedule.in_state("discarded")}
        for run in schedule.in_state("done"):
            if run.root != own_root(topology):  # inherited by a fork, where it stays like a manual backup
                await self._forget(run)
                continue
            with self._noting_refusal(run):
                is_old = len(kept) >= keep or (bool(kept) and abs(kept[-1].time - run.retry_at) < RETRY_WITHIN_S)
                if run.is_remnant or (is_old and not _has_more(await self._copy(run), kept)):
                    surplus.add(run.name)
                elif copy := await self.good_copy(run, check):
                    kept.append(replace(copy, backups={}, stack_copies={}))  # each copy has all backups' records
                elif run.name not in self.damaged:
                    self.damaged.add(run.name)
                    warning = f"The backup {run.name} is damaged, and does not count."
                    self._on_progress(ProgressEvent("warning", warning))
        lacking = {lack.table_id for copy in kept for lack in copy.lacks.values()}
        await self._reduce(surplus, topology, check, lacking)

    async def delete_fragments(self) -> None:
        """Delete the discarded runs that have no copy of the catalog. `apply` repeats and reports what is denied."""
        topology = await self._admin.topology()
        fragments = set()
        for run in (BACKUP_SCHEDULES.get(topology.records, OWN) or BackupSchedule()).in_state("discarded"):
            with suppress(AccessDeniedError):
                if await self._copy(run) is None:
                    fragments.add(run.name)
        await self._reduce(fragments, topology, ArchiveCheck(self._store, read_data=False))

    async def _reduce(
        self, surplus: set[str], topology: Topology, check: ArchiveCheck, lacking: Collection[str] = ()
    ) -> None:
        """Delete the runs with these names, except for the last good backups of the existing and `lacking` tables."""
        if not surplus:
            return
        schedule = BACKUP_SCHEDULES.get(topology.records, OWN) or BackupSchedule()
        runs = [run for run in reversed(schedule.runs) if run.state != "running"]
        parts = _parts_by_name(topology)
        tables = {*lacking, *(each.table.table_id for each in topology.tables.values() if each.table.name)}
        tables &= {backup.table.table_id for name in surplus for backup in parts[name].values()}
        needed = await self._last_good(tables, runs, parts, check)
        has_complete = False
        for run in (run for run in runs if run.name in surplus):
            spared = needed & parts[run.name].keys()
            with self._noting_refusal(run):
                copy = await self.good_copy(run, check) if spared and not (has_complete or run.is_remnant) else None
                if copy is not None and not copy.lacks:
                    has_complete = run.state == "done"
                    continue
                marked = replace(run, is_remnant=True) if spared else replace(run, state="discarded")
                if marked == run or await self._mark(run, marked):
                    await self._delete(marked, spared)

    async def _last_good(
        self, tables: set[str], runs: list[ScheduleEntry], parts: dict[str, dict[str, Backup]], check: ArchiveCheck
    ) -> set[str]:
        """Return the ids of these tables' newest intact backups in the `runs`, which begin with the newest.

        The one before it is included if the archive refuses to show a backup, or if its run never finished: that run's
        command may only be stalled, and then deletes its parts when it fails.
        """
        candidates: defaultdict[str, list[tuple[ScheduleEntry, str]]] = defaultdict(list)
        for run in runs:
            for key, backup in parts[run.name].items():
                if backup.available:
                    candidates[backup.table.table_id].append((run, key))
        needed: set[str] = set()

        async def find(table: str) -> None:
            has_unfinished = False
            for run, key in candidates[table]:
                if has_unfinished and not run.root:
                    continue
                needed.add(key)
                with self._noting_refusal(run):
                    if not await check.is_restorable(parts[run.name][key].source):
                        needed.remove(key)
                    elif run.root:
                        return
                    else:
                        has_unfinished = True

        await for_each(sorted(tables), find)
        return needed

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

    async def withdraw(self, run: ScheduleEntry) -> None:
        """Delete what a run has written after it was taken for dead. Parts of a run that is still listed remain."""
        topology = await self._admin.topology()
        schedule = BACKUP_SCHEDULES.get(topology.records, OWN) or BackupSchedule()
        if any(each.name == run.name for each in schedule.runs):
            await delete_with_receipt(self._store, own_root(topology), run.name)
        else:
            await self._delete(run)

    async def _delete(self, run: ScheduleEntry, spared: Collection[str] = ()) -> None:
        """Delete whatever exists of a backup, except for the tables' backups with the `spared` ids."""
        topology, copy = await self._admin.topology(), await self._copy(run)
        if (root := own_root(topology)) and (copy is None or run.has_made(copy)):  # else a manual one has its name
            if copy is not None:
                await retire_copy(self._store, run.name, copy, await cluster_time(self._admin))
            await delete_with_receipt(self._store, root, run.name)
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


def _parts_by_name(topology: Topology) -> defaultdict[str, dict[str, Backup]]:
    """Return this cluster's backups of tables by their name, which is that of their cluster backup, and by id."""
    parts: defaultdict[str, dict[str, Backup]] = defaultdict(dict)
    for key, backup in BACKUPS.all(topology.records).items():
        if not backup.foreign:
            parts[backup.name][key] = backup
    return parts


def _has_more(copy: CatalogCopy | None, kept: list[CatalogCopy]) -> bool:
    """Return whether a backup has tables although the kept ones have none, or stacks that they all failed to copy."""
    if copy is None:
        return False
    has_last_tables = bool(copy.tables) and not any(each.tables for each in kept)
    return has_last_tables or (bool(copy.stacks) and all(each.lacks_stacks for each in kept))
