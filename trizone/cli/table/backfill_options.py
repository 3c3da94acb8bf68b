"""The options of `trizone table backfill` and `trizone table undo-backfill`."""

import argparse
from pathlib import Path

from trizone.toolkit.client.target import add_target
from trizone.toolkit.terminal.arguments import Parser, number_between, region_name

SEGMENTS_MAX = 256


def add_backfill_commands(table: Parser) -> None:
    """Add `backfill` and `undo-backfill` to `trizone table`."""
    command = table.add_subcommand("backfill", "change the items of a table while its application runs", _backfill)
    command.set_defaults(runs_user_code=True)
    add = command.add_argument
    add("table", metavar="TABLE", help="the table's name")
    change = command.add_mutually_exclusive_group()
    change.add_argument(
        "--transform",
        metavar="FILE.py:FUNCTION",
        help="call this function with each item; it returns the new item, or None (default: none)",
    )
    change.add_argument(
        "--set",
        action="append",
        metavar="NAME=TEMPLATE",
        help="set a string attribute from a template, such as 'Sort={Status}#{Date}' (repeatable; default: none)",
    )
    add(
        "--set-json",
        action="append",
        metavar="NAME=JSON",
        help="set an attribute to a value of any type, such as Points=0 (repeatable; default: none)",
    )
    values = command.add_mutually_exclusive_group().add_argument
    values("--if-missing", action="store_true", help="set only the attributes that an item lacks")
    values("--overwrite", action="store_true", help="replace the values that items have, instead of stopping")
    add("--allow-removal", action="store_true", help="let the function remove attributes")
    add(
        "--undo-file",
        type=Path,
        metavar="FILE",
        help="first save each old value in this file, for trizone table undo-backfill (default: none)",
    )
    add("--ask", action="store_true", help="read all items first, and ask before writing if there is a warning")
    add("--dry-run", action="store_true", help="only read, and show sample changes, warnings, units, cost and time")
    add(
        "--sample",
        type=number_between(0, 10**12),
        metavar="N",
        help="read this many items in advance; 0 reads all (default: 1000 for --dry-run, 0 for --ask)",
    )
    add(
        "--checkpoint",
        type=Path,
        metavar="FILE",
        help="save the progress in this file (default: ./TABLE.backfill.json)",
    )
    add("--restart", action="store_true", help="discard the checkpoint, and start from the first item")
    add(
        "--segments",
        type=number_between(1, SEGMENTS_MAX),
        default=8,
        metavar="N",
        help="run this many scans in parallel (default: %(default)s)",
    )
    _add_limits_and_target(command)

    command = table.add_subcommand("undo-backfill", "restore a backfill's values that have not changed since", _undo)
    add = command.add_argument
    add("table", metavar="TABLE", help="the table's name")
    add("file", type=Path, metavar="FILE", help="the backfill's --undo-file")
    extent = command.add_mutually_exclusive_group().add_argument
    extent("--whole-items", action="store_true", help="leave all of an item if any of its values has changed since")
    extent("--each-attribute", action="store_true", help="restore a function's values even if others have changed")
    add("--moved", action="store_true", help="accept another endpoint than the backfill's, if it has the same table")
    add("--dry-run", action="store_true", help="only read, and count what would be restored")
    _add_limits_and_target(command)


def _add_limits_and_target(command: Parser) -> None:
    add = command.add_argument
    units = number_between(1, 10**9)
    add(
        "--write-units",
        type=units,
        required=True,
        metavar="N",
        help="use at most this many write units per second, for the table and its indexes",
    )
    add(
        "--read-units",
        type=units,
        metavar="N",
        help="use at most this many read units per second (default: as many as --write-units)",
    )
    add(
        "--writers",
        type=number_between(1, 256),
        default=16,
        metavar="N",
        help="run this many writes in parallel (default: %(default)s)",
    )
    add(
        "--single-region-writes",
        action="store_true",
        help="confirm that the application writes this global table in no other region meanwhile",
    )
    add(
        "--region",
        type=region_name,
        help="sign for this region (default: the cluster's, the URL's, AWS_REGION or us-east-1)",
    )
    signer = command.add_mutually_exclusive_group()
    signer.add_argument("--profile", metavar="NAME", help="sign with this AWS profile (default: none)")
    signer.add_argument("--aws", action="store_true", help="sign with the AWS SDK's credentials, for any --endpoint")
    add_target(command)


def _backfill(arguments: argparse.Namespace) -> int:
    from trizone.cli.table.backfill import backfill

    return backfill(arguments)


def _undo(arguments: argparse.Namespace) -> int:
    from trizone.cli.table.backfill import undo_backfill

    return undo_backfill(arguments)
