"""`trizone regions status`, `compare` and `detach`, which need the running replicators."""

from __future__ import annotations

import argparse
import json
from typing import Any

from trizone.client import connect
from trizone.client.target import add_target, locate, parse_endpoint
from trizone.local.arguments import Parser

_MEMBERS = ("items_here", "items_there", "ranges", "differing", "mended_here", "mended_there", "error")


def add_region_commands(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add the commands to the command line."""
    regions = commands.add_parser("regions", help="look after global tables")
    actions = regions.add_subparsers(dest="action", required=True, metavar="ACTION")
    status = actions.add_parser("status", help="show how far tables' changes have come in other regions")
    status.add_argument("--json", action="store_true", help="for programs")
    status.add_argument("--details", "-v", action="store_true", help="show each direction between two regions")
    status.set_defaults(run=_status)
    compare = actions.add_parser("compare", help="compare a table in all regions now, and mend what differs")
    compare.add_argument("table", help="its name")
    compare.add_argument("--json", action="store_true", help="for programs")
    compare.set_defaults(run=_compare)
    detach = actions.add_parser("detach", help="let one region go on alone with a strong table: two are lost for good")
    detach.add_argument("table", help="its name")
    detach.add_argument("--unsafe", action="store_true", help="do it, and lose what only the other regions had")
    detach.set_defaults(run=_detach)
    add_target(detach, config="a replicator's settings")
    add_target(status, config="a replicator's settings", url=parse_endpoint)
    add_target(compare, config="a replicator's settings")


def _status(arguments: argparse.Namespace) -> int:
    from trizone.cli.region_report import show_status

    return show_status(connect(locate(arguments)).links(), as_json=arguments.json, details=arguments.details)


def _detach(arguments: argparse.Namespace) -> int:
    from trizone.cli.region_detaching import detach

    detach(connect(locate(arguments)), arguments.table, unsafe=arguments.unsafe)
    return 0


def _compare(arguments: argparse.Namespace) -> int:
    """Returns 0 if all regions match or were repaired."""
    lines, failed, rows = [], False, []
    for region, reply in connect(locate(arguments)).compare(arguments.table).items():
        if reply.error:
            failed = True
            lines.append(f"{region}: {reply.error}.")
            rows.append({"region": region, "error": reply.error})
        for each in reply.comparisons:
            failed = failed or bool(each.error)
            rows.append({"region": region, "other": each.region} | {name: getattr(each, name) for name in _MEMBERS})
            lines.append(_comparison_line(region, each))
    print(json.dumps(rows, indent=2) if arguments.json else "\n".join(lines) or "The table has no replicas.")
    return int(failed)


def _comparison_line(region: str, each: Any) -> str:
    if each.error:
        return f"{region} and {each.region}: not compared: {each.error}"
    counts = f"{each.items_here} and {each.items_there} items, {each.ranges} ranges"
    if not each.differing:
        return f"{region} and {each.region} hold the same ({counts})"
    mended = f"mended {each.mended_here} items here and {each.mended_there} there"
    return f"{region} and {each.region} differed in {each.differing} ranges ({counts}); {mended}"
