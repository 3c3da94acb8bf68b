"""`trizone scenario run`, `list` and `show`."""

from __future__ import annotations

import argparse
import logging
import os
import signal
from pathlib import Path

from trizone.errors import CommandError, explaining_os_errors
from trizone.local.arguments import Parser, port_number
from trizone.local.terminal import print_table, printable
from trizone.scenario.definition import read_scenario, shipped


def define_scenario(scenario: Parser) -> None:
    """Define `trizone scenario`."""

    run = scenario.add_subcommand("run", "run a program against a new cluster, and check what it saw", _run)
    run.add_argument("file", metavar="FILE", help="a scenario (TOML), or the name of a shipped one")
    run.add_argument("program", nargs="+", metavar="PROGRAM", help="the program and its arguments, after --")
    run.add_argument(
        "--report", type=Path, metavar="FILE", help="write the report to this file (default: ./NAME-report.html)"
    )
    run.add_argument("--port", type=port_number, default=0, help="serve the endpoint at this port; 0 takes a free one")
    run.add_argument("--dynamodb-only", action="store_true", help="leave the endpoints of other AWS services alone")

    scenario.add_subcommand("list", "list the shipped scenarios", _list)

    show = scenario.add_subcommand("show", "print a shipped scenario, to start your own from", _show)
    show.add_argument("name", choices=shipped(), help="the scenario's name")


def _run(arguments: argparse.Namespace) -> int:
    scenario = read_scenario(arguments.file)
    path = arguments.report or Path(f"{scenario.name}-report.html")
    writable = os.path.isdir(path.parent) and os.access(path if os.path.exists(path) else path.parent, os.W_OK)
    inputs = [arguments.file, *filter(os.path.isfile, arguments.program)]
    if not writable or os.path.isdir(path) or os.path.realpath(path) in map(os.path.realpath, inputs):
        raise CommandError(f"The report cannot be written to {path}; name another file with --report.")

    from trizone.local.output_files import write_output
    from trizone.scenario.report import CHECK_COLUMNS, check_rows, html_report, totals
    from trizone.scenario.runner import run_scenario
    from trizone.scenario.verdicts import checks_of

    logging.basicConfig(level=logging.CRITICAL)  # the cluster would log each fault among the program's output
    for number in (signal.SIGTERM, signal.SIGHUP):  # stop the program too
        signal.signal(number, signal.default_int_handler)
    run = run_scenario(scenario, arguments.program, arguments.port, dynamodb_only=arguments.dynamodb_only)
    checks = list(checks_of(run))
    print_table(CHECK_COLUMNS, check_rows(checks))
    with explaining_os_errors(f"The report cannot be written to {path}"):
        write_output(path, html_report(run, checks).encode(errors="replace"), replaces=True)
    print(f"{totals(run)} The report is in {printable(str(path))}.")
    return 0 if all(each.passed for each in checks) else 1


def _list(_: argparse.Namespace) -> None:
    scenarios = [read_scenario(str(path)) for path in shipped().values()]
    print_table(
        ("name", "seconds", "description"), [(each.name, f"{each.seconds:g}", each.description) for each in scenarios]
    )


def _show(arguments: argparse.Namespace) -> None:
    print(shipped()[arguments.name].read_text(encoding="utf-8"), end="")
