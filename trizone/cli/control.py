"""The commands that control what `trizone up` or `run` has started: `stop`, `logs`, `reset` and `clock`."""

import argparse
import re
import sys
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from trizone.cli.guidance.other_clusters import other_cluster
from trizone.errors import CommandError
from trizone.operator_tools.launcher.background import launchers_holding, stop
from trizone.operator_tools.launcher.logs import show_logs
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.server_routes import CLOCK_PATH, RESET_PATH, AdvanceRequest, ClockReply, ResetRequest
from trizone.toolkit.client.target import DATA_DEFAULT, add_target, local_directory, locate
from trizone.toolkit.local.data_directory import clusters_in
from trizone.toolkit.local.discovery import launchers_at, launchers_started_in
from trizone.toolkit.local.ports import HOST
from trizone.toolkit.terminal.arguments import Parser, duration, number_between
from trizone.toolkit.terminal.text import printable


def define_stop(stop: Parser) -> None:
    """Define `trizone stop`."""
    add_target(stop, config="a settings file in its data directory")
    stop.set_defaults(run=_stop)


def define_logs(logs: Parser) -> None:
    """Define `trizone logs`."""
    logs.add_argument(
        "names", nargs="*", metavar="PROCESS", help="a process's name or its beginning, such as router (default: all)"
    )
    logs.add_argument("--follow", "-f", action="store_true", help="show new lines until the cluster stops")
    logs.add_argument(
        "--lines",
        "-n",
        type=number_between(0, sys.maxsize),
        default=100,
        metavar="N",
        help="show this many of the last lines (default: %(default)s)",
    )
    add_target(logs, config="a settings file in its data directory")
    logs.set_defaults(run=_logs)


def define_reset(reset: Parser) -> None:
    """Define `trizone reset`."""
    reset.add_argument("--empty", action="store_true", help="leave out the server's seed and stack")
    _add_server_options(reset)
    reset.set_defaults(run=_reset)


def define_clock(clock: Parser) -> None:
    """Define `trizone clock`."""
    advance = clock.add_subcommand(
        "advance", "move the clock forward, and wait for items to expire and streams to be trimmed", _advance
    )
    advance.add_argument(
        "seconds", type=duration, metavar="TIME", help="a number of seconds, or a time such as 15m, 2h or 30d"
    )
    _add_server_options(advance)


def _add_server_options(command: Parser) -> None:
    command.add_argument(
        "--key", type=_key, help="affect only this access key, on a server with --isolate (default: all keys)"
    )
    add_target(command)


def _stop(arguments: argparse.Namespace) -> None:
    if not (launchers := _launchers_at_endpoint(arguments)):
        data = local_directory(arguments).absolute()
        if not (launchers := _launchers_in(data)):
            print(printable(f"The cluster in {data} is not running.{other_cluster()}"))
            return
    stop(launchers)
    print("Trizone has stopped.")


def _launchers_at_endpoint(arguments: argparse.Namespace) -> set[int]:
    """Return the launcher that --port or --endpoint names. Its folder may be gone, or belong to another by now."""
    if arguments.data is not DATA_DEFAULT:
        return set()
    if arguments.endpoint:
        return launchers_at(arguments.endpoint.host, arguments.endpoint.port)
    return launchers_at(HOST, arguments.port) if arguments.port else set()


def _launchers_in(data: Path) -> set[int]:
    """Return the launchers that were started with this folder, and those that hold it. Raises CommandError."""
    started = launchers_started_in(data)
    try:
        return started | launchers_holding(clusters_in(data))
    except CommandError:  # the folder is gone, empty or damaged
        if not started:
            raise
        return started


def _logs(arguments: argparse.Namespace) -> None:
    show_logs(clusters_in(local_directory(arguments)), arguments.names, arguments.lines, follow=arguments.follow)


def _reset(arguments: argparse.Namespace) -> None:
    _ask(arguments, RESET_PATH, ResetRequest(arguments.empty), dict)
    print(f"The tables of the key {arguments.key} are reset." if arguments.key else "The whole server is reset.")


def _advance(arguments: argparse.Namespace) -> None:
    now = _ask(arguments, CLOCK_PATH, AdvanceRequest(arguments.seconds), ClockReply).now
    print(f"The server's time is {datetime.fromtimestamp(now, UTC):%Y-%m-%d %H:%M:%S} UTC.")


def _ask[Reply](arguments: argparse.Namespace, path: str, request: object, kind: type[Reply]) -> Reply:
    """Send a control request to the test server, for --key if given, and decode the reply as `kind`."""
    from trizone.toolkit.client.router_client import COMMAND_TIMEOUT_S  # stop and logs need no client

    # Send it unsigned. A server with --isolate would otherwise apply it only to the signature's access key.
    router = routers_of(locate(arguments), {"AWS_ACCESS_KEY_ID": ""}).router
    prefix = f"/key/{arguments.key}" if arguments.key else ""
    return router.ask(kind, "PUT", prefix + path, msgspec.json.encode(request), COMMAND_TIMEOUT_S)


def _key(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9_.+=@:-]+", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not an access key")
    return text
