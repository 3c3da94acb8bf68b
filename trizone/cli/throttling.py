"""`trizone throttling`, `trizone table throttle` and `trizone table hot`."""

from __future__ import annotations

import argparse

from trizone.client import connect
from trizone.client.target import add_target, locate, parse_endpoint
from trizone.local.arguments import Parser

MODES = ("off", "dynamodb")


def add_throttling_command(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add `trizone throttling`."""
    command = commands.add_parser("throttling", help="show or change whether DynamoDB's throughput limits apply")
    command.add_argument("mode", nargs="?", choices=MODES, help="the cluster's new mode")
    add_target(command)
    command.set_defaults(run=_switch)


def add_throttle_actions(actions: argparse._SubParsersAction[Parser]) -> None:
    """Add `throttle` and `hot` to `trizone table`."""
    throttle = actions.add_parser("throttle", help="turn throughput limits on or off for one table")
    throttle.add_argument("table", metavar="NAME")
    throttle.add_argument("mode", choices=("on", "off", "default"), help="default: follow the cluster's mode")
    add_target(throttle)
    throttle.set_defaults(run=_switch_table)

    hot = actions.add_parser("hot", help="show the most used and most throttled keys of a table and its indexes")
    hot.add_argument("table", metavar="NAME")
    hot.add_argument("--json", action="store_true", help="as JSON")
    add_target(hot, url=parse_endpoint)
    hot.set_defaults(run=_hot)


def _switch(arguments: argparse.Namespace) -> int:
    from trizone.cluster.clients.commands import Throttling

    mode, tables = connect(locate(arguments)).run(Throttling(arguments.mode))
    print(f"Throttling: {mode}", *sorted(f"Table {name}: {switch}" for name, switch in tables.items()), sep="\n")
    return 0


def _switch_table(arguments: argparse.Namespace) -> int:
    from trizone.cluster.clients.commands import ThrottleTable

    is_throttled = connect(locate(arguments)).run(ThrottleTable(arguments.table, arguments.mode))
    print(f"Throttling is {'on' if is_throttled else 'off'} for table {arguments.table}.")
    return 0


def _hot(arguments: argparse.Namespace) -> int:
    from trizone.cli.hot_key_report import print_hot_keys

    print_hot_keys(connect(locate(arguments)).router.hot_keys(arguments.table), arguments.table, as_json=arguments.json)
    return 0
