"""Starts the test server for `trizone up --single-process` and `trizone run`, whose options are in up.py."""

import argparse
import os
import shlex
import sys
from collections.abc import Callable, Iterator
from functools import partial
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Final

import uvloop

from trizone.cli.stacks.commands import template_argv
from trizone.cli.stacks.seeds import wants_seeds
from trizone.cluster.configuration import parse_switch
from trizone.cluster.settings import SettingsError
from trizone.errors import CommandError
from trizone.operator_tools.launcher.options import UpOptions
from trizone.testing.server.options import ServerOptions
from trizone.testing.server.program import run_program
from trizone.testing.server.server import serve_until_signal
from trizone.toolkit.client.target import DATA_DEFAULT
from trizone.toolkit.local.aws_environment import region_in
from trizone.toolkit.terminal.progress import ignore_progress, print_progress_to_stderr, warn

if TYPE_CHECKING:
    from trizone.testing.check.model import Trial
    from trizone.toolkit.client.router_client import RouterClient

NEEDS_PROCESSES: Final = {
    "data": (None,),
    "regions": (None,),
    "leaders": (None,),
    "credentials": (None,),
    "key_file": (None,),
    "encryption_key_file": (None,),
    "tls": (False,),
    "encrypt": (False,),
    "dax": (False,),
    "nodes_per_zone": (None, 1),
    "auto_admins": (None, 1),
    "routers": (None, 1),
    "dax_port": (None,),
    "auth": (None, "off"),
}
"""Options of `trizone up`, with the only values that a single process supports."""
_CHECK_OPTIONS: Final = ("report", "sarif", "baseline", "only")


def up_single_process(arguments: argparse.Namespace, up: UpOptions, on_ready: Callable[[], None]) -> int:
    """Serve until a signal comes. Raises CommandError."""
    for name, supported in NEEDS_PROCESSES.items():
        if getattr(arguments, name) not in supported:
            raise CommandError(f"--{name.replace('_', '-')} does not go with --single-process.")
    uvloop.run(serve_until_signal(up, _options(arguments, up.region or "us-east-1"), on_ready))
    return 0


def run_with_server(arguments: argparse.Namespace, command: list[str]) -> int:
    """Run the user's command against a temporary server, and return the command's exit code."""
    if not command:
        raise CommandError("Name the command, as in: trizone run -- npm test")
    up = UpOptions(DATA_DEFAULT, arguments.port, stack=tuple(template_argv(arguments)), seed=arguments.seed)
    # Defaults that the user's --set overrides. GET / answers 400, as DynamoDB Local does.
    arguments.set = [("root_status", "400"), *arguments.set]
    region = arguments.region or os.environ.get("AWS_REGION") or region_in(os.environ)
    options = _options(arguments, region, repairs=arguments.lenient or _has_strict_off(dict(arguments.set)))
    options.keep_credentials = arguments.keep_credentials
    if arguments.check:
        return _check(arguments, command, up, options)
    return int(uvloop.run(run_program(command, up, options, needs_requests=arguments.ci)))


def _has_strict_off(settings: dict[str, str]) -> bool:
    """Return whether `--set strict=false` or TRIZONE_STRICT asks for what --lenient does. Raises CommandError."""
    text = settings.get("strict") or os.environ.get("TRIZONE_STRICT") or "true"
    try:
        return not parse_switch(text, "strict" if "strict" in settings else "TRIZONE_STRICT")
    except SettingsError as error:
        raise CommandError(str(error)) from None


def _check(arguments: argparse.Namespace, command: list[str], up: UpOptions, options: ServerOptions) -> int:
    """Run the command under the bug finder, for `trizone run --check`, and return the exit code."""
    from trizone.testing.check.command.checked_program import check_program
    from trizone.testing.check.report import selector
    from trizone.testing.check.session import CheckOptions, CheckSession

    if options.router.faults != "on":
        raise CommandError('--check needs the setting faults = "on".')
    check_options = CheckOptions(
        Path.cwd(), arguments.report, arguments.baseline, tuple(arguments.only), arguments.sarif
    )
    try:
        session = CheckSession(check_options)
    except ValueError as error:
        raise CommandError(str(error)) from None
    # The slice has the options between "trizone run" and the user's command.
    words = ["trizone", "run", *_without_check_options(sys.argv[2 : -len(arguments.program)])]

    def repeat(trial: Trial) -> str:
        """Return the command line that repeats only this trial."""
        return shlex.join((*words, f"--only={selector(trial)}", "--", *command))

    checking = check_program(
        command, up, options, session, repeat, needs_requests=arguments.ci, needs_repeats=arguments.fail_on_unrepeated
    )
    return int(uvloop.run(checking))


def _without_check_options(words: list[str]) -> list[str]:
    """Return the arguments without --report, --sarif, --baseline, --only and their values."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument(*(f"--{name}" for name in _CHECK_OPTIONS), "--trizone-report")
    return parser.parse_known_args(words)[1]


def _options(arguments: argparse.Namespace, region: str, *, repairs: bool = False) -> ServerOptions:
    prepare = partial(_prepare, arguments, count()) if arguments.stack or arguments.seed else None
    settings = dict(arguments.set)
    return ServerOptions(
        region, "keys" if arguments.isolate else "", settings=settings, prepare=prepare, repairs=repairs
    )


def _prepare(arguments: argparse.Namespace, clusters: Iterator[int], client: RouterClient) -> None:
    """Deploy the stack and load the seed into a new cluster.

    The server may create several clusters. `clusters` counts them, so that only the first prints its progress.
    """
    is_first = next(clusters) == 0
    if arguments.stack:
        from trizone.cli.stacks.actions import deploy_at_start, seeds_of

        deploy_at_start(client, arguments, warn if is_first else lambda _: None)
    if arguments.seed:
        from trizone.data_tools.loading.seeding import load_seed

        seed = seeds_of(client, arguments) if wants_seeds(arguments) else arguments.seed
        load_seed(client, seed, print_progress_to_stderr if is_first else ignore_progress)
