"""`trizone throttling`, `trizone table throttle` and `trizone table hot`."""

from __future__ import annotations

import argparse

from trizone.client.target import add_target, local_directory, locate
from trizone.local.arguments import Parser

MODES = ("off", "dynamodb")


def add_throttling_command(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add `trizone throttling`."""
    command = commands.add_parser("throttling", help="show or change whether DynamoDB's throughput limits apply")
    command.add_argument("mode", nargs="?", choices=MODES, help="the cluster's new mode")
    add_target(command, config="a router's settings")
    command.set_defaults(run=_switch, table=None)


def add_throttle_actions(actions: argparse._SubParsersAction[Parser]) -> None:
    """Add `throttle` and `hot` to `trizone table`."""
    throttle = actions.add_parser("throttle", help="turn throughput limits on or off for one table")
    throttle.add_argument("table", metavar="NAME")
    throttle.add_argument("mode", choices=("on", "off", "default"), help="default: follow the cluster's mode")
    add_target(throttle, config="a router's settings")
    throttle.set_defaults(run=_switch)

    hot = actions.add_parser("hot", help="show the most used and most throttled keys of a table and its indexes")
    hot.add_argument("table", metavar="NAME")
    hot.add_argument("--json", action="store_true", help="as JSON")
    add_target(hot, endpoint=True)
    hot.set_defaults(run=_hot)


def _switch(arguments: argparse.Namespace) -> int:
    import asyncio

    from trizone.client.throttle_switch import switch_cluster, switch_table
    from trizone.client.users import settings_of

    settings = settings_of(local_directory(arguments), arguments.config)
    if arguments.table is None:
        print(asyncio.run(switch_cluster(settings, arguments.mode)))
    else:
        print(asyncio.run(switch_table(settings, arguments.table, arguments.mode)))
    return 0


def _hot(arguments: argparse.Namespace) -> int:
    from trizone.cli.hot_key_report import print_hot_keys

    print_hot_keys(locate(arguments), arguments.table, as_json=arguments.json)
    return 0
