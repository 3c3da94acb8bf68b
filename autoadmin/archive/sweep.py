"""Collects the garbage in one table's folder of the archive: deletes the objects that no manifest names any more.

A *manifest* names *runs*, which are objects of sorted rows, directly or through *lists* of runs. A manifest or backup
that is no longer needed is *retired*, and stays for a grace period. A *fork* is a rolled-back or copied cluster that
may still copy from this cluster's folder, its *history* (pins.py). Names of objects sort by the time of their writing.

Objects are named by the last two manifests, by each backup's manifest, and by retired manifests. A backup counts until
the grace period after its recorded deletion has passed, whether the catalog lists it or not. While a fork pins
the history, no grace period ends, and all objects from before the pin stay.

The last two manifests are the writer's `saved` and `spare`. Its `claim` is this leader's right to write the folder.
`needs` comes from the catalog: `listed` names the manifests of the finished backups, while `creating` and `unlisted`
are backups that have none here yet. upkeep.py calls `step` repeatedly.
"""

import contextlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from trizone.autoadmin.archive.backup_runs import BackupRuns
from trizone.autoadmin.archive.context import ArchiverContext
from trizone.autoadmin.archive.needs import Needs
from trizone.autoadmin.archive.writer import TableWriter
from trizone.cluster.archive import names
from trizone.cluster.archive.encoding import ArchiveDamagedError
from trizone.cluster.archive.folder import decode_manifest, names_in
from trizone.cluster.archive.manifest import Run, TableManifest
from trizone.cluster.archive.names import Retired
from trizone.cluster.archive.periods import Period
from trizone.cluster.objects.store import NoSuchKeyError

SWEEP_S = 60.0
SWEEP_S_PER_OBJECT: Final = 0.1
"""A sweep lists all of the table's objects, so large tables are swept less often."""
DELETES_PER_STEP: Final = 32


@dataclass
class _Named:
    """The objects that must stay. All names up to `floor` do, because a damaged document may name them."""

    needed: set[str] = field(default_factory=set)
    retired: set[str] = field(default_factory=set)
    """The objects of the spare manifest, and of the manifests and backups that are in their grace period."""
    floor: str = ""
    unknown: set[str | Period] = field(default_factory=set)
    """The unreadable documents that are still needed, the periods that the manifest lacks, and the forks with a pin."""
    backup_sizes: dict[str, int] = field(default_factory=dict)


class Sweeper:
    """One table's garbage collector. It deletes an object once nothing has named it for half of `SWEEP_S`.

    Every coroutine may raise the errors of `FolderClaim`.
    """

    def __init__(self, writer: TableWriter, context: ArchiverContext) -> None:
        self._writer = writer
        self._folder = writer.folder
        self._context = context
        self._backups = BackupRuns(writer.folder)
        self._clock = context.clock
        self._due_at: float | None = None
        self._oldest_retired: int | None = None
        self._objects = 0
        self._unnamed_since: dict[str, float] = {}
        self._garbage: list[str] = []
        self._may_have_lost_plain = False  # whether a sweep may have deleted the last unencrypted object
        self._floor = ""  # all names up to this stay while there is anything in `_unknown`
        self._unknown: set[str | Period] = set()
        self._pinned_by: frozenset[str] = frozenset()
        self.missing_backups: set[str] = set()
        """The manifests of the catalog's backups that the last sweep could not read."""
        self.backup_bytes = 0
        """The size of the runs that only backups need."""
        self.is_empty = False
        """Whether the last sweep has left nothing but the manifests."""

    @property
    def is_busy(self) -> bool:
        """Whether it is deleting, or reading the backups' manifests."""
        return bool(self._garbage or self._backups.unread)

    def soon(self) -> None:
        """Sweep in the next step."""
        self._due_at = 0.0
        self.is_empty = False

    def later(self, unnamed: Iterable[str] = ()) -> None:
        """Schedule a sweep, because there may be garbage. `unnamed` are objects that have just become garbage."""
        now = self._clock.boottime()
        self.is_empty = False
        self._unnamed_since |= dict.fromkeys(unnamed, now)
        if self._due_at is None:
            self._due_at = now + max(SWEEP_S, self._objects * SWEEP_S_PER_OBJECT)

    def forget(self) -> None:
        """Forget the garbage found so far, because a manifest may name it again, and schedule a new sweep."""
        self._garbage = []
        self._unnamed_since = {}
        self.later()

    async def step(self, needs: Needs, in_use: Iterable[Run]) -> None:
        """Look for garbage if that is due, and delete some. `in_use` are the runs of work in progress, which stay.

        No search begins while a job reads the table, because the job may hold an older manifest.
        """
        is_due = self._due_at is not None and self._due_at <= self._clock.boottime()
        has_expired = self._oldest_retired is not None and self._has_expired(self._oldest_retired)
        is_unpinned = not self._pinned_by <= self._writer.claim.pins.holders
        if not (is_due or has_expired or is_unpinned) or self._garbage or needs.is_read:
            self._backups.unread.clear()
        elif await self._backups.read_ahead(self._writer.saved.damaged):
            await self._find_garbage(needs, {run.name for run in in_use})
            self._may_have_lost_plain = True
        if self._garbage:
            await self._writer.claim.check(fresh=True)
        for _ in self._garbage[:DELETES_PER_STEP]:
            await self._folder.store.delete(self._folder.data + self._garbage[-1])
            self._garbage.pop()
        may_copy_more = needs.unlisted or needs.creating  # from a parent's folder
        if self._may_have_lost_plain and not (self._garbage or may_copy_more):
            await self._look_for_plain()

    async def _look_for_plain(self) -> None:
        """Record it when the last object from before the table's encryption is gone.

        Objects with names below the manifest's `plain_below` are unencrypted. While the manifest is `inherited`, more
        of them may yet be copied from a former folder.
        """
        saved = self._writer.saved
        if saved.plain_below and not saved.inherited:
            stored = await names_in(self._folder.store, self._folder.data, names.OBJECT)
            if not stored or stored[0] > saved.plain_below:
                await self._writer.save(replace(saved, plain_below=""))
        self._may_have_lost_plain = False

    def _has_expired(self, retired_at: int) -> bool:
        is_old = self._context.ages.has_expired(retired_at, self._context.grace_s)
        return is_old and not self._writer.claim.pins.holders

    async def _find_garbage(self, needs: Needs, in_use: set[str]) -> None:
        """Collect the names of all objects that must stay, and pass the other stored objects to `_age`.

        Only names below the saved manifest's can be garbage: a later leader may own the others.
        """
        writer = self._writer
        folder = self._folder
        named = _Named(needed=in_use)
        await writer.claim.check(fresh=True)
        await self._retire_other_manifests()
        await writer.claim.refresh_pins()
        retired = await self._expire(needs)
        await self._add_backups(named, needs, {each.name for each in retired})
        unreadable_lists = await self._add_manifest(named.needed, writer.saved)
        named.unknown.update(unreadable_lists, needs.missing_from(writer.saved))
        self.backup_bytes = await self._backup_bytes(named)
        await self._add_manifest(named.retired, writer.spare)
        await self._add_retired(named, retired)
        pinned_by = writer.claim.pins.holders
        named.unknown |= pinned_by

        if not named.unknown:
            self._floor = ""
        elif not named.unknown <= self._unknown:  # what is newly unknown may need any object so far
            self._floor = writer.saved_name
        self._unknown = named.unknown
        still_needed = named.needed.union(needs.listed, writer.saved.damaged) if named.unknown else named.needed
        await writer.forget_damage(still_needed)

        stored = await names_in(folder.store, folder.data, names.OBJECT)
        floor = max(self._floor, named.floor)
        kept = named.needed | named.retired
        self._age([name for name in stored if name not in kept and floor < name < writer.saved_name])
        self._oldest_retired = min((each.time for each in retired), default=None)
        self._objects = len(kept)
        self._pinned_by = pinned_by
        self.is_empty = not (kept or retired or floor or self._unnamed_since)

    def _age(self, unnamed: list[str]) -> None:
        """Queue the objects for deletion that have been unnamed for long enough, and schedule a sweep for the rest."""
        now = self._clock.boottime()
        since = {name: self._unnamed_since.get(name, now) for name in unnamed}
        self._garbage = [name for name in unnamed if now - since[name] >= SWEEP_S / 2]
        self._unnamed_since = {name: at for name, at in since.items() if now - at < SWEEP_S / 2}
        self._due_at = now + max(SWEEP_S, self._objects * SWEEP_S_PER_OBJECT) if self._unnamed_since else None

    async def _retire_other_manifests(self) -> None:
        """Delete the superseded manifests, but first retire the last one of each earlier leader's claim.

        That leader may belong to the original cluster, and this cluster may be a copy.
        """
        writer = self._writer
        folder = self._folder
        if not writer.claim.wrote(writer.spare_name) and writer.spare_name:
            await writer.save(writer.saved)  # displaces an earlier leader's spare, so that it can be retired below
        stored = await names_in(folder.store, folder.manifests, names.OBJECT)
        others = [name for name in stored if name < writer.saved_name and name != writer.spare_name]
        for claim in dict.fromkeys(names.claim_of(name) for name in others if not writer.claim.wrote(name)):
            with contextlib.suppress(NoSuchKeyError):
                found = await folder.first_intact(name for name in reversed(others) if names.claim_of(name) == claim)
                if found.manifest.lists or found.manifest.cursors:  # otherwise it restores nothing
                    await writer.retire(found.name, await folder.store.get(folder.manifests + found.name))
        for name in others:
            await folder.store.delete(folder.manifests + name)

    async def _expire(self, needs: Needs) -> list[Retired]:
        """Delete what was retired before the grace period, and return the rest.

        A retired backup that the catalog still lists is kept, and only the record of its retirement is deleted.
        """
        folder = self._folder
        kept = []
        for each in await folder.retirements():
            is_backup = names.BACKUP.fullmatch(each.name)
            if not self._has_expired(each.time) and each.name not in needs.listed:
                kept.append(each)
                continue
            if is_backup and each.name not in needs.listed:
                await folder.store.delete(folder.backups + each.name)
            await folder.store.delete(f"{folder.retired}{each}")
        return kept

    async def _add_backups(self, named: _Named, needs: Needs, deleted: set[str]) -> None:
        """Add each backup's manifest and runs to `named`, and update `missing_backups`."""
        backups = self._backups
        unreadable: set[str] = set()
        stored = await backups.stored(self._writer.saved.damaged)
        for name in sorted(needs.listed.union(stored)):
            objects = named.retired if name in deleted else named.needed
            objects.add(name)
            if (runs := await backups.of(name)) is None:
                unreadable.add(name)
                continue
            objects.update(runs)
            if name not in deleted:
                named.backup_sizes |= {run: backups.sizes[run] for run in runs}
        self.missing_backups = unreadable & needs.listed
        named.unknown |= unreadable - deleted

    async def _add_manifest(self, objects: set[str], manifest: TableManifest) -> list[str]:
        """Add the names of the manifest's runs and lists to `objects`, and return those of the unreadable lists."""
        unreadable = []
        objects.update(run.name for run in manifest.runs)
        for listed in [each for each in manifest.lists if each.name not in objects]:
            objects.add(listed.name)
            try:
                objects.update(run.name for run in await self._folder.runs(listed))
            except ArchiveDamagedError:
                unreadable.append(listed.name)
        return unreadable

    async def _backup_bytes(self, named: _Named) -> int:
        """Return the size of the backups' runs that the table's manifest does not name."""
        shared: set[str] = set()
        if named.backup_sizes:
            await self._add_manifest(shared, self._writer.saved)
        return sum(size for name, size in named.backup_sizes.items() if name not in shared)

    async def _add_retired(self, named: _Named, retired: list[Retired]) -> None:
        """Add the retired manifests' objects to `named`, and raise its floor to any unreadable manifest or list."""
        for each in retired:
            if not names.OBJECT.fullmatch(each.name):  # a backup
                continue
            try:
                key = f"{self._folder.retired}{each}"
                manifest = decode_manifest(key, each.name, await self._folder.read(key))
            except ArchiveDamagedError:
                named.floor = max(named.floor, each.name)
            else:
                unreadable_lists = await self._add_manifest(named.retired, manifest)
                named.floor = max([named.floor, *unreadable_lists])
