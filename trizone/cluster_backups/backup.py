"""Creates, lists and deletes cluster backups: one ordinary backup of each table, and a copy of the catalog."""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from collections.abc import Collection

from msgspec.structs import replace

from trizone.admin_calls import AdminConnection
from trizone.cluster.archive.catalog_copy import CATALOGS, LATEST, copy_of
from trizone.cluster.archive.encoding import ArchiveDamagedError, encode_document
from trizone.cluster.archive.records import BACKUPS, OWN, ROOTS, Backup
from trizone.cluster.objects.store import ObjectStore
from trizone.cluster.random_source import SystemRandom
from trizone.cluster_backups.copies import POLL_S, checked_client, copy_names, read_copy, shown_time
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.terminal import counted, print_table, printable


async def back_up_cluster(admin: AdminConnection, store: ObjectStore, name: str | None) -> None:
    """Return once the archive holds everything. A failure deletes the tables' new backups. Raises CommandError."""
    name = name or time.strftime("cluster-%Y%m%d-%H%M%S", time.gmtime())
    if name.startswith(LATEST) or name in await copy_names(store):
        raise CommandError(f"The name {name} is taken; choose another.", code=1)
    client = await checked_client(admin, store)
    copy = copy_of(await admin.topology(), time.time())
    keys: dict[str, str] = {}
    try:
        for table in copy.tables:
            keys[table.name], _ = await client.create_backup(table, name, time.time(), SystemRandom())
        backups = await _available(admin, keys.values())
        root = copy_of(await admin.topology(), copy.time).root
        await store.put(CATALOGS + name, encode_document(replace(copy, root=root, backups=backups, table_backups=keys)))
        await read_copy(store, name)
    except BaseException:
        with contextlib.suppress(ApiError):
            await _delete_records(admin, keys.values())
        raise
    print(f"The backup {name} holds {counted(len(copy.tables), 'table')} and {counted(len(copy.users), 'user')}.")
    if any(user.keys for user in copy.users):
        print("Keep the cluster's key file: it is not in the backup, and the users' secret keys need it.")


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
    for name in await copy_names(store):
        try:
            copy = await read_copy(store, name)
        except ArchiveDamagedError:
            print(printable(f"{CATALOGS}{name}: skipped, because it is damaged or no backup"), file=sys.stderr)
            continue
        rows.append((name, shown_time(copy.time), copy.root, len(copy.tables), len(copy.users)))
    if rows:
        print_table(("name", "written", "cluster", "tables", "users"), sorted(rows, key=lambda row: row[1]))
    else:
        print("no cluster backups")


async def delete_backup(admin: AdminConnection, store: ObjectStore, name: str) -> None:
    """Delete the tables' backups and the copy of the catalog. Raises CommandError."""
    copy = await read_copy(store, name)
    if name.startswith(LATEST):
        raise CommandError(f"{name} is a cluster's latest state, not a backup.", code=1)
    await _delete_records(admin, copy.table_backups.values())
    await store.delete(CATALOGS + name)
    print(f"The backup {name} is deleted.")
    own = ROOTS.get((await admin.topology()).records, OWN)
    if copy.tables and (own is None or own.name != copy.root):
        print(f"Its items stay in the archive's clusters/{copy.root}, which belongs to another cluster.")


async def _delete_records(admin: AdminConnection, keys: Collection[str]) -> None:
    for key in keys:
        await admin.records.change(BACKUPS, key, lambda _: None)
