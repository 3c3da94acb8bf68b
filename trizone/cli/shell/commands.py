"""Defines and starts `trizone sql` and `trizone demo`."""

import argparse
import os
import sys
from typing import TYPE_CHECKING

from trizone.cli.first_region import first_region
from trizone.cli.shell.options import FORMATS, ShellOptions
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.target import Endpoint, add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, port_number

if TYPE_CHECKING:
    from trizone.cli.shell.shell import Shell
    from trizone.toolkit.client.cluster_routers import ClusterRouters


def define_sql(sql: Parser) -> None:
    """Define `trizone sql`."""
    _add_shared_options(sql)
    sql.add_argument("--no-history", action="store_true", help="neither read nor write the file of earlier statements")
    add_target(sql, url=_endpoint)
    sql.set_defaults(run=_sql)


def define_demo(demo: Parser) -> None:
    """Define `trizone demo`."""
    _add_shared_options(demo)
    demo.add_argument(
        "--port",
        type=port_number,
        default=0,
        help="serve the endpoint at this port; 0 takes a free one (default: %(default)s)",
    )
    demo.set_defaults(run=_demo)


def _endpoint(text: str) -> Endpoint:
    if os.path.isfile(text):
        raise argparse.ArgumentTypeError(f"{text!r} is a file; run its statements with trizone sql < FILE")
    return parse_endpoint(text)


def _add_shared_options(command: Parser) -> None:
    command.add_argument(
        "--execute",
        "-e",
        action="append",
        metavar="STATEMENTS",
        help="run these statements and exit (repeatable; default: read them from the terminal or a pipe)",
    )
    output = command.add_mutually_exclusive_group()
    output.add_argument(
        "--format", choices=FORMATS, help="write results in this format (default: table at the prompt, else json)"
    )
    output.add_argument(
        "--json", dest="format", action="store_const", const="json", help="write results as with --format json"
    )
    command.add_argument("--eventual", action="store_true", help="read with eventual consistency, at half the capacity")
    warnings = command.add_mutually_exclusive_group()
    warnings.add_argument(
        "--fail-on-warning", action="store_true", help="also stop before a read with a likely mistake"
    )
    warnings.add_argument(
        "--ignore-warnings",
        action="store_true",
        help='make a write despite a likely mistake, such as a "string" in double quotes',
    )


def _sql(arguments: argparse.Namespace) -> None:
    shell = _shell(routers_of(first_region(arguments)), arguments)
    if not _is_interactive(arguments):
        _run_batch(shell, arguments)
        return
    from trizone.cli.shell.prompt import converse, history_in_file, history_in_memory

    print(f"Connected to Trizone at {shell.endpoint}. End each statement with a semicolon.")
    print("Tab completes names, \\help lists the commands, and \\quit ends the shell.")
    converse(shell, history_in_memory() if arguments.no_history else history_in_file())


def _demo(arguments: argparse.Namespace) -> None:
    from trizone.cli.shell.demo_cluster import temporary_cluster

    if _is_interactive(arguments):
        print("Starting a temporary cluster in three zones...", flush=True)
    with temporary_cluster(arguments.port) as directory:
        from trizone.cli.shell import demo

        shell = _shell(routers_of(directory), arguments)
        demo.prepare(shell)
        if not _is_interactive(arguments):
            _run_batch(shell, arguments)
            return
        from trizone.cli.shell.prompt import converse, history_in_memory

        steps = demo.greet(shell)
        converse(shell, history_in_memory(steps))
        print("Removing the cluster and its data.", flush=True)


def _is_interactive(arguments: argparse.Namespace) -> bool:
    return arguments.execute is None and sys.stdin.isatty() and sys.stdout.isatty()


def _shell(cluster: ClusterRouters, arguments: argparse.Namespace) -> Shell:
    from trizone.cli.shell.backslash import COMMANDS
    from trizone.cli.shell.shell import Shell

    default_format = "table" if _is_interactive(arguments) else "json"
    options = ShellOptions(
        arguments.format or default_format, not arguments.eventual, arguments.ignore_warnings, arguments.fail_on_warning
    )
    return Shell(cluster, options, COMMANDS)


def _run_batch(shell: Shell, arguments: argparse.Namespace) -> None:
    from trizone.cli.shell.batch import run_input, run_texts

    if arguments.execute is None:
        run_input(shell)
    else:
        run_texts(shell, arguments.execute)
