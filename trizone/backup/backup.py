"""Creates, lists and deletes cluster backups: one ordinary backup of each table, and a copy of the catalog."""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from collections.abc import Collection

from msgspec.structs import replace

from trizone.backup.copies import (
    POLL_S,
    CatalogFile,
    checked_client,
    cluster_backups,
    find_entry,
    latest_states,
    own_root,
    shown_time,
)
from trizone.cluster.archive.catalog_copy import (
    LATEST,
    RETIRED_CATALOGS,
    cluster_backup_key,
    copy_of,
    has_folder,
    read_catalog,
)
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.archive.names import Retired, root_prefix
from trizone.cluster.archive.records import BACKUPS, OWN, RESTORED_FROM, ROOTS, ArchiveRoot, Backup, new_root_name
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.commands import AdminConnection
from trizone.cluster.objects.store import ObjectStore
from trizone.cluster.runtime.random_source import SystemRandom
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.local.terminal import counted, print_table, printable


async def back_up_cluster(admin: AdminConnection, store: ObjectStore, name: str | None) -> None:
    """Return once the archive holds everything. A failure deletes the tables' new backups. Raises CommandError."""
    name = name or time.strftime("cluster-%Y%m%d-%H%M%S", time.gmtime())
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
    print(f"The backup {name} holds {counted(len(copy.tables), 'table')} and {counted(len(copy.users), 'user')}.")
    if any(user.keys for user in copy.users):
        print("Keep the cluster's key file: it is not in the backup, and the users' secret keys need it.")
    if any(table.encryption for table in copy.tables):
        print("The tables are encrypted: a restore needs their keys, which are not in the backup.")


async def _available(admin: AdminConnection, keys: Collection[str]) -> dict[str, Backup]:
    """All finished backups, once they include these."""
    while True:
        backups = BACKUPS.all((await admin.topology()).records)
        if lost := [key for key in keys if key not in backups]:
            raise CommandError(f"The backup {lost[0]} failed or was deleted; see trizone status.", code=1)
        if all(backups[key].available for key in keys):
            return {key: backup for key, backup in backups.items() if backup.available}
        await asyncio.sleep(POLL_S)


async def show_backups(store: ObjectStore) -> None:
    """Print one line for each name that a restore accepts."""
    rows = []
    for key, name, root, copy in (*await cluster_backups(store), *await latest_states(store)):
        if copy is None:
            print(printable(f"{key}: skipped, because it is damaged or no backup"), file=sys.stderr)
        else:
            rows.append((name, shown_time(copy.time), root, len(copy.tables), len(copy.users)))
    if rows:
        print_table(("name", "written", "cluster", "tables", "users"), sorted(rows, key=lambda row: row[1]))
    else:
        print("no cluster backups")


async def delete_backup(admin: AdminConnection, store: ObjectStore, name: str) -> None:
    """Delete the tables' backups and the copy of the catalog. Raises CommandError."""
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
    print(f"The backup {name} is deleted.")
    if copy is None:
        print("It was damaged, so its tables' backups stay. Delete them with DeleteBackup.")
    elif copy.tables and not is_own:
        print(f"Its items stay in the archive's clusters/{copy.root}, which belongs to another cluster.")


def _was_taken_over(entry: CatalogFile, topology: Topology) -> bool:
    """Whether this cluster was restored from the entry's. Release 288832b only listed its backups."""
    root, listed = ROOTS.get(topology.records, OWN), BACKUPS.all(topology.records).values()
    if RESTORED_FROM.get(topology.records, entry.root) is not None:
        return True
    return any(_lies_in(backup, entry.root) and not (root and backup.is_of(root)) for backup in listed)


def _lies_in(backup: Backup, root: str) -> bool:
    return backup.source is not None and backup.source.root == root


async def _delete_records(admin: AdminConnection, keys: Collection[str]) -> None:
    for key in keys:
        await admin.records.change(BACKUPS, key, lambda _: None)
