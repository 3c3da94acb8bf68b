"""Runs `trizone cluster backup` and `trizone cluster restore`, and prints their results.

Backups are kept in the *archive*, a folder or S3 bucket in which each cluster has a subfolder, its `root`. A backup's
`copy` is its copy of the catalog (tables, users, stacks and event source mappings), or None if that file is damaged.
"""

import argparse
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

from trizone.errors import CommandError
from trizone.operator_tools.backup.backup import (
    CreatedBackup,
    PartialBackupError,
    confirm_listing,
    create_backup,
    delete_backup,
    explain_partial,
    list_backups,
)
from trizone.operator_tools.backup.copies import CatalogFile, open_archive, shown_time
from trizone.operator_tools.backup.lacks import LackingTable
from trizone.operator_tools.backup.listing import State
from trizone.operator_tools.backup.restore import RestoreOptions, restore_cluster
from trizone.operator_tools.backup.scheduled import ScheduledBackup, ScheduleOptions, end_schedule
from trizone.toolkit.client import client_for
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.progress import ProgressEvent, print_progress, print_progress_to_stderr, warn
from trizone.toolkit.terminal.tables import print_table
from trizone.toolkit.terminal.text import counted, printable

_FAILURES: Final[dict[State, str]] = {
    "failed": "could not be restored",
    "earlier": "went back to an earlier time, because the archive is damaged",
}


async def run(arguments: argparse.Namespace) -> None:
    """Run either command. Raises CommandError and ClientError."""
    try:
        await _run(arguments)
    except PartialBackupError as partial:
        _print_created(partial.created)
        for table in partial.created.lacking[1:]:  # the error explains the first
            warn(f"Table {table.name}: {table.explanation}")
        raise


async def _run(arguments: argparse.Namespace) -> None:
    client = client_for(arguments)
    if arguments.action == "restore":
        options = RestoreOptions(arguments.name, arguments.time, arguments.key_file, arguments.without_keys)
        await _restore(client, options, as_json=arguments.json)
    elif arguments.keep:
        await _take_scheduled(client, ScheduleOptions(arguments.keep, arguments.max_age, arguments.unless_within))
    elif arguments.max_age or arguments.unless_within:
        raise CommandError("--max-age and --unless-within are for scheduled backups, so they need --keep.")
    elif arguments.unschedule:
        async with client.admin() as admin:
            await end_schedule(admin)
        print("No scheduled backup is expected any more. Stop the timer or CronJob too, or its next run begins again.")
    elif arguments.list:
        await _list(client)
    elif arguments.delete:
        await _delete(client, arguments.delete)
    else:
        _print_created(await create_backup(client, arguments.name, print_progress))


def advice_after_interruption(arguments: argparse.Namespace) -> str:
    """Return what Ctrl-C has left, and how to go on; "" for an action that it cannot leave half done."""
    if arguments.action == "restore":
        return "What is restored stays, and tables that have begun go on loading. Run the same command again to finish."
    if arguments.delete:
        return "The backup may be partly deleted. Run the same command again to finish."
    if arguments.list or arguments.unschedule:
        return ""
    return "An unfinished backup is discarded, and finished ones stay. Run the command again for a new one."


async def _list(client: ClusterClient) -> None:
    """Print what the archive has. It is said to have no backups only if it is known to be the cluster's."""
    entries = await list_backups(client)
    if entries:
        print_backups(entries)
    if not await confirm_listing(client, entries):
        location = client.router_settings.archive
        doubt = f"{location} shows nothing of this cluster, and no auto-admin answers whether it should."
        if not entries:
            raise CommandError(doubt, code=1)
        warn(f"warning: {doubt}")
    elif not entries:
        print_backups(entries)
    _print_lacks(entries, await explain_partial(client, entries))
    if any(copy is None for *_, copy in entries):
        raise CommandError("The list may lack backups, because files were skipped; see trizone archive verify.", code=1)


async def _take_scheduled(client: ClusterClient, options: ScheduleOptions) -> None:
    with open_archive(client.router_settings) as store:
        async with client.admin() as admin:
            if created := await ScheduledBackup(admin, store, client.router_settings, print_progress).run(options):
                _print_created(created)


def _print_created(created: CreatedBackup) -> None:
    name, copy, *_ = created
    print(f"The backup {name} holds {counted(len(copy.tables), 'table')} and {counted(len(copy.users), 'user')}.")
    if copy.stacks or copy.mappings:
        print(f"It also holds {counted(len(copy.stacks), 'stack')} and {counted(len(copy.mappings), 'mapping')}.")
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
            tables = f"{len(copy.tables)} of {len(copy.table_backups)}" if copy.lacks else len(copy.tables)
            rows.append((name, shown_time(copy.time), root, tables, len(copy.users), len(copy.stacks)))
    rows.sort(key=lambda row: row[1])
    print_table(("name", "written", "cluster", "tables", "users", "stacks"), rows, if_empty="no cluster backups")


def _print_lacks(entries: Iterable[CatalogFile], lacking: Mapping[str, list[LackingTable]]) -> None:
    for key, name, _, copy in entries:
        if copy is not None and (tables := lacking[key]):
            print(f"\nThe backup {name} is partial. It lacks:")
            for table in tables:
                print(printable(f"  {table.name}: {table.explanation}"))
            if more := len(copy.lacks) - len(tables):
                print(f"  {counted(more, 'more table')}, which trizone archive verify names.")


async def _delete(client: ClusterClient, name: str) -> None:
    copy, is_own = await delete_backup(client, name)
    print(f"The backup {name} is deleted.")
    if copy is None:
        print("It was damaged or lost, so its tables' backups stay. Delete them with DeleteBackup.")
    elif copy.tables and not is_own:
        print(f"Its items stay in the archive's clusters/{copy.root}, which belongs to another cluster.")


async def _restore(client: ClusterClient, options: RestoreOptions, *, as_json: bool) -> None:
    """Restore the cluster and print a summary. Raises CommandError if anything was not restored in full."""
    show = print_progress_to_stderr if as_json else print_progress

    def on_progress(event: ProgressEvent) -> None:
        show(event._replace(text=f"warning: {event.text}") if event.kind == "warning" else event)

    result = await restore_cluster(client, options, on_progress)
    if as_json:
        print_json(result._asdict())
    counts = Counter((each.kind, each.state) for each in result.entries if each.kind != "backup")
    failures = [f"{counted(n, kind)} {_FAILURES[state]}." for (kind, state), n in counts.items() if state in _FAILURES]
    if failures:
        raise CommandError(" ".join(failures), code=1)
    if not as_json:
        tables = counted(result.tables, "table")
        users = counted(result.users, "user")
        print(f"The cluster has the {tables} and {users} of {result.name}.")
        disabled = [counted(n, kind) for (kind, state), n in counts.items() if state == "disabled"]
        if disabled:
            print(f"Disabled until you run the commands above: {' and '.join(disabled)}.")
