"""The options of `trizone table`. Only the chosen action is imported, from the module of its feature."""

import argparse
import time

from trizone.cli.status import define_tables
from trizone.cli.table.backfill_options import add_backfill_commands
from trizone.cli.table.copy_options import add_copy_command
from trizone.cli.table.file_options import add_file_commands
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser


def define_table(table: Parser) -> None:
    """Define `trizone table`."""
    define_tables(table.add_subcommand("list", "list tables with their keys, sizes and indexes", None))
    describe = table.add_subcommand("describe", "show a table's keys, settings and indexes", _describe)
    delete = table.add_subcommand("delete", "delete a table, after a question if it has items", _delete)
    delete.add_argument("--delete-items", action="store_true", help="do not ask before deleting a table with items")
    for each in (describe, delete):
        each.add_argument("table", metavar="NAME", help="the table's name")
        each.add_argument("--json", action="store_true", help="print the result as JSON")
        add_target(each)

    add_file_commands(table)
    add_copy_command(table)
    add_backfill_commands(table)

    throttle = table.add_subcommand("throttle", "turn throughput limits on or off for one table", _throttle)
    throttle.add_argument("table", metavar="NAME", help="the table's name")
    throttle.add_argument(
        "mode", choices=("on", "off", "default"), help="the table's new mode; with default, it follows the cluster's"
    )
    add_target(throttle)

    discard = table.add_subcommand("discard-stream", "delete the records of a table's disabled streams", _discard)
    discard.add_argument("table", metavar="NAME", help="the table's name")
    which = discard.add_mutually_exclusive_group()
    which.add_argument("--enabled", action="store_true", help="also replace the enabled stream by a new, empty one")
    which.add_argument("--deleted", action="store_true", help="take the deleted tables of this name instead")
    add_target(discard)

    hot = table.add_subcommand("hot", "show the most used and most throttled keys of a table and its indexes", _hot)
    hot.add_argument("table", metavar="NAME", help="the table's name")
    hot.add_argument("--json", action="store_true", help="print the result as JSON")
    add_target(hot, url=parse_endpoint)


def _describe(arguments: argparse.Namespace) -> None:
    from trizone.cli.table.actions import describe_table

    describe_table(arguments)


def _delete(arguments: argparse.Namespace) -> None:
    from trizone.cli.table.actions import delete_table

    delete_table(arguments)


def _discard(arguments: argparse.Namespace) -> None:
    from trizone.cluster.clients.commands import DiscardStreams
    from trizone.toolkit.client import client_for

    command = DiscardStreams(arguments.table, time.time() if arguments.enabled else 0.0, arguments.deleted)
    for label in client_for(arguments).run(command):
        print(f"The stream {label} of table {arguments.table} is discarded.")


def _throttle(arguments: argparse.Namespace) -> None:
    from trizone.cli.throttling import throttle_table

    throttle_table(arguments)


def _hot(arguments: argparse.Namespace) -> None:
    from trizone.cli.throttling import show_hot_keys

    show_hot_keys(arguments)
