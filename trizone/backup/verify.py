"""Checks what an archive can restore: one cluster's part of it, or all of it. Everything raises the store's errors."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Literal, TypeAlias

from trizone.backup.copies import CatalogFile, cluster_backups, latest_state, latest_states
from trizone.backup.sources import NOTHING, TablePast, backups_of, newer_objects
from trizone.cluster.archive.catalog_copy import CatalogCopy, has_folder, latest_keys
from trizone.cluster.archive.check import DAMAGED, HALF_DAMAGED, MISSING, TableCheck
from trizone.cluster.archive.encoding import (
    VERSION,
    ArchiveDamagedError,
    ArchiveKeyError,
    decode_document,
    is_whole_document,
)
from trizone.cluster.archive.folder import NotArchivedError, TableFolder
from trizone.cluster.archive.keys import NoKeyServiceError, Unlock, without_keys
from trizone.cluster.archive.manifest import FOREVER, Period
from trizone.cluster.archive.names import root_prefix
from trizone.cluster.archive.records import ArchivedPeriod, Backup
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore
from trizone.dynamo.table import Table

Restorable: TypeAlias = Literal["yes", "partly", "no"]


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
    """`damage` says what is wrong with each key. `warnings` are signs of damage that a healthy archive can have too.

    `key_problems` say why keys that restores need cannot be used.
    """

    findings: list[Finding] = field(default_factory=list)
    damage: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    key_problems: list[str] = field(default_factory=list)

    @property
    def is_clean(self) -> bool:
        """Whether nothing is wrong with the objects."""
        return not self.damage and all(each.restorable == "yes" for each in self.findings)


class ArchiveCheck:
    """`progress` hears of the entries done, their total, and the bytes of the runs checked."""

    def __init__(
        self,
        store: ObjectStore,
        *,
        read_data: bool,
        progress: Callable[[int, int, int], None] = lambda *_: None,
        unlock: Unlock = without_keys,
    ) -> None:
        self._unlock = unlock
        self._store = store
        self._read_data = read_data
        self._progress = progress
        self._checks: dict[tuple[str, int], TableCheck] = {}
        self._report = Report()
        self._total = self._bytes = 0

    async def verify(self, cluster: CatalogCopy | None = None) -> Report:
        """Check the backups and windows of a running cluster's catalog, or else those of every history."""
        store, named = self._store, await cluster_backups(self._store)
        if cluster is None:
            states = await latest_states(store, search=True)
            catalogs = [(each.copy or await self._stand_in(each.root)) for each in states]
            backups = [await backups_of(store, each) for each in catalogs]
        else:
            states = [await latest_state(store, cluster.root)] if cluster.root else []
            catalogs, backups = [cluster], [cluster.backups]
            named = [each for each in named if each.root in ("", cluster.root)]
        windows = [[table for table in each.tables if table.recovery_days] for each in catalogs]
        self._total = sum(map(len, (*backups, *windows, states, named)))
        for catalog, its_backups, tables in zip(catalogs, backups, windows, strict=True):
            for key, backup in sorted(its_backups.items()):
                self._add(await self._backup(catalog.root, key, backup))
            for table in sorted(tables, key=lambda each: each.name):
                self._add(await self._window(catalog.root, table))
                if cluster is None and (warning := await newer_objects(store, catalog.root, table)):
                    self._report.warnings.append(warning)
        for entry in named:
            self._add(await self._cluster_backup(entry, {each.name for found in backups for each in found.values()}))
        for entry in states:
            self._add(await self._latest_state(entry, is_running=cluster is not None))
        for check in self._checks.values():
            await check.check_manifests()
            self._report.damage |= check.damage
            await self._try_keys(check)
        return self._report

    async def _try_keys(self, check: TableCheck) -> None:
        """The objects can be checked by someone who has no key service."""
        for keys in check.keys:
            try:
                await self._unlock(keys)
            except NoKeyServiceError as error:
                if (text := f"a key was not tried. {error}") not in self._report.warnings:
                    self._report.warnings.append(text)
            except ArchiveKeyError as error:
                self._report.key_problems.append(f"{check.folder.data}: {error}")

    def _add(self, finding: Finding | None) -> None:
        if finding is None:
            self._total -= 1
        else:
            self._report.findings.append(finding)
        self._advance(0)

    def _advance(self, size: int) -> None:
        self._bytes += size
        self._progress(len(self._report.findings), self._total, self._bytes)

    def _check(self, root: str, table: int) -> TableCheck:
        if (root, table) not in self._checks:
            folder = TableFolder(self._store, root, table)
            self._checks[root, table] = TableCheck(folder, read_data=self._read_data, advance=self._advance)
        return self._checks[root, table]

    async def _stand_in(self, root: str) -> CatalogCopy:
        """Without the latest state, each backup's manifest still describes it."""
        prefix, backups = f"{root_prefix(root)}backups/", {}
        tables = {each.key.removeprefix(prefix).partition("/")[0] async for each in self._store.list(prefix)}
        for folder in (
            TableFolder(self._store, root, int(each)) for each in tables if each.isascii() and each.isdecimal()
        ):
            for name in await folder.backup_names():
                try:
                    found = await folder.backup(name)
                except ArchiveDamagedError:
                    self._report.damage[folder.backups + name] = DAMAGED
                else:
                    backups[found.id] = found.backup
        return CatalogCopy(root, 0, (), (), backups)

    async def _is_restorable(self, source: ArchivedPeriod | None) -> bool:
        assert source is not None
        check = self._check(source.root, source.table)
        try:
            return await check.is_restorable(source)
        except NotArchivedError:
            if not (await check.folder.find_manifest()).name:
                check.damage[check.folder.manifests] = MISSING
            return False

    async def _backup(self, root: str, key: str, backup: Backup) -> Finding:
        restorable = _all([await self._is_restorable(backup.source)])
        period = backup.source.period if backup.source else None
        return Finding(root, "backup", backup.table.name, backup.name, key, period, restorable)

    async def _window(self, root: str, table: Table) -> Finding | None:
        """A window that has not begun is left out."""
        check = self._check(root, table.id)
        before = await check.folder.find_manifest()
        window = before.manifest.window(table.recovery_days)
        if window is None and before.name and not before.damaged:
            return None
        found, intact = await check.periods(window or Period(0, FOREVER))
        if not (found.name or found.damaged):
            check.damage[check.folder.manifests] = MISSING
        restorable: Restorable = "yes" if intact == [window] else "partly" if intact else "no"
        return Finding(root, "window", table.name, "", "", window, restorable, tuple(intact))

    async def _cluster_backup(self, entry: CatalogFile, backup_names: set[str]) -> Finding | None:
        """A file that is no document, and shares its name with no backup, is a stray one."""
        data = await self._document(entry.key)
        if (copy := entry.copy) is None and data[:1] != bytes([VERSION]) and entry.name not in backup_names:
            del self._report.damage[entry.key]
            return None
        if copy is None:
            return Finding(entry.root, "cluster backup", "", entry.name, entry.full_name, None, "no")
        tables = _all([await self._is_restorable(copy.backups[key].source) for key in copy.table_backups.values()])
        return Finding(entry.root, "cluster backup", "", entry.name, entry.full_name, _moment(copy), tables)

    async def _latest_state(self, entry: CatalogFile, *, is_running: bool) -> Finding | None:
        """Release 288832b wrote no region, and no second copy."""
        has_marker, copy = await has_folder(self._store, entry.root), entry.copy
        if is_running and copy is None and not has_marker and not self._checks:
            return None  # the cluster has not written the archive yet
        for key in latest_keys(entry.root)[: 2 if copy is None or copy.region else 1]:
            await self._document(key)
        if not has_marker:
            self._report.damage[f"{root_prefix(entry.root)}marker"] = MISSING
        restorable: Restorable = "no" if copy is None else "partly" if await self._loses_data(copy) else "yes"
        return Finding(
            entry.root, "latest state", "", entry.name, entry.name, _moment(copy) if copy else None, restorable
        )

    async def _loses_data(self, copy: CatalogCopy) -> bool:
        """Whether damage makes a cluster restore leave out a table, or take an earlier time."""
        damaged = {table for (_, table), check in self._checks.items() if check.damage}
        backups = await backups_of(self._store, copy) if damaged else {}
        for table in (each for each in copy.tables if each.id in damaged):
            past = TablePast(self._store, copy.root, table, backups, None)
            if (await past.choose_with(self._check(copy.root, table.id))).problem not in ("", NOTHING):
                return True
        return False

    async def _document(self, key: str) -> bytes:
        damage, data = self._report.damage, b""
        damage[key] = MISSING
        with contextlib.suppress(NoSuchKeyError, ArchiveDamagedError):
            data, damage[key] = await self._store.get(key), DAMAGED
            decode_document(key, data, CatalogCopy)
            damage[key] = HALF_DAMAGED
            if is_whole_document(data):
                del damage[key]
        return data


def _moment(copy: CatalogCopy) -> Period:
    return Period(int(copy.time * 1000), int(copy.time * 1000))


def _all(parts: Iterable[bool]) -> Restorable:
    found = set(parts)
    return "yes" if False not in found else "partly" if True in found else "no"
