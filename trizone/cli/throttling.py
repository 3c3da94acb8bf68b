"""Runs the commands about throughput limits and hot keys: `trizone throttling`, `table throttle` and `table hot`."""

import argparse
import json
from typing import TYPE_CHECKING, get_args

import msgspec

from trizone.cli.first_region import first_region
from trizone.dynamo.throughput_limits import Mode
from trizone.errors import CommandError
from trizone.toolkit.client import client_for, routers_of
from trizone.toolkit.client.target import add_target
from trizone.toolkit.terminal.arguments import Parser
from trizone.toolkit.terminal.tables import print_table

if TYPE_CHECKING:
    from trizone.cluster.monitoring.hot_keys import HotKey, HotKeys


def define_throttling(command: Parser) -> None:
    """Define `trizone throttling`."""
    command.add_argument(
        "mode",
        nargs="?",
        choices=get_args(Mode.__value__),
        help="the cluster's new mode (default: only show the current one)",
    )
    add_target(command)
    command.set_defaults(run=_switch)


def _switch(arguments: argparse.Namespace) -> None:
    """Set each running region's mode if one is given, then print it and the tables' own settings."""
    from trizone.cluster.clients.commands import Throttling

    regions = client_for(arguments).regions()
    for region in regions:
        mode, tables = region.run(Throttling(arguments.mode))
        if len(regions) > 1:
            print(f"region {region.settings.region}")
        print(f"Throttling: {mode}")
        for line in sorted(f"Table {name}: {switch}" for name, switch in tables.items()):
            print(line)


def throttle_table(arguments: argparse.Namespace) -> None:
    """Turn the throughput limits of one table on or off."""
    from trizone.cluster.clients.commands import ThrottleTable

    is_throttled = client_for(arguments).run(ThrottleTable(arguments.table, arguments.mode))
    print(f"Throttling is {'on' if is_throttled else 'off'} for table {arguments.table}.")


def show_hot_keys(arguments: argparse.Namespace) -> None:
    """Print the most used and most throttled keys of a table and its indexes."""
    table = arguments.table
    found = routers_of(first_region(arguments)).router.hot_keys(table)
    if not found:
        raise CommandError(f"There is no table {table!r}.", code=1)
    if arguments.json:
        print(json.dumps(msgspec.to_builtins(found), indent=2))
        return
    if not any(each.partition_keys for each in found):
        print(f"Table {table} has no recent requests.")
    for hot in found:
        _print_lists(f"index {hot.index}" if hot.index else f"table {table}", hot)


def _print_lists(owner: str, hot: HotKeys) -> None:
    total = hot.traffic_per_second or 1
    for title, keys in (("partition keys", hot.partition_keys), ("items", hot.items)):
        rows = [(f"{key.per_second:.1f}", f"{key.per_second / total:.0%}", key.partition, _text(key)) for key in keys]
        if rows:
            print(f"Most used {title} of {owner}")
            print_table(("traffic/s", "share", "partition", "key"), rows)
            print()
    for title, keys in (("partition keys", hot.throttled_partition_keys), ("items", hot.throttled_items)):
        if keys:
            print(f"Most throttled {title} of {owner}")
            print_table(
                ("events/s", "partition", "key"), [(f"{k.per_second:.2f}", k.partition, _text(k)) for k in keys]
            )
            print()


def _text(hot: HotKey) -> str:
    if hot.key is None:
        return "(start of a Scan)" if hot.scan_start else f"(no stored item; hash {hot.hash})"
    return ", ".join(f"{name}={value}" for name, typed in hot.key.items() for value in typed.values())
