"""The options of `trizone table`. Only the chosen action is imported, from the module of its feature."""

from __future__ import annotations

import argparse

from trizone.cli.backfill.commands import add_backfill_command
from trizone.cli.table_files.commands import add_file_commands
from trizone.cli.table_loading.commands import add_copy_command
from trizone.client.target import add_target, parse_endpoint
from trizone.local.arguments import Parser


def define_table(table: Parser) -> None:
    """Define `trizone table`."""
    actions = table.add_subparsers(dest="action", required=True, metavar="ACTION")
    throttle = actions.add_parser("throttle", help="turn throughput limits on or off for one table")
    throttle.add_argument("table", metavar="NAME")
    throttle.add_argument("mode", choices=("on", "off", "default"), help="default: follow the cluster's mode")
    add_target(throttle)
    throttle.set_defaults(run=_throttle)

    hot = actions.add_parser("hot", help="show the most used and most throttled keys of a table and its indexes")
    hot.add_argument("table", metavar="NAME")
    hot.add_argument("--json", action="store_true", help="as JSON")
    add_target(hot, url=parse_endpoint)
    hot.set_defaults(run=_hot)

    add_file_commands(actions)
    add_copy_command(actions)
    add_backfill_command(actions)


def _throttle(arguments: argparse.Namespace) -> None:
    from trizone.cli.throttling import throttle_table

    throttle_table(arguments)


def _hot(arguments: argparse.Namespace) -> None:
    from trizone.cli.throttling import show_hot_keys

    show_hot_keys(arguments)
