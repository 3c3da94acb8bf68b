"""The arguments of both commands."""

from __future__ import annotations

import argparse
import asyncio
import re
from pathlib import Path

from trizone.arguments import Parser
from trizone.target import add_target, local_directory


def add_backup_commands(actions: argparse._SubParsersAction[Parser]) -> None:
    """Add them to `trizone cluster`."""
    backup = actions.add_parser("backup", help="back up all tables, users and policies to the archive")
    choice = backup.add_mutually_exclusive_group()
    choice.add_argument("name", nargs="?", type=_name, help="of the backup (the date and time)")
    choice.add_argument("--list", action="store_true", help="show what the archive can restore")
    choice.add_argument("--delete", type=_name, metavar="NAME", help="delete a cluster backup")
    restore = actions.add_parser("restore", help="fill a new cluster from the archive")
    restore.add_argument("name", nargs="?", type=_name, help="of a cluster backup (the latest state in the archive)")
    keys = restore.add_mutually_exclusive_group()
    keys.add_argument("--key-file", type=Path, metavar="FILE", help="the key file of the cluster that was backed up")
    keys.add_argument("--without-keys", action="store_true", help="restore users without their access keys")
    for parser in (backup, restore):
        add_target(parser, config="a router's settings")
        parser.set_defaults(run=lambda arguments: asyncio.run(_run(arguments)))


def _name(text: str) -> str:
    if not re.fullmatch(r"[a-zA-Z0-9][a-zA-Z0-9_.-]{2,199}", text):
        raise argparse.ArgumentTypeError("a name is a letter or digit, then 2 to 199 of a-z A-Z 0-9 _ . -")
    return text


async def _run(arguments: argparse.Namespace) -> int:
    from trizone.admin_calls import connect_admin
    from trizone.cluster_backups import backup, restore
    from trizone.cluster_backups.copies import open_archive
    from trizone.users import settings_of

    settings = settings_of(local_directory(arguments), arguments.config)
    with open_archive(settings) as store:
        async with connect_admin(settings) as admin:
            if arguments.action == "restore":
                keys = restore.Keys(arguments.key_file, arguments.without_keys)
                await restore.restore_cluster(admin, store, settings, arguments.name, keys)
            elif arguments.list:
                await backup.show_backups(store)
            elif arguments.delete:
                await backup.delete_backup(admin, store, arguments.delete)
            else:
                await backup.back_up_cluster(admin, store, arguments.name)
    return 0
