"""Defines `trizone scenario run`, `list` and `show`. A scenario is a timeline of faults; see `trizone.scenario`."""

import argparse
import logging
import os
import signal
from pathlib import Path

from trizone.errors import CommandError
from trizone.scenario.definition import read_scenario, shipped
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, port_number
from trizone.toolkit.terminal.tables import print_table


def define_scenario(scenario: Parser) -> None:
    """Define `trizone scenario`."""

    run = scenario.add_subcommand("run", "run a workload or your program through faults, and check what it saw", _run)
    run.add_argument("file", metavar="FILE", help="a scenario (TOML), or the name of a shipped one")
    program = run.add_argument(
        "program",
        nargs="+",
        metavar="PROGRAM",
        help="the program and its arguments, after -- (default: a built-in workload)",
    )
    program.required = False  # without one, the built-in workload runs
    run.add_argument(
        "--endpoint",
        "--endpoint-url",
        type=parse_endpoint,
        metavar="URL",
        help="use the running cluster at this endpoint (default: a temporary one)",
    )
    run.add_argument(
        "--report", type=Path, metavar="FILE", help="write the report to this file (default: ./NAME-report.html)"
    )
    run.add_argument(
        "--json", type=Path, metavar="FILE", help="also write the report as JSON to this file (default: none)"
    )
    run.add_argument(
        "--port",
        type=port_number,
        default=0,
        help="serve the program's endpoint at this port; 0 takes a free one (default: %(default)s)",
    )
    run.add_argument("--dynamodb-only", action="store_true", help="leave the endpoints of other AWS services alone")

    scenario.add_subcommand("list", "list the shipped scenarios", _list)

    show = scenario.add_subcommand("show", "print a shipped scenario, to start your own from", _show)
    show.add_argument("name", choices=shipped(), metavar="NAME", help="the scenario's name (one of: %(choices)s)")


def _run(arguments: argparse.Namespace) -> int:
    scenario = read_scenario(arguments.file)
    path = arguments.report or Path(f"{scenario.name}-report.html")
    program = arguments.program or []
    if not program and (arguments.port or arguments.dynamodb_only):
        raise CommandError("--port and --dynamodb-only need a program; name a running cluster with --endpoint.")
    inputs = [arguments.file, *filter(os.path.isfile, program)]
    _check_output(path, "--report", inputs)
    if arguments.json:
        _check_output(arguments.json, "--json", [*inputs, str(path)])

    from trizone.scenario.report import publish
    from trizone.scenario.runner import run_scenario

    logging.basicConfig(level=logging.CRITICAL)  # the cluster would log each fault among the program's output
    for number in (signal.SIGTERM, signal.SIGHUP):  # stop the program too
        signal.signal(number, signal.default_int_handler)
    report = run_scenario(scenario, program, arguments.port, arguments.endpoint, dynamodb_only=arguments.dynamodb_only)
    return publish(report, path, arguments.json)


def _check_output(path: Path, option: str, taken: list[str]) -> None:
    """Raise CommandError if a report cannot be written to `path`, or would overwrite a file in `taken`."""
    writable = os.path.isdir(path.parent) and os.access(path if os.path.exists(path) else path.parent, os.W_OK)
    if not writable or os.path.isdir(path) or os.path.realpath(path) in map(os.path.realpath, taken):
        raise CommandError(f"The report cannot be written to {path}; name another file with {option}.")


def _list(_: argparse.Namespace) -> None:
    scenarios = [read_scenario(str(path)) for path in shipped().values()]
    print_table(
        ("name", "seconds", "description"), [(each.name, f"{each.seconds:g}", each.description) for each in scenarios]
    )


def _show(arguments: argparse.Namespace) -> None:
    print(shipped()[arguments.name].read_text(encoding="utf-8"), end="")
