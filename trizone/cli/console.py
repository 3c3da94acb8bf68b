"""Defines and runs `trizone console`, which serves the web console for a cluster that is already running."""

import argparse
import contextlib
import os

from trizone.cli.up import add_console_port
from trizone.errors import ClientError
from trizone.toolkit.client import client_for, connect
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser


def define_console(console: Parser) -> None:
    """Define `trizone console`."""
    add_console_port(console)
    add_target(console, url=parse_endpoint)
    console.set_defaults(run=_console)


def _console(arguments: argparse.Namespace) -> None:
    """Find the cluster's endpoint and region, and serve the console until Ctrl-C."""
    from trizone.console.session import ConsoleSession
    from trizone.operator_tools.launcher.console import ConsoleListener, check_installed

    check_installed()
    client = client_for(arguments)
    # Export the cluster's AWS_REGION and AWS_CA_BUNDLE for the console's sessions, their child processes, and the
    # commands that it offers for copying.
    os.environ.update(client.router.variables)
    endpoint = connect(client.endpoint()).router.probe()
    region = os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION") or "us-east-1"
    with contextlib.suppress(ClientError):  # under auth = enforce, only admins may ask
        region = connect(endpoint).status().region
    with contextlib.closing(ConsoleSession(endpoint, region)) as anonymous:
        # If the cluster refuses a session that has not signed in, it enforces authentication.
        listener = ConsoleListener(arguments.console_port, endpoint.port, enforces=bool(anonymous.refusal()))
    from trizone.console.server import serve  # it fails unless the console's extra is installed

    print(f"The console is at {listener.link}  (for {endpoint})\n\nCtrl-C stops it.", flush=True)
    with contextlib.suppress(KeyboardInterrupt):
        serve(listener.socket, endpoint, region, listener.token)
