"""Defines the arguments of `trizone cluster backup`, `trizone cluster restore` and `trizone archive`."""

import argparse
import asyncio
import re
import time
from datetime import UTC, datetime
from pathlib import Path

from trizone.toolkit.client.target import Endpoint, add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, duration, number_between

KEEP_MAX = 1_000
CLOCKS_DIFFER_S = 60
"""How far in the future --time may be, because the cluster's clock may be ahead of this machine's."""


def add_backup_commands(cluster: Parser) -> None:
    """Add `backup` and `restore` to `trizone cluster`."""
    backup = cluster.add_subcommand(
        "backup", "back up all tables, users, policies and stacks to the archive", _back_up_or_restore
    )
    choice = backup.add_mutually_exclusive_group()
    choice.add_argument("name", nargs="?", type=_name, help="the new backup's name (default: the date and time)")
    choice.add_argument("--list", action="store_true", help="show what the archive can restore")
    choice.add_argument(
        "--delete",
        type=_full_name,
        metavar="NAME",
        help="delete this backup instead; another cluster's is named CLUSTER/NAME (default: none)",
    )
    choice.add_argument(
        "--keep",
        type=number_between(1, KEEP_MAX),
        metavar="N",
        help="take a scheduled backup, and delete the scheduled ones before the last N (default: a manual backup)",
    )
    choice.add_argument("--unschedule", action="store_true", help="expect no more scheduled backups, and delete none")
    backup.add_argument(
        "--max-age",
        type=_positive_duration,
        metavar="TIME",
        help="warn once the newest scheduled backup is this old, such as 26h (default: as before, at first never)",
    )
    backup.add_argument(
        "--unless-within",
        type=_positive_duration,
        metavar="TIME",
        help="take no scheduled backup if a good one is this recent (default: always take one)",
    )
    restore = cluster.add_subcommand("restore", "fill a new cluster from the archive", _back_up_or_restore)
    restore.add_argument(
        "name", nargs="?", type=_full_name, help="a backup's NAME or CLUSTER/NAME (default: the latest state)"
    )
    restore.add_argument(
        "--time",
        type=_time,
        help="restore the tables as of this time, such as 2026-12-25T14:30:00Z (default: the backup's, or the latest)",
    )
    keys = restore.add_mutually_exclusive_group()
    keys.add_argument(
        "--key-file",
        type=Path,
        metavar="FILE",
        help="decrypt access keys with this key file of the former cluster (default: none)",
    )
    keys.add_argument("--without-keys", action="store_true", help="restore users without their access keys")
    restore.add_argument("--json", action="store_true", help="list what was restored and disabled, as JSON")
    for parser in (backup, restore):
        add_target(parser, config="a router's settings")


def define_archive(archive: Parser) -> None:
    """Add the arguments of `trizone archive`."""
    verify = archive.add_subcommand("verify", "show what can be restored, and each missing or damaged object", _verify)
    verify.add_argument("--read-data", action="store_true", help="read every object and check its checksums")
    verify.add_argument(
        "--archive",
        metavar="URL",
        help="check all of this archive or folder, without a cluster (default: the cluster's archive)",
    )
    verify.add_argument(
        "--set",
        type=_setting,
        metavar="NAME=VALUE",
        action="append",
        default=[],
        help="apply a setting for reaching the archive, such as s3_endpoint (repeatable; default: none)",
    )
    verify.add_argument("--json", action="store_true", help="print the result as JSON")
    add_target(verify, url=_endpoint)


def _back_up_or_restore(arguments: argparse.Namespace) -> None:
    from trizone.cli.cluster_backups.backup_commands import advice_after_interruption, run
    from trizone.toolkit.terminal.progress import warn

    try:
        asyncio.run(run(arguments))
    except KeyboardInterrupt:
        if advice := advice_after_interruption(arguments):
            warn(f"Interrupted. {advice}")
        raise


def _verify(arguments: argparse.Namespace) -> int:
    from trizone.cli.cluster_backups.verify_command import verify_archive

    return verify_archive(arguments)


def _positive_duration(text: str) -> float:
    if not (seconds := duration(text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a time above 0, such as 26h")
    return seconds


def _endpoint(text: str) -> Endpoint:
    try:
        return parse_endpoint(text)
    except argparse.ArgumentTypeError as error:
        raise argparse.ArgumentTypeError(f"{error}; name a folder or a bucket with --archive") from None


def _setting(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=VALUE")
    return name, value


def _time(text: str) -> int:
    """Convert seconds since the epoch or ISO 8601 to milliseconds. Without a zone it is UTC, as commands print it."""
    try:
        if re.fullmatch(r"[0-9]{9,}(\.[0-9]+)?", text):
            seconds = float(text)
        else:
            moment = datetime.fromisoformat(text.removesuffix(" UTC"))
            seconds = moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
    except ValueError, OverflowError:
        raise argparse.ArgumentTypeError(f"{text!r} is not a time, such as 2026-12-25T14:30:00Z") from None
    if not 0 < seconds <= time.time() + CLOCKS_DIFFER_S:
        raise argparse.ArgumentTypeError(f"{text!r} is in the future or before 1970; without a zone, a time is UTC")
    return int(round(seconds * 1000, 2))  # rounded first, so that a float's error does not cost a millisecond


def _full_name(text: str) -> str:
    """Validate a backup's name in the form NAME or CLUSTER/NAME."""
    root, slash, name = text.rpartition("/")
    if slash and not root:
        raise argparse.ArgumentTypeError("another cluster's backup is named CLUSTER/NAME")
    return root + slash + _name(name)


def _name(text: str) -> str:
    if not re.fullmatch(r"[a-zA-Z0-9][a-zA-Z0-9_.-]{2,199}", text):
        raise argparse.ArgumentTypeError("a name is a letter or digit, then 2 to 199 of a-z A-Z 0-9 _ . -")
    return text
