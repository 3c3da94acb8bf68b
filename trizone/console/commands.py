"""`trizone console`."""

from __future__ import annotations

import argparse
import contextlib
import os
from pathlib import Path

from trizone.cli.up import add_console_port
from trizone.client.target import Endpoint, add_target, locate, parse_endpoint
from trizone.errors import CommandError
from trizone.local.arguments import Parser


def add_console_command(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add the command to the command line."""
    console = commands.add_parser("console", help="serve a web console for a running cluster, on loopback")
    add_console_port(console)
    add_target(console, endpoint=True)
    console.set_defaults(run=_console)


def _console(arguments: argparse.Namespace) -> int:
    from trizone.client import endpoint_client
    from trizone.client.status import endpoint_status
    from trizone.console.session import ConsoleSession
    from trizone.launcher.console import ConsoleListener, check_installed

    check_installed()
    target = locate(arguments)
    endpoint = endpoint_client.get(_endpoint_of(target) if isinstance(target, Path) else target, "/")[0]
    region = os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION") or "us-east-1"
    with contextlib.suppress(CommandError):  # under auth = enforce, only admins may ask
        region = endpoint_status(endpoint).region
    with contextlib.closing(ConsoleSession(endpoint, region)) as anonymous:
        listener = ConsoleListener(arguments.console_port, endpoint.port, enforces=bool(anonymous.refusal()))
    from trizone.console.server import serve

    print(f"The console is at {listener.link}  (for {endpoint})\n\nCtrl-C stops it.", flush=True)
    with contextlib.suppress(KeyboardInterrupt):
        serve(listener.socket, endpoint, region, listener.token)
    return 0


def _endpoint_of(data: Path) -> Endpoint:
    """The port that all routers share, because copied commands name it."""
    from trizone.client.status import router_endpoints
    from trizone.local.data_directory import DataDirectory

    first, run = router_endpoints(data)[0], DataDirectory(data).run_file()
    return parse_endpoint(run.endpoint) if run else first
