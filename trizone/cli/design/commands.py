"""The options of `trizone design`. The actions are imported when they run."""

import argparse
import logging
from pathlib import Path

from trizone.cli.first_region import first_region
from trizone.cli.stacks.commands import FILE_HELP, add_template_options
from trizone.errors import CommandError
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.target import DATA_DEFAULT, add_target
from trizone.toolkit.terminal.arguments import Parser, number_between, positive_number

LOAD_S = 10
SCALE_MAX = 1e9


def define_design(design: Parser) -> None:
    """Define `trizone design`."""

    init = design.add_subcommand("init", "write a design file from a model, a template or live tables", _init)
    init.add_argument(
        "source", type=Path, nargs="?", metavar="SOURCE", help=f"a NoSQL Workbench model, a schema file, {FILE_HELP}"
    )
    init.add_argument(
        "--table",
        action="append",
        default=[],
        metavar="NAME",
        help="read this live table instead of SOURCE (repeatable; default: none)",
    )
    init.add_argument(
        "-o", "--output", type=Path, metavar="FILE", help="write the design to this file (default: standard output)"
    )
    init.add_argument("--force", action="store_true", help="replace the output file if it exists")
    add_template_options(init)
    add_target(init)

    check = design.add_subcommand("check", "run a design file's access patterns on a temporary cluster", _check)
    check.add_argument("file", type=Path, metavar="FILE", help="the design file, in TOML")
    check.add_argument("--load", action="store_true", help="also run the patterns' rates under DynamoDB's limits")
    check.add_argument(
        "--seconds",
        type=number_between(2, 600),
        metavar="N",
        help=f"run --load for this many seconds (default: {LOAD_S})",
    )
    _add_report_options(check)

    advise = design.add_subcommand(
        "advise", "report the costs and problems in the requests of a cluster or a program", _advise
    )
    advise.add_argument(
        "program",
        nargs="*",
        metavar="COMMAND",
        help="a command to run against a temporary cluster, after -- (default: watch a running cluster)",
    )
    advise.add_argument(
        "--seconds",
        type=number_between(1, 10**7),
        metavar="N",
        help="watch the cluster for this many seconds (default: until Ctrl-C)",
    )
    advise.add_argument(
        "--scale",
        type=positive_number(SCALE_MAX),
        metavar="N",
        help="multiply the observed rates by this factor (default: 1)",
    )
    advise.add_argument(
        "--prices",
        type=Path,
        metavar="FILE",
        help="read prices from this TOML file, such as a design (default: the built-in prices)",
    )
    _add_report_options(advise)
    add_target(advise)


def _add_report_options(action: Parser) -> None:
    action.add_argument("--strict", action="store_true", help="exit with 1 on a warning too")
    action.add_argument("--json", action="store_true", help="print the report as JSON")


def _hide_cluster_warnings() -> None:
    """Keep the temporary cluster from reporting slow requests among the command's output, as on a busy machine."""
    logging.basicConfig(level=logging.ERROR, format="%(message)s")


def _check(arguments: argparse.Namespace) -> int:
    from trizone.cli.design.checking import check

    _hide_cluster_warnings()
    load_s = arguments.seconds or (LOAD_S if arguments.load else 0)
    return check(arguments.file, load_s, strict=arguments.strict, as_json=arguments.json)


def _init(arguments: argparse.Namespace) -> int:
    if (arguments.source is None) == (not arguments.table):  # neither or both
        raise CommandError("Give either a file as SOURCE, or the name of a live table with --table.")
    if arguments.source and _names_a_cluster(arguments):
        raise CommandError("A file needs no cluster; to read a live table, give --table instead of SOURCE.")
    from trizone.cli.design.drafting import init

    return init(arguments)


def _advise(arguments: argparse.Namespace) -> int:
    if arguments.program and (arguments.seconds or _names_a_cluster(arguments)):
        raise CommandError("A command gets a temporary cluster and runs to its end; name no cluster and no --seconds.")
    if arguments.program and arguments.program[0].startswith(("http://", "https://")):
        raise CommandError("To watch a cluster, give its URL with --endpoint.")
    from trizone.cli.design.advising import AdviceOptions, advise_on_cluster, advise_on_command, read_prices

    _hide_cluster_warnings()
    options = AdviceOptions(read_prices(arguments.prices), arguments.scale, arguments.strict, arguments.json)
    if arguments.program:
        return advise_on_command(arguments.program, options)
    return advise_on_cluster(routers_of(first_region(arguments)).routers, arguments.seconds, options)


def _names_a_cluster(arguments: argparse.Namespace) -> bool:
    return bool(arguments.data is not DATA_DEFAULT or arguments.port or arguments.config or arguments.endpoint)
