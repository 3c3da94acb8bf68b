"""Checks what an archive can restore: one cluster's part of it, or all of it.

Each cluster has a folder in the archive, its `root`. The report has a `Finding` for each of these:

    backup          a backup of one table
    window          a period of a table's point-in-time recovery window, which has several if it has gaps
    cluster backup  a named copy of the catalog, with a backup of each table unless it is partial
    latest state    the copy of the catalog that a cluster keeps current

A table's *manifest* lists its archived objects. `find_manifest` gives the newest intact one, whose `name` is empty if
there is none, and the keys of any newer `damaged` ones. A `CatalogFile` has no `copy` if it cannot be read.
"""

import contextlib
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from msgspec.structs import replace

from trizone.cluster.archive.catalog_copy import CatalogCopy, copy_of, has_folder, latest_keys
from trizone.cluster.archive.check import DAMAGED, HALF_DAMAGED, MISSING, TableCheck
from trizone.cluster.archive.encoding import (
    VERSION,
    ArchiveDamagedError,
    ArchiveKeyError,
    decode_document,
    is_whole_document,
)
from trizone.cluster.archive.folder import NotArchivedError, TableFolder
from trizone.cluster.archive.keys import NoKeyServiceError, Unlock, unlock_with, without_keys
from trizone.cluster.archive.names import root_prefix
from trizone.cluster.archive.periods import FOREVER, Period
from trizone.cluster.archive.records import ArchivedPeriod, Backup, RecoveryWindow
from trizone.cluster.archive.stack_copy import StackCopy, read_stack, stack_key, stacks_prefix
from trizone.cluster.catalog.convert import update_from_wire
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.survey import Survey
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.cluster.settings import Settings
from trizone.cluster.wire import admin_pb2, common_pb2
from trizone.dynamo.table import Table, TableKeys
from trizone.errors import CommandError
from trizone.operator_tools.backup.copies import (
    CatalogFile,
    cluster_backups,
    latest_state,
    latest_states,
    lost_cluster_backups,
    open_archive,
)
from trizone.operator_tools.backup.lacks import LackFinder, LackingTable
from trizone.operator_tools.backup.sources import NOTHING, TablePast, backups_of, newer_objects_warning
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent, ignore_progress

type Restorable = Literal["yes", "partly", "no"]


@dataclass(frozen=True)
class Finding:
    """One thing that users can restore. Times are milliseconds; `intact` has the restorable parts of a window."""

    cluster: str
    kind: Literal["backup", "window", "cluster backup", "latest state"]
    table: str
    name: str
    id: str
    period: Period | None
    restorable: Restorable
    intact: tuple[Period, ...] = ()


@dataclass
class Report:
    """The result of a check.

    `damage` says what is wrong with each object. `warnings` are signs of damage that a healthy archive can have too.
    `key_problems` say why encryption keys that restores need cannot be used. `lacking` has the tables that each
    partial cluster backup lacks, by the id of its finding.
    """

    findings: list[Finding] = field(default_factory=list)
    damage: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    key_problems: list[str] = field(default_factory=list)
    lacking: dict[str, list[LackingTable]] = field(default_factory=dict)

    @property
    def is_clean(self) -> bool:
        """Whether nothing is wrong with the objects."""
        return not self.damage and all(each.restorable == "yes" for each in self.findings)


class ArchiveTarget(NamedTuple):
    """An archive by its settings. With the catalog of a running `cluster`, only that cluster's part is checked."""

    settings: Settings
    cluster: CatalogCopy | None = None


def running_target(settings: Settings, survey: Survey) -> ArchiveTarget:
    """Return the archive and the catalog of a surveyed cluster. Auto-admin names the archive if the settings do not."""
    update = common_pb2.CatalogUpdate.FromString(survey.catalog)
    if not update.version:
        raise CommandError("No process has sent the catalog; check the archive alone with --archive.", code=1)
    members = [admin_pb2.StatusReply.FromString(each) for each in survey.members.values() if each]
    location = settings.archive or next((each.archive.location for each in members if each.archive.location), "")
    topology = Topology(update.cluster_id).with_update(update_from_wire(update))
    return ArchiveTarget(replace(settings, archive=location), copy_of(topology, time.time()))


async def verify_archives(
    targets: Iterable[ArchiveTarget], *, read_data: bool, on_progress: ProgressCallback = ignore_progress
) -> Report:
    """Check that every object exists and has its size, and with `read_data` its checksum. Raises CommandError."""
    total = Report()
    for settings, cluster in targets:
        with open_archive(settings) as store:
            unlock = unlock_with(settings, SystemClock(), SystemRandom())
            check = ArchiveCheck(store, read_data=read_data, on_progress=on_progress, unlock=unlock)
            report = await check.verify(cluster)
        if cluster is None and not report.findings:
            raise CommandError(f"There is no archive of Trizone at {settings.archive}.", code=1)
        total.findings += report.findings
        total.damage |= report.damage
        total.warnings += report.warnings
        total.key_problems += report.key_problems
        total.lacking |= report.lacking
    return total


class ArchiveCheck:
    """One check of one archive. It raises the store's errors, and sends `on_progress` a status for each object."""

    def __init__(
        self,
        store: ObjectStore,
        *,
        read_data: bool,
        on_progress: ProgressCallback = ignore_progress,
        unlock: Unlock = without_keys,
    ) -> None:
        self._unlock = unlock
        self._store = store
        self._read_data = read_data
        self._on_progress = on_progress
        self._checks: dict[tuple[str, int], TableCheck] = {}
        self._lacks = LackFinder(store)
        self._report = Report()
        self._total = 0  # the expected number of findings
        self._bytes = 0

    async def verify(self, cluster: CatalogCopy | None = None) -> Report:
        """Check the backups and windows of a running cluster's catalog, or else those of every cluster."""
        store = self._store
        named = await cluster_backups(store)
        if cluster is None:
            states = await latest_states(store, search=True)
            catalogs = [(each.copy or await self._stand_in(each.root)) for each in states]
            backups = [await backups_of(store, each) for each in catalogs]
        else:
            states = [await latest_state(store, cluster.root)] if cluster.root else []
            catalogs = [cluster]
            backups = [cluster.backups]
            named = [each for each in named if each.root in ("", cluster.root)]
        windows = [[table for table in each.tables if table.recovery_days] for each in catalogs]
        lost = await lost_cluster_backups(store, (each.root for each in states))
        self._total = sum(map(len, (*backups, *windows, states, named, lost)))
        for catalog, its_backups, tables in zip(catalogs, backups, windows, strict=True):
            for key, backup in sorted(its_backups.items()):
                self._add(await self._backup(catalog.root, key, backup))
            for table in sorted(tables, key=lambda each: each.name):
                periods = await self._window(catalog.root, table)
                self._total += len(periods) - 1
                for finding in periods:
                    self._add(finding)
                if cluster is None and (warning := await newer_objects_warning(store, catalog.root, table)):
                    self._report.warnings.append(warning)
        backup_names = {each.name for found in backups for each in found.values()}
        for entry in named:
            self._add(await self._cluster_backup(entry, backup_names))
        for entry in lost:
            self._report.damage[entry.key] = MISSING
            self._add(Finding(entry.root, "cluster backup", "", entry.name, entry.full_name, None, "no"))
        for check in self._checks.values():
            # A running cluster needs no manifest in a former one's folder, and could not write it again.
            await check.check_manifests(may_lack_one=cluster is not None and check.folder.root != cluster.root)
        for entry in states:
            self._add(await self._latest_state(entry, is_running=cluster is not None))
        for check in self._checks.values():
            self._report.damage |= check.damage
            await self._try_keys(check.folder.data, check.keys)
        return self._report

    async def _try_keys(self, place: str, needed: Iterable[TableKeys]) -> None:
        """Try encryption keys. Having no key service is only a warning, since objects can be checked."""
        for keys in needed:
            try:
                await self._unlock(keys)
            except NoKeyServiceError as error:
                text = f"a key was not tried. {error}"
                if text not in self._report.warnings:
                    self._report.warnings.append(text)
            except ArchiveKeyError as error:
                self._report.key_problems.append(f"{place}: {error}")

    def _add(self, finding: Finding | None) -> None:
        """Add a finding to the report. None means that there was nothing to check."""
        if finding is None:
            self._total -= 1
        else:
            self._report.findings.append(finding)
        self._advance(0)

    def _advance(self, size: int) -> None:
        """Count `size` more bytes as checked, and report the progress."""
        self._bytes += size
        done = len(self._report.findings)
        total = self._total
        text = f"checked {done} of {total}, {self._bytes / 1e6:,.1f} MB"
        self._on_progress(ProgressEvent("status", text, done / total if total else 1.0))

    def _check(self, root: str, table: int) -> TableCheck:
        """Return the checker of a table's folder. Its backups and its window share it, and so share its results."""
        if (root, table) not in self._checks:
            folder = TableFolder(self._store, root, table)
            self._checks[root, table] = TableCheck(folder, read_data=self._read_data, advance=self._advance)
        return self._checks[root, table]

    async def _stand_in(self, root: str) -> CatalogCopy:
        """Return a catalog in place of a lost latest state, with the backups that their own manifests describe."""
        prefix = f"{root_prefix(root)}backups/"
        backups = {}
        tables = {each.key.removeprefix(prefix).partition("/")[0] async for each in self._store.list(prefix)}
        for table in tables:
            if not (table.isascii() and table.isdecimal()):
                continue
            folder = TableFolder(self._store, root, int(table))
            for name in await folder.backup_names():
                try:
                    found = await folder.backup(name)
                except ArchiveDamagedError:
                    self._report.damage[folder.backups + name] = DAMAGED
                else:
                    backups[found.id] = found.backup
        return CatalogCopy(root, 0, (), (), backups)

    async def is_restorable(self, source: ArchivedPeriod | None) -> bool:
        """Return whether the objects of a table's finished backup pass the check."""
        assert source is not None
        check = self._check(source.root, source.table)
        try:
            return await check.is_restorable(source)
        except NotArchivedError:
            if not (await check.folder.find_manifest()).name:
                check.damage[check.folder.manifests] = MISSING
            return False

    async def _backup(self, root: str, key: str, backup: Backup) -> Finding:
        restorable = _all([await self.is_restorable(backup.source)])
        period = Period(backup.source.calendar_time, backup.source.calendar_time) if backup.source else None
        return Finding(root, "backup", backup.table.name, backup.name, key, period, restorable)

    async def _window(self, root: str, table: Table) -> list[Finding]:
        """Check each unbroken period of a table's recovery window. There is none if that has not begun."""
        check = self._check(root, table.id)
        before = await check.folder.find_manifest()
        window = RecoveryWindow.of(root, table.id, before.manifest, table.recovery_days)
        if window is not None:
            return [await self._period(check, table, each) for each in window.timeline.unbroken(window.source.period)]
        return [] if before.name and not before.damaged else [await self._period(check, table, None)]

    async def _period(self, check: TableCheck, table: Table, period: Period | None) -> Finding:
        """Check one period of a window. With None, damage hides the window, and all archived times are checked."""
        found, intact = await check.periods(period or Period(0, FOREVER))
        if not (found.name or found.damaged):
            check.damage[check.folder.manifests] = MISSING
        restorable: Restorable = "no"
        if intact == [period]:
            restorable = "yes"
        elif intact:
            restorable = "partly"
        shown = found.manifest.times.shown  # converts a period from the archive's own clock to calendar time
        parts = tuple(map(shown, intact))
        return Finding(check.folder.root, "window", table.name, "", "", period and shown(period), restorable, parts)

    async def _cluster_backup(self, entry: CatalogFile, backup_names: set[str]) -> Finding | None:
        """Check a cluster backup. Return None for a stray file: no document, and not named like a table's backup."""
        data = await self._document(entry.key)
        copy = entry.copy
        if copy is None and data[:1] != bytes([VERSION]) and entry.name not in backup_names:
            del self._report.damage[entry.key]
            return None
        if copy is None:
            return Finding(entry.root, "cluster backup", "", entry.name, entry.full_name, None, "no")
        parts = [await self.is_restorable(copy.backups[key].source) for key in copy.saved.values()]
        if lacking := await self._lacks.tables(entry):
            self._report.lacking[entry.full_name] = lacking
            parts.append(False)
        if copy.lacks_stacks:
            self._report.warnings.append(f"the backup {entry.name} lacks the stacks")
            parts.append(False)
        await self._check_stacks(entry.key, copy)
        return Finding(entry.root, "cluster backup", "", entry.name, entry.full_name, _moment(copy), _all(parts))

    async def _latest_state(self, entry: CatalogFile, *, is_running: bool) -> Finding | None:
        """Check a latest state, which is stored twice. An early release stored it once, and without a `region`."""
        has_marker = await has_folder(self._store, entry.root)
        copy = entry.copy
        if is_running and copy is None and not has_marker and not self._checks:
            return None  # the cluster has not written the archive yet
        expected_copies = 2 if copy is None or copy.region else 1
        for key in latest_keys(entry.root)[:expected_copies]:
            await self._document(key)
        if not has_marker:
            self._report.damage[f"{root_prefix(entry.root)}marker"] = MISSING
        restorable: Restorable = "no"
        if copy is not None:
            has_stacks = await self._check_stacks(stacks_prefix(entry.root), copy)
            restorable = "yes" if has_stacks and not await self._loses_data(copy) else "partly"
        return Finding(
            entry.root, "latest state", "", entry.name, entry.name, _moment(copy) if copy else None, restorable
        )

    async def _check_stacks(self, place: str, copy: CatalogCopy) -> bool:
        """Try the keys of the copy's stacks, and return whether all stacks can be read.

        A running cluster removes the object of a deleted stack at once, so one that it no longer lists is no damage.
        """
        found = list(copy.stack_copies.values())
        lost: set[str] = set()
        for name in copy.stacks:
            if name in copy.stack_copies:
                continue
            key = stack_key(copy.root, name)
            await self._document(key, StackCopy)
            try:
                found.append(await read_stack(self._store, copy.root, name))
            except ArchiveDamagedError:
                self._report.damage.setdefault(key, DAMAGED)
                lost.add(name)
        present = (await latest_state(self._store, copy.root)).copy if lost else None
        if present is not None:
            for name in lost.difference(present.stacks):
                del self._report.damage[stack_key(copy.root, name)]
            lost.intersection_update(present.stacks)
        await self._try_keys(place, {repr(each.keys): each.keys for each in found if each.keys}.values())
        return not lost

    async def _loses_data(self, copy: CatalogCopy) -> bool:
        """Return whether damage makes a cluster restore leave out a table, or take an earlier time."""
        damaged = {table for (_, table), check in self._checks.items() if check.damage}
        backups = await backups_of(self._store, copy) if damaged else {}
        for table in (each for each in copy.tables if each.id in damaged):
            past = TablePast(self._store, copy.root, table, backups, None)
            choice = await past.choose_with(self._check(copy.root, table.id))
            if choice.problem not in ("", NOTHING):  # any other problem describes damage
                return True
        return False

    async def _document(self, key: str, kind: type[CatalogCopy | StackCopy] = CatalogCopy) -> bytes:
        """Read a document, record any damage, and return its bytes, which are empty if it is missing."""
        damage = self._report.damage
        data = b""
        # Before each step, record the verdict that holds if the step fails.
        damage[key] = MISSING
        with contextlib.suppress(NoSuchKeyError, ArchiveDamagedError):
            data = await self._store.get(key)
            damage[key] = DAMAGED
            decode_document(key, data, kind)
            damage[key] = HALF_DAMAGED
            if is_whole_document(data):
                del damage[key]
        return data


def _moment(copy: CatalogCopy) -> Period:
    return Period(int(copy.time * 1000), int(copy.time * 1000))


def _all(parts: Iterable[bool]) -> Restorable:
    """Return how much of something is restorable, given whether each of its parts is."""
    found = set(parts)
    if all(found):
        return "yes"
    return "partly" if any(found) else "no"
