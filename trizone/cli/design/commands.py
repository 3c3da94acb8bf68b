"""The options of `trizone design`. The actions are imported when they run."""

from __future__ import annotations

import argparse
from pathlib import Path

from trizone.local.arguments import Parser, number_between

LOAD_S = 10


def add_design_commands(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add it to the command line."""
    design = commands.add_parser("design", help="try a data model: its keys, access patterns, load and cost")
    actions = design.add_subparsers(dest="action", required=True, metavar="ACTION", parser_class=Parser)

    check = actions.add_parser("check", help="run a design file's access patterns on a temporary cluster")
    check.add_argument("file", type=Path, metavar="FILE", help="the design (TOML)")
    check.add_argument("--load", action="store_true", help="also run the patterns' rates under DynamoDB's limits")
    check.add_argument("--seconds", type=number_between(2, 600), metavar="N", help=f"of --load ({LOAD_S})")
    _add_report_options(check)
    check.set_defaults(run=_check)


def _add_report_options(action: Parser) -> None:
    action.add_argument("--strict", action="store_true", help="exit with 1 on a warning too")
    action.add_argument("--json", action="store_true", help="print the report for programs")


def _check(arguments: argparse.Namespace) -> int:
    from trizone.cli.design.checking import check

    load_s = arguments.seconds or (LOAD_S if arguments.load else 0)
    return check(arguments.file, load_s, strict=arguments.strict, as_json=arguments.json)
