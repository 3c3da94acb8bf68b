"""Finds out what one table's objects can restore. It only reads, so it also works on a live archive.

The backup commands use it to verify an archive and to choose what to restore from. A table is stored as *runs*, objects
of sorted rows. Its *manifest* names its `snapshots`, each a list of runs of items, and its runs of changes: the newest
in `runs`, the others through the lists in `older`. A snapshot was read between the times `first` and `last`, and with
the changes it restores the times from `first` to `until`. Times are milliseconds, and periods include both ends.

Manifests and lists hold two copies of their content, of which one is enough.
"""

import contextlib
from collections.abc import Callable, Sequence
from typing import Final

from trizone.cluster.archive import names
from trizone.cluster.archive.encoding import ArchiveDamagedError, is_whole_document, verify_run
from trizone.cluster.archive.folder import FoundManifest, TableFolder, decode_manifest, names_in
from trizone.cluster.archive.manifest import Run, RunList, TableManifest, TableSnapshot
from trizone.cluster.archive.periods import Period
from trizone.cluster.archive.records import ArchivedPeriod
from trizone.cluster.objects.store import NoSuchKeyError
from trizone.dynamo.table import TableKeys

LOOKS_MAX: Final = 5
MISSING: Final = "missing"
DAMAGED: Final = "damaged"
HALF_DAMAGED: Final = "damaged, but one of its two copies is intact"
LACKS_MANIFEST: Final = "missing a manifest"


class TableCheck:
    """Checks the objects of one table, and collects in `damage` what is wrong, by object key.

    Every coroutine raises the store's errors, but never for damage.

    Without `read_data`, a run counts as intact if it exists and is long enough. `advance` hears of each run's bytes.
    It needs no encryption key, and collects in `keys` those that restores would need.
    """

    def __init__(
        self, folder: TableFolder, *, read_data: bool, advance: Callable[[int], None] = lambda _: None
    ) -> None:
        self.folder = folder
        self.damage: dict[str, str] = {}
        self.keys: list[TableKeys] = []
        self._read_data = read_data
        self._advance = advance
        self._sizes: dict[str, int] | None = None
        self._intact: set[str] = set()

    def of(self, folder: TableFolder) -> TableCheck:
        """The same kind of check for another folder."""
        return TableCheck(folder, read_data=self._read_data, advance=self._advance)

    async def is_restorable(self, source: ArchivedPeriod) -> bool:
        """Whether a restore of this backup would succeed. Raises NotArchivedError."""
        damaged: set[str] = set()
        while True:
            known = set(damaged)
            try:
                # This avoids `damaged` by an earlier snapshot if it can, and adds the damaged lists that it meets.
                contents = await self.folder.contents(source, damaged)
            except ArchiveDamagedError as error:
                await self._note(error.name)
                return False
            self._need(contents.keys)
            for name in damaged - known:
                await self._note(name)
            if source.backup:
                await self._check_copies(self.folder.backups + source.backup)
            # Without new damage the answer is final: all runs are intact, or no snapshot avoids the lost ones.
            if (lost := {run.name for run in await self.damaged(contents.runs)}) <= damaged:
                return not lost
            damaged |= lost

    async def periods(self, within: Period, *, last_only: bool = False) -> tuple[FoundManifest, list[Period]]:
        """Return the manifest and the periods that it can restore, in order. `last_only` stops at the newest.

        A run that was merged into another meanwhile looks missing, so the check repeats until its findings are stable.
        """
        known, previous_damage = dict(self.damage), None
        for _ in range(LOOKS_MAX):
            self.damage, periods = dict(known), list[Period]()
            found = await self.folder.find_manifest()
            self.damage |= dict.fromkeys(found.damaged, DAMAGED)
            self._need(found.manifest.keys)
            for snapshot in reversed(found.manifest.snapshots):
                if not (last_only and periods) and (period := await self._period(found.manifest, snapshot, within)):
                    periods = _joined(period, periods)
            if self.damage in (known, previous_damage):  # nothing new, or the same damage twice
                break
            previous_damage = self.damage
        return found, periods

    async def last_intact_before(self, time: int) -> ArchivedPeriod | None:
        """The last moment that the manifest can restore, if that is earlier than `time`."""
        found, periods = await self.periods(Period(0, time), last_only=True)
        last = periods[-1].last if periods else time
        return self.folder.moment(found.manifest, last) if last < time else None

    async def check_manifests(self, *, may_lack_one: bool = False) -> None:
        """Note the damage to the table's manifests, also if another one makes up for it."""
        folder = self.folder
        if not may_lack_one and await folder.lacks_manifest():
            self.damage.setdefault(folder.manifests, LACKS_MANIFEST)
        for name in await names_in(folder.store, folder.manifests, names.OBJECT):
            try:
                decode_manifest(key := folder.manifests + name, name, data := await folder.store.get(key))
            except ArchiveDamagedError:
                self.damage[key] = DAMAGED
            except NoSuchKeyError:
                continue  # it was replaced
            else:
                self.damage |= {} if is_whole_document(data) else {key: HALF_DAMAGED}

    def _need(self, keys: TableKeys | None) -> None:
        if keys is not None and keys not in self.keys:
            self.keys.append(keys)

    async def _period(self, manifest: TableManifest, snapshot: TableSnapshot, within: Period) -> Period | None:
        """Return the restorable part of the times from this snapshot to the next. An earlier one may stand in."""
        later = [each.first - 1 for each in manifest.snapshots if each.first > snapshot.first]
        first, last = max(snapshot.first, within.first), min(snapshot.until, manifest.latest, within.last, *later)
        if first > last or snapshot is not manifest.snapshot_for(first):
            return None
        for each in (snapshot, *manifest.fallbacks_for(first)):
            if period := await self._period_from(manifest, each, first, last):
                return period
        return None

    async def _period_from(
        self, manifest: TableManifest, snapshot: TableSnapshot, first: int, last: int
    ) -> Period | None:
        """Return the part of `first` to `last` that this snapshot can restore, or None.

        A time needs the snapshot, and all changes up to that time or `snapshot.last`, whichever is later. So the
        period ends just before the first lost changes.
        """
        needed = Period(snapshot.first + 1, max(last, snapshot.last))
        items = await self._listed(snapshot)
        runs, lost = list(manifest.runs), list[Run | RunList]()
        for listed in (each for each in manifest.older if needed.overlaps(each.first, each.last)):
            named = await self._listed(listed)
            runs, lost = [*(named or ()), *runs], lost if named is not None else [*lost, listed]
        lost += await self.damaged([run for run in runs if needed.overlaps(run.first, run.last)])
        if items is None or await self.damaged(items):
            return None
        whole_until = min((max(each.first - 1, snapshot.first) for each in lost), default=needed.last)
        last = min(last, whole_until)
        return Period(first, last) if first <= last and snapshot.last <= whole_until else None

    async def _listed(self, listed: RunList) -> list[Run] | None:
        """Return the runs of a list or snapshot. If the list is unreadable, note that and return None."""
        try:
            runs = await self.folder.runs(listed)
        except ArchiveDamagedError:
            await self._note(listed.name)
            return None
        await self._check_copies(self.folder.data + listed.name)
        return runs

    async def damaged(self, runs: Sequence[Run]) -> list[Run]:
        """Return the damaged ones among the runs, checking those that were not checked before."""
        if self._sizes is None:
            self._sizes = {each.key: each.size async for each in self.folder.store.list(self.folder.data)}
        for run in reversed(runs):  # the newest are the first to be merged
            key = self.folder.data + run.name
            if key not in self._intact and key not in self.damage:
                await self._check_run(run, self._sizes.get(key))
                self._advance(run.size)
        return [run for run in runs if self.folder.data + run.name in self.damage]

    async def _check_run(self, run: Run, listed_size: int | None) -> None:
        try:
            if self._read_data:
                verify_run(run, await self.folder.get(run.name))
            elif listed_size is None or listed_size < run.size:  # it may be newer than the listing, or in a parent
                await self.folder.packed_index(run)
        except ArchiveDamagedError:
            await self._note(run.name)
        else:
            self._intact.add(self.folder.data + run.name)

    async def _check_copies(self, key: str) -> None:
        with contextlib.suppress(ArchiveDamagedError):
            if not is_whole_document(await self.folder.read(key)):
                self.damage[key] = HALF_DAMAGED

    async def _note(self, name: str) -> None:
        """Record an unusable object, given by name or full key. If its bytes cannot even be read, it is missing."""
        folder = self.folder
        key = name if "/" in name else (folder.backups if names.BACKUP.fullmatch(name) else folder.data) + name
        try:
            await folder.read(key)
        except ArchiveDamagedError:
            self.damage[key] = MISSING
        else:
            self.damage[key] = DAMAGED


def _joined(period: Period, later: list[Period]) -> list[Period]:
    """Put the period before the `later` ones, merging it with the first if they touch."""
    if later and later[0].first <= period.last + 1:
        return [Period(period.first, later[0].last), *later[1:]]
    return [period, *later]
