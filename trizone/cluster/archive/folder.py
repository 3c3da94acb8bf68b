"""Reads the objects of one table in the archive. Objects never change, and the last intact manifest counts.

A table is stored as *runs*, objects of sorted rows. Its *manifest* names its snapshots, each a list of runs of items,
and its runs of changes: the newest in `runs`, the others through the lists in `older`. A snapshot was read from the
live table between the times `first` and `last`, so it always needs the changes of that period. A backup has a manifest
of its own. Times are milliseconds.

A *history* is one cluster's folder in the archive, and `root` is its name. A cluster that was copied or rolled back
*forks*: it goes on in a new history, whose *parent* is the old one.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from trizone.cluster.archive import names
from trizone.cluster.archive.encoding import INDEX, ArchiveDamagedError, Block, decode_document, unpack
from trizone.cluster.archive.keys import Unlock, without_keys
from trizone.cluster.archive.manifest import Contents, Run, RunList, TableManifest, TableSnapshot
from trizone.cluster.archive.names import Retired, root_prefix
from trizone.cluster.archive.periods import Period
from trizone.cluster.archive.records import ArchivedPeriod, BackupManifest, Fork
from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore, ObjectStoreError, StoreUnavailableError
from trizone.cluster.runtime.tasks import start, unwrap
from trizone.dynamo.checksum import crc32
from trizone.dynamo.table import TableKeys

LISTINGS_MAX: Final = 5
READS_AT_ONCE: Final = 8
"""A read of an object store takes tens of milliseconds, however small it is."""
FORK: Final = "fork"


class NotArchivedError(ObjectStoreError):
    """The manifest does not cover the time."""

    code = "NotArchived"

    def __init__(self) -> None:
        super().__init__("The archive does not hold the table at that time; is it mounted and shared by all servers?")


class FoundManifest(NamedTuple):
    """The newest intact manifest, and the keys of the newer, damaged ones. If none is intact, `name` is empty."""

    name: str
    manifest: TableManifest
    damaged: tuple[str, ...] = ()


async def in_order[T](reads: Sequence[Callable[[], Awaitable[T]]], at_once: int = READS_AT_ONCE) -> AsyncIterator[T]:
    """Run so many reads at a time, and yield their results in order, up to the first error."""
    for first in range(0, len(reads), at_once):
        for result in await asyncio.gather(*map(start, reads[first : first + at_once])):
            yield unwrap(result)


async def names_in(store: ObjectStore, prefix: str, form: re.Pattern[str]) -> list[str]:
    """The sorted names in a folder, without those of stray files. Raises ObjectStoreError."""
    return sorted([name async for each in store.list(prefix) if form.fullmatch(name := each.key[len(prefix) :])])


async def parents_of(store: ObjectStore, root: str) -> tuple[str, ...]:
    """The histories that this one has forked from, nearest first. Raises ObjectStoreError."""
    fork = await fork_of(store, root)
    return fork.parents if fork else ()


async def fork_of(store: ObjectStore, root: str) -> Fork | None:
    """Return where this history comes from, if its folder has an intact record of that. Raises ObjectStoreError."""
    key = root_prefix(root) + FORK
    try:
        return decode_document(key, await store.get(key), Fork)
    except NoSuchKeyError, ArchiveDamagedError:
        return None


def decode_manifest(key: str, name: str, data: bytes) -> TableManifest:
    """Decode a manifest. Raises ArchiveDamagedError, also if it was written under another name."""
    manifest = decode_document(key, data, TableManifest)
    # A name without a step is from release 0.2.0, whose manifests do not record their names.
    if manifest.name != ("" if names.step_of(name) is None else name):
        raise ArchiveDamagedError(key)
    return replace(manifest, name="", previous="")


class TableFolder:
    """The table with the id `table` in the history `root`. Every method raises ObjectStoreError.

    A fork reads the objects that it has not copied yet from its parents. `unlock` turns the table's wrapped encryption
    keys into a cipher, which only reading rows needs.
    """

    def __init__(self, store: ObjectStore, root: str, table: int, unlock: Unlock = without_keys) -> None:
        self.store = store
        self._unlock = unlock
        self.root = root
        self.table = table
        self.manifests, self.data, self.backups, self.retired = (
            f"{root_prefix(root)}{kind}/{table}/" for kind in ("manifests", "data", "backups", "retired")
        )
        self._parents: tuple[str, ...] = ()

    def moment(self, manifest: TableManifest, time: int) -> ArchivedPeriod:
        """Return a reference to the table's state at one of the manifest's times."""
        return ArchivedPeriod.at(self.root, self.table, time, manifest.times.offset_at(time))

    async def manifest(self) -> TableManifest:
        """The newest intact manifest, or an empty one if there never was any."""
        found = await self.find_manifest()
        if found.damaged and not found.name:
            raise ArchiveDamagedError(found.damaged[0])
        return found.manifest

    async def find_manifest(self) -> FoundManifest:
        """Find the newest intact manifest. A listing can miss one that is being replaced, so this tries repeatedly."""
        listed: list[str] = []
        for _ in range(LISTINGS_MAX):
            try:
                if listed := await names_in(self.store, self.manifests, names.OBJECT):
                    return await self.first_intact(reversed(listed))
            except NoSuchKeyError:
                continue
        if listed:
            raise StoreUnavailableError("The table's manifest is replaced faster than it can be read")
        return FoundManifest("", TableManifest())

    async def lacks_manifest(self) -> bool:
        """Return whether one of the two newest manifests is lost, or all are although the folder has backups.

        A manifest is deleted only after its second successor is written. So if the predecessor of the newest is absent,
        either it is lost, or a newer one. A listing of a live archive may show that too, but not twice for one name.
        """
        suspected = None
        for _ in range(LISTINGS_MAX):
            found = await self.find_manifest()
            if found.damaged:
                return False
            if found.name:
                previous = await self.predecessor(found.name)
                if not previous or previous in await names_in(self.store, self.manifests, names.OBJECT):
                    return False
            elif not await names_in(self.store, self.backups, names.BACKUP):
                return False
            if found.name == suspected:
                return True
            suspected = found.name
        return False

    async def predecessor(self, name: str) -> str | None:
        """Return the name of the manifest before this one: "" if it names none, and None if it cannot be read now."""
        key = self.manifests + name
        try:
            return decode_document(key, await self.store.get(key), TableManifest).previous
        except NoSuchKeyError, ArchiveDamagedError:
            return None

    async def first_intact(self, manifests: Iterable[str]) -> FoundManifest:
        """Read manifests by name, until one is intact."""
        damaged: list[str] = []
        for name in manifests:
            try:
                key = self.manifests + name
                return FoundManifest(name, decode_manifest(key, name, await self.store.get(key)), tuple(damaged))
            except ArchiveDamagedError as error:
                damaged.append(error.name)
        return FoundManifest("", TableManifest(), tuple(damaged))

    async def retirements(self) -> list[Retired]:
        """The former manifests and deleted backups, oldest first."""
        return [Retired.parse(name) for name in await names_in(self.store, self.retired, names.RETIRED)]

    async def backup_names(self) -> list[str]:
        """The manifests of the backups that are not deleted, oldest first."""
        stored = await names_in(self.store, self.backups, names.BACKUP)
        deleted = {each.name for each in await self.retirements()} if stored else set()
        return [name for name in stored if name not in deleted]

    async def backup(self, name: str) -> BackupManifest:
        """A backup's manifest."""
        found = decode_document(name, await self.read(self.backups + name), BackupManifest)
        if names.backup_name(found.id, found.contents.time) != name:
            raise ArchiveDamagedError(name)
        return found

    async def contents(self, source: ArchivedPeriod, damaged: set[str] | None = None) -> Contents:
        """Return the runs that restore the backup that `source` names, or else the table at the end of its period.

        If an earlier snapshot avoids the `damaged` objects, it takes that. Damaged lists that it meets are added to
        that set. If no snapshot avoids the damage, it returns the regular runs, so that reading them reports it.
        """
        if source.backup:
            return (await self.backup(source.backup)).contents
        time, found = source.period.last, await self.find_manifest()
        if (snapshot := found.manifest.snapshot_for(time)) is not None:
            damaged = set() if damaged is None else damaged
            for each in (snapshot, *found.manifest.fallbacks_for(time)):
                try:
                    contents = await self.contents_from(found.manifest, each, time)
                except ArchiveDamagedError as error:
                    damaged.add(error.name)
                    continue
                if damaged.isdisjoint(run.name for run in contents.runs):
                    return contents
            return await self.contents_from(found.manifest, snapshot, time)
        # A backup's record from release 0.2.0 does not name its manifest, so look for one with this time.
        for name in await names_in(self.store, self.backups, names.BACKUP):
            if name.startswith(f"{time:014d}-"):
                return (await self.backup(name)).contents
        raise ArchiveDamagedError(found.damaged[0]) if found.damaged else NotArchivedError

    async def contents_from(self, manifest: TableManifest, snapshot: TableSnapshot, time: int) -> Contents:
        """Return the runs that restore `time` from this snapshot. That may be later, if all changes between exist."""
        period = Period(min(snapshot.first, time) + 1, max(time, snapshot.last))
        items, changes = tuple(await self.runs(snapshot)), tuple(await self.change_runs(manifest, period))
        keys = manifest.keys if any(run.is_sealed for run in items + changes) else None
        return Contents(time, period, items, changes, keys=keys)

    async def cipher(self, keys: TableKeys | None) -> TableCipher | None:
        """Return the cipher for these encryption keys, or None for unencrypted data. Raises ArchiveKeyError."""
        return None if keys is None else await self._unlock(keys)

    async def get(self, name: str, start: int = 0, end: int | None = None) -> bytes:
        """A range of a run or a list."""
        return await self.read(self.data + name, start, end)

    async def read(self, key: str, start: int = 0, end: int | None = None) -> bytes:
        """Read a byte range of an object, here or in a parent. Raises ArchiveDamagedError if it is missing."""
        try:
            return await self.store.get(key, start, end)
        except NoSuchKeyError:
            self._parents = self._parents or await parents_of(self.store, self.root)
        for root in (*self._parents, self.root) if self._parents else ():  # it may have been copied meanwhile
            try:
                return await self.store.get(root_prefix(root) + key.removeprefix(root_prefix(self.root)), start, end)
            except NoSuchKeyError:
                continue
        raise ArchiveDamagedError(key.rpartition("/")[2])

    async def runs(self, listed: RunList) -> list[Run]:
        """The runs of a list or a snapshot."""
        runs = decode_document(listed.name, await self.get(listed.name), list[Run])
        if (sum(run.size for run in runs), sum(run.raw_size for run in runs)) != (listed.size, listed.raw_size):
            raise ArchiveDamagedError(listed.name)
        return runs

    async def change_runs(self, manifest: TableManifest, period: Period) -> list[Run]:
        """The runs with changes of this period, oldest first."""
        lists = [each for each in manifest.older if period.overlaps(each.first, each.last)]
        older = [run for each in lists for run in await self.runs(each)]
        return [run for run in (*older, *manifest.runs) if period.overlaps(run.first, run.last)]

    async def index(self, run: Run, cipher: TableCipher | None = None) -> list[Block]:
        """The run's blocks."""
        return unpack(run, None, await self.packed_index(run), INDEX, cipher)

    async def packed_index(self, run: Run) -> bytes:
        """Return the stored bytes of the run's index, verified by their checksum.

        S3 refuses a range beyond a shortened object. That damage must not pass for an outage, so after an error the
        whole object is read.
        """
        try:
            packed = await self.get(run.name, run.index_at, run.size)
        except StoreUnavailableError:
            packed = (await self.get(run.name))[run.index_at : run.size]
        if crc32(packed) != run.index_crc:
            raise ArchiveDamagedError(run.name)
        return packed

    async def rows[T](
        self, run: Run, blocks: list[Block], decoder: msgspec.msgpack.Decoder[T], cipher: TableCipher | None
    ) -> AsyncIterator[T]:
        """The rows of each of these consecutive blocks. Other tasks run between two blocks."""
        async for rows in await self.fetch_rows(run, blocks, decoder, cipher):
            yield rows

    async def fetch_rows[T](
        self, run: Run, blocks: list[Block], decoder: msgspec.msgpack.Decoder[T], cipher: TableCipher | None
    ) -> AsyncIterator[T]:
        """Read the blocks now, and return an iterator that decodes them as `rows` does."""
        start = blocks[0].start if blocks else 0
        data = await self.get(run.name, start, blocks[-1].end) if blocks else b""

        async def decoded() -> AsyncIterator[T]:
            for block in blocks:
                yield unpack(run, block, data[block.start - start : block.end - start], decoder, cipher)
                await asyncio.sleep(0)

        return decoded()
