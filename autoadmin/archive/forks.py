"""Moves a cluster to a new folder of the archive, and finds the manifests and cluster backups that it inherits.

A cluster writes one folder, its *history*, whose name is the *root*. After a rollback, or in a copy of the cluster,
that folder has objects which the catalog does not know (claim.py). The cluster then *forks*: it starts a new history.
The former folders are its *parents*, and it only reads them.

A table's *manifest* lists its objects. A *cluster backup* is a copy of the catalog that names the tables' backups.
"""

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from typing import Final

from msgspec.structs import replace

from trizone.autoadmin.archive.claim import FolderClaim
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.copied_files import with_all_tables_copied
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.cluster.archive import names
from trizone.cluster.archive.catalog_copy import CATALOGS, LATEST, RETIRED_CATALOGS, CatalogCopy, cluster_backup_key
from trizone.cluster.archive.encoding import ArchiveDamagedError, decode_document, encode_document
from trizone.cluster.archive.folder import LISTINGS_MAX, TableFolder, decode_manifest, names_in
from trizone.cluster.archive.manifest import TableManifest
from trizone.cluster.archive.names import Retired
from trizone.cluster.archive.records import BACKUPS, OWN, ROOTS, ArchiveRoot, Fork, new_root_name
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.objects.store import NoSuchKeyError, StoreUnavailableError

LARGE_BYTES: Final = 4 << 20
"""A cluster backup is this large only with many stacks."""


def with_fork(catalog: Catalog, parent: str, reason: str, now: float, random: bytes) -> CatalogChange | None:
    """Return the catalog change that gives the cluster a new folder, or None if it has left `parent` already.

    If `parent` is itself a fork, some finished backups may still point to an older folder, from which it was copying
    them. They are pointed to `parent` instead, because it may have their only copy by now.
    The region's global tables then wait for another region to confirm or refill them.
    """
    root = ROOTS.get(catalog.topology.records, OWN)
    if root is None or root.name != parent:
        return None
    fork = Fork(root.lineage, now, reason, catalog.counters.table)
    # The new folder has had 0 claims. It keeps the old ones (`steps`), which identify the objects that it inherits.
    new = ArchiveRoot(new_root_name(catalog.topology.cluster_id, random), root.location, 0, root.steps, fork)
    moved = {}
    for key, backup in BACKUPS.all(catalog.topology.records).items():
        source = backup.source
        if source and source.backup and source.root != parent and backup.is_of(root):
            moved[key] = replace(backup, source=replace(source, root=parent))
    change = with_records(catalog, BACKUPS, moved, with_records(catalog, ROOTS, {OWN: new}))
    return with_all_tables_copied(catalog, change)


async def inherited_manifest(claim: FolderClaim, table: int) -> TableManifest:
    """Return the table's last manifest from before the fork, or else an empty one. Raises ObjectStoreError."""
    if claim.fork is None or table >= claim.fork.next_table:  # no fork, or the table was created after it
        return TableManifest()
    for parent in claim.fork.parents:
        found = await _last_own_manifest(claim, TableFolder(claim.store, parent, table))
        if found is not None:
            return as_inherited(found)
    return TableManifest()


def as_inherited(manifest: TableManifest) -> TableManifest:
    """Return a parent's manifest for a fork. Work in progress begins again: the parent may sweep its objects."""
    cursors = {key: replace(cursor, inherited=True) for key, cursor in manifest.cursors.items()}
    return replace(manifest, cursors=cursors, inherited=True, unfinished=None, counted=None, counting=None)


async def _last_own_manifest(claim: FolderClaim, folder: TableFolder) -> TableManifest | None:
    """Return the newest intact manifest in a parent's folder that was written before the histories parted.

    The parent may replace or retire a manifest between the listing and the read. The folder is then listed again.
    """
    for _ in range(LISTINGS_MAX):
        stored = [
            (name, folder.manifests + name) for name in await names_in(claim.store, folder.manifests, names.OBJECT)
        ]
        stored += [(each.name, f"{folder.retired}{each}") for each in await folder.retirements()]
        with contextlib.suppress(NoSuchKeyError):
            for name, key in sorted(stored, reverse=True):
                if names.OBJECT.fullmatch(name) and claim.inherits(name):
                    with contextlib.suppress(ArchiveDamagedError):
                        return decode_manifest(key, name, await claim.store.get(key))
            return None
    raise StoreUnavailableError(f"The manifest in {folder.manifests} is replaced faster than it can be read")


async def inherit_cluster_backups(claim: FolderClaim, topology: Topology) -> None:
    """Copy the parents' cluster backups whose tables' backups are all in the catalog.

    Raises the errors of `FolderClaim`.
    """
    parents = claim.fork.parents if claim.fork else ()
    store = claim.store
    if not parents:
        return
    own: set[str] = set()  # the names of the cluster backups that this history has
    candidates: dict[str, str] = {}  # the names of those that it may inherit, by object key
    async for each in store.list(CATALOGS):
        root, _, name = each.key.removeprefix(CATALOGS).rpartition("/")
        if each.key == cluster_backup_key(claim.root, name):
            own.add(name)
        if not root or root in parents:  # if the key names no history, `copy.root` decides below
            candidates[each.key] = name
    for parent in parents:  # add those that a parent has deleted, but still keeps for the grace period
        prefix = names.root_prefix(parent) + RETIRED_CATALOGS
        for name in await names_in(store, prefix, names.RETIRED):
            candidates[prefix + name] = Retired.parse(name).name
    backups = {key for key, backup in BACKUPS.all(topology.records).items() if not backup.foreign}
    for key, name in candidates.items():
        # `LATEST` marks the automatic copy of the current catalog, which each history writes for itself.
        if name in own or name.startswith(LATEST) or not names.CLUSTER_BACKUP.fullmatch(name):
            continue
        with contextlib.suppress(ArchiveDamagedError, NoSuchKeyError):
            data = await store.get(key)
            copy = await _without_blocking(partial(decode_document, key, data, CatalogCopy), len(data))
            if copy.root in parents and copy.table_backups and backups >= set(copy.saved.values()):
                moved = {
                    backup_id: replace(backup, source=replace(backup.source, root=claim.root))
                    for backup_id, backup in copy.backups.items()
                    if backup.source is not None and backup.source.root in parents and backup_id in backups
                }
                copy = replace(copy, root=claim.root, backups=copy.backups | moved)
                document = await _without_blocking(partial(encode_document, copy), len(data))
                await claim.put(cluster_backup_key(claim.root, name), document)
                own.add(name)


async def _without_blocking[T](work: Callable[[], T], size: int) -> T:
    """Do the work on a large document in a thread, because auto-admin would lose its lease meanwhile."""
    return await asyncio.to_thread(work) if size > LARGE_BYTES else work()
