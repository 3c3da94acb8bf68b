"""Writes one table's runs and manifests to the archive, for the table's archiver (table_archiver.py).

A *run* is an immutable object of sorted rows. The table's *manifest* lists its runs, and has a *cursor* for each
partition, which says how far its changes are archived. All writes go through the leader's *claim* on the cluster's
folder (claim.py). After a rollback or a copy, the cluster *forks* to a new folder, and *inherits* objects from the
former ones, its *parents*.
"""

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from functools import partial
from operator import itemgetter

import msgspec
from msgspec.structs import replace

from trizone.autoadmin.archive.claim import FolderClaim
from trizone.autoadmin.archive.forks import inherited_manifest
from trizone.cluster.archive import manifest as manifests
from trizone.cluster.archive import names
from trizone.cluster.archive.encoding import (
    CHANGES,
    ArchiveDamagedError,
    ChangeRow,
    RunBuilder,
    encode_document,
    in_blocks,
    verify_run,
)
from trizone.cluster.archive.folder import TableFolder, in_order, names_in
from trizone.cluster.archive.keys import Unlock, without_keys
from trizone.cluster.archive.manifest import Run, RunList, TableManifest, runs_to_merge, with_first_keys
from trizone.cluster.archive.names import Retired
from trizone.cluster.objects.store import DiskStore, StoreFullError
from trizone.dynamo.table import TableKeys

LISTED_RUNS = 64
"""Old runs move from the manifest into lists of this length."""
LINKS_PER_STEP = 64
"""The most inherited runs that one call of `copy_some` links or copies."""

_log = logging.getLogger(__name__)


class NoRoomToCopyError(Exception):
    """An inherited object waits for space. The archive does not count as full: that would shorten grace periods."""


def _essence(manifest: TableManifest) -> object:
    """Return the manifest's contents for a comparison, without what changes while the table is idle."""
    marks = {partition: cursor.mark for partition, cursor in manifest.cursors.items()}
    states = manifest.recovery_since, manifest.inherited, manifest.miscounted, manifest.keys, manifest.timeline
    return manifest.runs, manifest.snapshots, manifest.older, manifest.earlier, marks, states, manifest.shows_checksums


class TableWriter:
    """The writer of one table's folder. Every coroutine may raise the errors of `FolderClaim`.

    `saved` is the last manifest known to be durable, and `spare` the one before it, which is kept too.
    """

    def __init__(
        self, claim: FolderClaim, table: int, now_ms: Callable[[], int], unlock: Unlock = without_keys
    ) -> None:
        self.claim = claim
        self.folder = TableFolder(claim.store, claim.root, table, unlock)
        self.saved = self.spare = TableManifest()
        self.saved_name = self.spare_name = ""
        self.is_open = False
        self.lacks_room = False
        """Whether the last inherited object had to wait for space."""
        self.uploading: dict[str, Run] = {}
        """The runs that `put_run` is writing, by name. A snapshot's tasks do that beside the sweep."""
        self._now_ms = now_ms

    async def open(self) -> None:
        """Take over the newest manifest. Writing it again supersedes any that an earlier leader still uploads."""
        claim = self.claim
        folder = self.folder
        await claim.check()
        name, manifest, damaged = await folder.find_manifest()
        if name and not claim.knows(name):
            claim.diverge(f"the archive has a manifest of table {folder.table} that is ahead of the catalog")
        for key in damaged:
            _log.warning("the archive's manifest %s is damaged, and is ignored", key)
        if not name:  # the folder has no intact manifest
            if await names_in(claim.store, folder.data, names.OBJECT):
                await self.retire(claim.next_name(), b"")  # a lost manifest's objects get the grace period too
            manifest = replace(await inherited_manifest(claim, folder.table), scrubbed_at=self._now_ms())
        self.saved = manifest
        self.saved_name = name
        await self.save(manifest)
        self.is_open = True

    async def save(self, manifest: TableManifest) -> None:
        """Write a new manifest. The saved one becomes the spare, and the old spare is deleted if this claim wrote it.

        If the set of cursors changes, the claim is renewed first, which makes a cluster with an older catalog reject
        this manifest and fork. Such a cluster normally notices its rollback by checking the cursors against its logs,
        but cannot do so for a partition that it lacks or does not archive yet.
        """
        if manifest.cursors.keys() != self.saved.cursors.keys():
            await self.claim.renew()
        name = self.claim.next_name()
        superseded = self.spare_name
        document = encode_document(replace(manifest, name=name, previous=self.saved_name))
        await self.claim.put(self.folder.manifests + name, document)
        await self.claim.check_upload()
        self.spare = self.saved
        self.spare_name = self.saved_name
        self.saved = manifest
        self.saved_name = name
        if superseded and self.claim.wrote(superseded):
            await self.claim.store.delete(self.folder.manifests + superseded)

    async def use_keys(self, keys: TableKeys, *, expects_plain: bool) -> None:
        """Encrypt new runs with `keys`. A cluster that is rolled back to before these keys inherits no such run.

        `expects_plain` says that unencrypted objects may still arrive.
        """
        await self.claim.renew()
        if self.saved.keys is not None:
            await self.save(replace(self.saved, keys=keys))
        else:
            # The first keys. Names sort by age, so a fresh name marks the end of the unencrypted objects, if any.
            has_objects = expects_plain or await names_in(self.claim.store, self.folder.data, names.OBJECT)
            await self.save(with_first_keys(self.saved, keys, self.claim.next_name() if has_objects else ""))

    @property
    def is_settled(self) -> bool:
        """Whether the spare manifest restores the same items, so that the loss of either costs nothing."""
        return _essence(self.saved) == _essence(self.spare)

    async def settle(self) -> None:
        """Write the manifest again if the spare one differs."""
        if not self.is_settled:
            await self.save(self.saved)

    async def replace_both(self) -> None:
        """Write the saved manifest and the spare again, as one of them may be lost."""
        await self.save(self.saved)
        await self.save(self.saved)

    async def retire(self, name: str, data: bytes) -> None:
        """Begin the grace period of a manifest or a backup."""
        await self.claim.put(f"{self.folder.retired}{Retired(self._now_ms(), name)}", data)

    async def retire_saved(self) -> None:
        """Keep the manifest's objects for the grace period."""
        await self.retire(self.saved_name, encode_document(replace(self.saved, name=self.saved_name)))

    async def delete_manifests(self) -> None:
        """Delete the manifests, once the folder has nothing else."""
        for name in await names_in(self.claim.store, self.folder.manifests, names.OBJECT):
            if name <= self.saved_name:
                await self.claim.store.delete(self.folder.manifests + name)

    async def record_damage(self, name: str) -> None:
        """Show the object in the status, and ask for a new snapshot."""
        saved = self.saved
        if name not in saved.damaged:
            # Snapshots from before `damaged_at` get replaced, and `clock` is the highest time in the manifest.
            await self.save(replace(saved, damaged=(*saved.damaged, name), damaged_at=saved.clock + 1))
            _log.error("the archive's object %s of table %d is damaged or missing", name, self.folder.table)

    async def forget_damage(self, still_needed: Collection[str]) -> None:
        """Reduce the manifest's list of damaged objects to those that are `still_needed`."""
        kept = tuple(name for name in self.saved.damaged if name in still_needed)
        if kept != self.saved.damaged:
            await self.save(replace(self.saved, damaged=kept))

    @contextlib.asynccontextmanager
    async def checking(self, name: str) -> AsyncIterator[None]:
        """Record whether the block, which reads all of this object, finds it damaged."""
        try:
            yield
        except ArchiveDamagedError:
            await self.record_damage(name)
        else:
            await self.forget_damage(set(self.saved.damaged) - {name})

    async def copy_some(self, runs: list[Run]) -> int:
        """Copy the last inherited runs, and remove them from the list. Returns the bytes that this has moved."""
        size = 0
        for run in reversed(runs[-LINKS_PER_STEP:]):
            is_link = await self.copy_inherited(run)
            if not is_link:
                size += run.size
            runs.pop()
            if size >= manifests.RUN_BYTES:
                break
        return size

    async def copy_inherited(self, inherited: Run | RunList) -> bool:
        """Link or copy an object of a parent's folder. Returns whether it is a link. Raises NoRoomToCopyError."""
        self.lacks_room = False
        claim = self.claim
        store = claim.store
        name = inherited.name
        key = self.folder.data + name
        size = inherited.size if isinstance(inherited, Run) else 0
        if isinstance(store, DiskStore):
            await claim.check()
            parents = claim.fork.parents if claim.fork else ()
            for parent in parents:
                if await store.link(TableFolder(store, parent, self.folder.table).data + name, key):
                    return True
        if not isinstance(store, DiskStore) or await store.has_ample_room(key, size):
            with contextlib.suppress(StoreFullError):
                await self._copy(inherited)
                return False
        self.lacks_room = True
        raise NoRoomToCopyError

    async def _copy(self, inherited: Run | RunList) -> None:
        """Read an inherited object and write it to this folder, or record that it is damaged."""
        try:
            data = await self.folder.get(inherited.name)
            if isinstance(inherited, Run):
                verify_run(inherited, data)
        except ArchiveDamagedError:
            await self.record_damage(inherited.name)
        else:
            await self.claim.put(self.folder.data + inherited.name, data)

    async def put_run(self, builder: RunBuilder) -> Run:
        """Upload a run."""
        cipher = await self.folder.cipher(self.saved.keys)
        run, data = builder.finish(self.claim.next_name(), cipher)
        self.uploading[run.name] = run
        try:
            await self.claim.put(self.folder.data + run.name, data)
        finally:
            del self.uploading[run.name]
        return run

    async def put_changes(self, rows: list[ChangeRow], level: int = 0) -> Run:
        """Upload rows of (key, time, before, after) as one run. The sort is stable, so each item's stay in order."""
        builder = RunBuilder()
        times = list(map(itemgetter(1), rows))
        for block in in_blocks(sorted(rows, key=itemgetter(0))):
            builder.add(msgspec.msgpack.encode(block), block[0][0], block[-1][0])  # with its first and last key
            await asyncio.sleep(0)
        return replace(await self.put_run(builder), first=min(times), last=max(times), level=level)

    async def put_list(self, runs: Sequence[Run], first: int, last: int) -> RunList:
        """Upload a list of runs."""
        name = self.claim.next_name()
        await self.claim.put(self.folder.data + name, encode_document(runs))
        return RunList(name, sum(run.size for run in runs), sum(run.raw_size for run in runs), first, last)

    async def put_lists(self, lists: Sequence[Sequence[Run]], time: int) -> list[RunList]:
        """Upload several lists of runs, a few at once."""
        return [each async for each in in_order([partial(self.put_list, runs, time, time) for runs in lists])]

    async def compacted(self, manifest: TableManifest) -> TableManifest:
        """Merge small runs and move old ones into lists. Return the resulting manifest, which is not saved yet."""
        while count := runs_to_merge(manifest):
            rows: list[ChangeRow] = []
            cipher = await self.folder.cipher(manifest.keys)
            for run in manifest.runs[-count:]:
                index = await self.folder.index(run, cipher)
                async for block in self.folder.rows(run, index, CHANGES, cipher):
                    rows += block
            merged = await self.put_changes(rows, manifest.runs[-1].level + 1)
            manifest = replace(manifest, runs=(*manifest.runs[:-count], merged))
        while len(manifest.runs) >= 2 * LISTED_RUNS:
            old = manifest.runs[:LISTED_RUNS]
            listed = await self.put_list(old, min(run.first for run in old), max(run.last for run in old))
            manifest = replace(manifest, older=(*manifest.older, listed), runs=manifest.runs[LISTED_RUNS:])
        return manifest
