"""The commands of the test server: `trizone run`, `reset`, `clock`, and the end of `up --single-process`."""

from __future__ import annotations

import argparse
import os
import re
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from functools import partial
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Final, TypeVar

from trizone.cli.stacks.commands import add_template_options, template_words
from trizone.client import connect
from trizone.client.target import DATA_DEFAULT, add_target, locate
from trizone.cluster.runtime.imports import without_garbage_collection
from trizone.errors import CommandError
from trizone.local.arguments import Parser, number_between, region_name, setting
from trizone.local.aws_environment import region_in

if TYPE_CHECKING:
    from trizone.client.router_client import RouterClient
    from trizone.launcher.options import UpOptions
    from trizone.single_process.options import ServerOptions

ISOLATE_HELP: Final = "keep separate tables for each access key and region"
NEEDS_PROCESSES: Final = {
    **dict.fromkeys(("data", "regions", "leaders", "credentials", "key_file", "encryption_key_file"), (None,)),
    **dict.fromkeys(("tls", "encrypt", "dax"), (False,)),
    **dict.fromkeys(("nodes_per_zone", "auto_admins", "routers"), (None, 1)),
    "dax_port": (None,),
    "auth": (None, "off"),
}
"""Options of `trizone up`, with the only values that a single process supports."""
_UNIT_SECONDS: Final = {"": 1, "s": 1, "m": 60, "h": 3_600, "d": 86_400}
_Reply = TypeVar("_Reply")


def add_server_commands(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add the commands to the command line."""
    run = commands.add_parser("run", help="run a command, such as your tests, against a temporary server")
    run.add_argument("--isolate", action="store_true", help=ISOLATE_HELP)
    run.add_argument("--port", type=number_between(0, 65_535), default=0, help="the endpoint's port (a free one)")
    run.add_argument("--region", type=region_name, help="the region of server and command (AWS_REGION, or us-east-1)")
    run.add_argument("--seed", type=Path, metavar="FOLDER", help="load its files into tables first")
    run.add_argument("--stack", type=Path, metavar="FILE", help="deploy this template first")
    add_template_options(run)
    run.add_argument(
        "--set", type=setting, action="append", default=[], metavar="NAME=VALUE", help="a setting; may be repeated"
    )
    run.add_argument("program", nargs=argparse.REMAINDER, metavar="-- COMMAND", help="the command and its arguments")
    run.set_defaults(run=_run)

    reset = commands.add_parser("reset", help="return a test server to its seed, or empty it")
    reset.add_argument("--empty", action="store_true", help="leave out the server's seed and stack")
    reset.set_defaults(run=_reset)

    clock = commands.add_parser("clock", help="move a test server's clock")
    advance = clock.add_subparsers(required=True, metavar="ACTION").add_parser(
        "advance", help="move it forward, and wait until items have expired and streams are trimmed"
    )
    advance.add_argument("seconds", type=_duration, metavar="TIME", help="seconds, or a time such as 15m, 2h or 30d")
    advance.set_defaults(run=_advance)
    for command in (reset, advance):
        command.add_argument("--key", type=_key, help="with --isolate, only for this access key (all keys)")
        add_target(command)


def up_single_process(arguments: argparse.Namespace, up: UpOptions, on_ready: Callable[[], None]) -> int:
    """Serve until a signal comes. Raises CommandError."""
    for name, supported in NEEDS_PROCESSES.items():
        if getattr(arguments, name) not in supported:
            raise CommandError(f"--{name.replace('_', '-')} does not go with --single-process.")
    with without_garbage_collection():
        import uvloop

        from trizone.single_process.server import serve_until_signal
    uvloop.run(serve_until_signal(up, _options(arguments, up.region or "us-east-1"), on_ready))
    return 0


def _run(arguments: argparse.Namespace) -> int:
    command = arguments.program[1:] if arguments.program[:1] == ["--"] else arguments.program
    if not command:
        raise CommandError("Name the command, as in: trizone run -- npm test")
    with without_garbage_collection():
        import uvloop

        from trizone.launcher.options import UpOptions
        from trizone.single_process.program import run_program
    up = UpOptions(DATA_DEFAULT, arguments.port, stack=tuple(template_words(arguments)), seed=arguments.seed)
    arguments.set = [("root_status", "400"), *arguments.set]
    region = arguments.region or os.environ.get("AWS_REGION") or region_in(os.environ)
    return int(uvloop.run(run_program(command, up, _options(arguments, region))))


def _options(arguments: argparse.Namespace, region: str) -> ServerOptions:
    from trizone.single_process.options import ServerOptions

    prepare = partial(_prepare, arguments, count()) if arguments.stack or arguments.seed else None
    return ServerOptions(region, "keys" if arguments.isolate else "", settings=dict(arguments.set), prepare=prepare)


def _prepare(arguments: argparse.Namespace, clusters: Iterator[int], client: RouterClient) -> None:
    """Deploy the stack and load the seed. Only the first cluster's progress is printed."""
    from trizone.local.progress import ignore_progress, print_progress_to_stderr, warn

    is_first = not next(clusters)
    if arguments.stack:
        from trizone.cli.stacks.actions import deploy_at_start

        deploy_at_start(client, arguments, warn if is_first else lambda _: None)
    if arguments.seed:
        from trizone.loading.seeding import load_seed

        load_seed(client, arguments.seed, print_progress_to_stderr if is_first else ignore_progress)


def _reset(arguments: argparse.Namespace) -> int:
    from trizone.client.server_routes import RESET_PATH, ResetRequest

    _ask(arguments, RESET_PATH, ResetRequest(arguments.empty), dict)
    print(f"The tables of the key {arguments.key} are reset." if arguments.key else "The whole server is reset.")
    return 0


def _advance(arguments: argparse.Namespace) -> int:
    from trizone.client.server_routes import CLOCK_PATH, AdvanceRequest, ClockReply

    now = _ask(arguments, CLOCK_PATH, AdvanceRequest(arguments.seconds), ClockReply).now
    print(f"The server's time is {datetime.fromtimestamp(now, UTC):%Y-%m-%d %H:%M:%S} UTC.")
    return 0


def _ask(arguments: argparse.Namespace, path: str, request: object, kind: type[_Reply]) -> _Reply:
    import msgspec

    from trizone.client.router_client import COMMAND_TIMEOUT_S

    router = connect(locate(arguments), {"AWS_ACCESS_KEY_ID": ""}).router  # a signature would choose a key
    prefix = f"/key/{arguments.key}" if arguments.key else ""
    return router.ask(kind, "PUT", prefix + path, msgspec.json.encode(request), COMMAND_TIMEOUT_S)


def _key(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9_.+=@:-]+", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not an access key")
    return text


def _duration(text: str) -> float:
    if found := re.fullmatch(r"([0-9]{1,15}(?:\.[0-9]+)?) ?([smhd]?)", text):
        return float(found[1]) * _UNIT_SECONDS[found[2]]
    raise argparse.ArgumentTypeError(f"{text!r} is not a time, such as 90, 15m, 2h or 30d")
