"""Creates, lists and deletes cluster backups: one ordinary backup of each table, and a copy of the catalog."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Collection
from typing import NamedTuple

from msgspec.structs import replace

from trizone.backup.copies import (
    POLL_INTERVAL_S,
    CatalogFile,
    checked_client,
    cluster_backups,
    find_entry,
    latest_states,
    open_archive,
    own_root,
)
from trizone.client.cluster_client import ClusterClient
from trizone.cluster.archive.catalog_copy import (
    LATEST,
    RETIRED_CATALOGS,
    CatalogCopy,
    cluster_backup_key,
    copy_of,
    has_folder,
    read_catalog,
)
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.archive.names import CLUSTER_BACKUP, Retired, root_prefix
from trizone.cluster.archive.records import BACKUPS, OWN, RESTORED_FROM, ROOTS, ArchiveRoot, Backup, new_root_name
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.objects.store import ObjectStore
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError


class CreatedBackup(NamedTuple):
    """A new backup's name, and the copy of the catalog that it holds."""

    name: str
    copy: CatalogCopy


class DeletedBackup(NamedTuple):
    """`copy` is None if it was damaged, so that its tables' backups stay. Another cluster's items stay too."""

    copy: CatalogCopy | None
    is_own: bool


async def create_backup(client: ClusterClient, name: str | None = None) -> CreatedBackup:
    """Back up all tables and users, and return once the archive holds everything.

    The name defaults to the date and time. A failure deletes the tables' new backups.
    """
    name = name or time.strftime("cluster-%Y%m%d-%H%M%S", time.gmtime())
    _check_name(name)
    with open_archive(client.router_settings) as store:
        async with client.admin() as admin:
            return CreatedBackup(name, await _create(admin, store, name))


async def list_backups(client: ClusterClient) -> list[CatalogFile]:
    """Return every cluster's backups and latest state in the archive, including those that cannot be read."""
    with open_archive(client.router_settings) as store:
        return await cluster_backups(store) + await latest_states(store)


async def delete_backup(client: ClusterClient, name: str) -> DeletedBackup:
    """Delete a backup, given as NAME or CLUSTER/NAME: its tables' backups and its copy of the catalog."""
    _check_name(name.rpartition("/")[2])
    with open_archive(client.router_settings) as store:
        async with client.admin() as admin:
            return await _delete(admin, store, name)


def _check_name(name: str) -> None:
    if not CLUSTER_BACKUP.fullmatch(name):
        raise CommandError("A backup's name is a letter or digit, then 2 to 199 of a-z A-Z 0-9 _ . -")


async def _create(admin: AdminConnection, store: ObjectStore, name: str) -> CatalogCopy:
    if name.startswith(LATEST):
        raise CommandError(f"Names that begin with {LATEST} are reserved for latest states; choose another.", code=1)
    client = await checked_client(admin, store)
    first = ArchiveRoot(new_root_name(admin.cluster_id, SystemRandom().bytes(4)))
    own = await admin.records.change(ROOTS, OWN, lambda stored: stored or first) or first
    if any(each.root == own.name for each in await cluster_backups(store, name)):
        raise CommandError(f"The name {name} is taken; choose another.", code=1)
    copy = copy_of(await admin.topology(), time.time())
    for table in copy.tables:
        if table.key_refusal:
            raise CommandError(f"Nothing was backed up. Table {table.name}: {table.key_refusal.message}", code=1)
    keys: dict[str, str] = {}
    try:
        for table in copy.tables:
            keys[table.name], _ = await client.create_backup(table, name, time.time(), SystemRandom())
        backups = await _available(admin, keys.values())
        copy = replace(copy, root=own_root(await admin.topology()), backups=backups, table_backups=keys)
        await store.put(key := cluster_backup_key(copy.root, name), encode_document(copy))
        await read_catalog(store, key)
    except BaseException:
        with contextlib.suppress(ApiError):
            await _delete_records(admin, keys.values())
        raise
    return copy


async def _available(admin: AdminConnection, keys: Collection[str]) -> dict[str, Backup]:
    """Wait until these backups of tables are finished, and return all finished ones."""
    while True:
        backups = BACKUPS.all((await admin.topology()).records)
        if lost := [key for key in keys if key not in backups]:
            raise CommandError(f"The backup {lost[0]} failed or was deleted; see trizone status.", code=1)
        if all(backups[key].available for key in keys):
            return {key: backup for key, backup in backups.items() if backup.available}
        await asyncio.sleep(POLL_INTERVAL_S)


async def _delete(admin: AdminConnection, store: ObjectStore, name: str) -> DeletedBackup:
    topology = await admin.topology()
    entry = await find_entry(store, name, own := own_root(topology))
    if entry.is_latest:
        raise CommandError(f"{name} is a cluster's latest state, not a backup.", code=1)
    is_own, copy = entry.root == own, entry.copy
    if not (is_own or "/" in name or _was_taken_over(entry, topology)) and await has_folder(store, entry.root):
        raise CommandError(
            f"The backup {name} belongs to another cluster. To delete it anyway, name it {entry.full_name}.", code=1
        )
    if is_own and own and copy is not None:  # this cluster may be a copy, and the original may come back for it
        retired = Retired(int(time.time() * 1000), entry.name)
        await store.put(f"{root_prefix(own)}{RETIRED_CATALOGS}{retired}", encode_document(copy))
    listed = BACKUPS.all(topology.records)
    keys = [key for key in (copy.table_backups.values() if copy else ()) if key in listed]
    await _delete_records(admin, [key for key in keys if is_own or _lies_in(listed[key], entry.root)])
    await store.delete(entry.key)
    return DeletedBackup(copy, is_own)


def _was_taken_over(entry: CatalogFile, topology: Topology) -> bool:
    """Return whether this cluster was restored from the entry's. Release 288832b only listed that one's backups."""
    root, listed = ROOTS.get(topology.records, OWN), BACKUPS.all(topology.records).values()
    if RESTORED_FROM.get(topology.records, entry.root) is not None:
        return True
    return any(_lies_in(backup, entry.root) and not (root and backup.is_of(root)) for backup in listed)


def _lies_in(backup: Backup, root: str) -> bool:
    return backup.source is not None and backup.source.root == root


async def _delete_records(admin: AdminConnection, keys: Collection[str]) -> None:
    for key in keys:
        await admin.records.change(BACKUPS, key, lambda _: None)
