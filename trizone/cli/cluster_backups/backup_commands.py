"""Runs `trizone cluster backup` and `trizone cluster restore`, and prints their results."""

from __future__ import annotations

import argparse
from collections.abc import Iterable
from typing import Final

from trizone.backup.backup import create_backup, delete_backup, list_backups
from trizone.backup.copies import CatalogFile, shown_time
from trizone.backup.restore import Outcome, RestoreOptions, restore_cluster
from trizone.client import client_for
from trizone.client.cluster_client import ClusterClient
from trizone.errors import CommandError
from trizone.local.progress import ProgressEvent, print_progress, warn
from trizone.local.terminal import counted, print_table

_FAILURES: Final[dict[Outcome, str]] = {
    "failed": "could not be restored",
    "earlier": "went back to an earlier time, because the archive is damaged",
}


async def run(arguments: argparse.Namespace) -> None:
    """Run either command. Raises CommandError and ClientError."""
    client = client_for(arguments)
    if arguments.action == "restore":
        options = RestoreOptions(arguments.name, arguments.time, arguments.key_file, arguments.without_keys)
        await _restore(client, options)
    elif arguments.list:
        print_backups(await list_backups(client))
    elif arguments.delete:
        await _delete(client, arguments.delete)
    else:
        await _create(client, arguments.name)


async def _create(client: ClusterClient, name: str | None) -> None:
    name, copy = await create_backup(client, name)
    print(f"The backup {name} holds {counted(len(copy.tables), 'table')} and {counted(len(copy.users), 'user')}.")
    if any(user.keys for user in copy.users):
        print("Keep the cluster's key file: it is not in the backup, and the users' secret keys need it.")
    if any(table.encryption for table in copy.tables):
        print("The tables are encrypted: a restore needs their keys, which are not in the backup.")


def print_backups(entries: Iterable[CatalogFile]) -> None:
    """Print one line for each name that a restore accepts, and warn of each file that cannot be read."""
    rows = []
    for key, name, root, copy in entries:
        if copy is None:
            warn(f"{key}: skipped, because it is damaged or no backup")
        else:
            rows.append((name, shown_time(copy.time), root, len(copy.tables), len(copy.users)))
    rows.sort(key=lambda row: row[1])
    print_table(("name", "written", "cluster", "tables", "users"), rows, if_empty="no cluster backups")


async def _delete(client: ClusterClient, name: str) -> None:
    copy, is_own = await delete_backup(client, name)
    print(f"The backup {name} is deleted.")
    if copy is None:
        print("It was damaged, so its tables' backups stay. Delete them with DeleteBackup.")
    elif copy.tables and not is_own:
        print(f"Its items stay in the archive's clusters/{copy.root}, which belongs to another cluster.")


async def _restore(client: ClusterClient, options: RestoreOptions) -> None:
    name, tables, users, outcomes = await restore_cluster(client, options, _print_restore_progress)
    if failures := [kind for kind in outcomes if kind in _FAILURES]:
        raise CommandError(
            " ".join(f"{counted(outcomes[kind], 'table')} {_FAILURES[kind]}." for kind in failures), code=1
        )
    print(f"The cluster has the {counted(tables, 'table')} and {counted(users, 'user')} of {name}.")


def _print_restore_progress(event: ProgressEvent) -> None:
    print_progress(event._replace(text=f"warning: {event.text}") if event.kind == "warning" else event)
