"""`trizone requests`."""

from __future__ import annotations

import argparse

from trizone.client import connect
from trizone.client.target import add_target, locate, parse_endpoint
from trizone.local.arguments import Parser


def add_request_commands(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add the command to the command line."""
    requests = commands.add_parser("requests", help="show requests as they are answered, until Ctrl-C")
    requests.add_argument("--table", metavar="NAME", help="only requests to this table")
    requests.add_argument("--errors", action="store_true", help="only requests that failed")
    requests.add_argument("--json", action="store_true", help="one JSON object a line")
    add_target(requests, url=parse_endpoint)
    requests.set_defaults(run=_requests)


def _requests(arguments: argparse.Namespace) -> int:
    from trizone.cli.request_watch import watch

    watch(connect(locate(arguments)).routers, table=arguments.table, errors=arguments.errors, as_json=arguments.json)
