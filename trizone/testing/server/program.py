"""`trizone run`: runs a user's command beside the test server."""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from trizone.operator_tools.launcher.greeting import say
from trizone.operator_tools.launcher.options import UpOptions
from trizone.testing.redirect.summary import LENIENT_PROGRAM, count_line, definition_lines, refusal_lines
from trizone.testing.server.front import Front
from trizone.testing.server.options import ServerOptions
from trizone.testing.server.runner_caches import active_caches, cache_advice, uncached_command, uncached_variables
from trizone.testing.server.server import running_server
from trizone.testing.server.tox_support import with_tox_support
from trizone.testing.server.user_command import passed_signals, run_command
from trizone.toolkit.local.aws_environment import dummy_environment, empty_profiles, redirection
from trizone.toolkit.local.temporary import temporary_folder

ADVICE: Final = (
    "Does the command use moto, which needs --pytest, or start its own server, as pytest --trizone does? Do its "
    "clients name their own endpoint, or is their SDK too old for AWS_ENDPOINT_URL_DYNAMODB?"
)


async def run_program(command: Sequence[str], up: UpOptions, options: ServerOptions, *, needs_requests: bool) -> int:
    """Start the server, run the command, and return its exit code as a shell reports it. Raises CommandError.

    With `needs_requests`, a command that sends no request fails.
    """
    loop = asyncio.get_running_loop()
    stop = asyncio.Event()
    early_signals: list[int] = []  # those that arrive before the command has started

    def stop_early(number: int) -> None:
        early_signals.append(number)
        stop.set()

    for number in passed_signals():
        loop.add_signal_handler(number, stop_early, number)
    async with running_server(up, options, stop) as (front, started):
        if early_signals:
            return 128 + early_signals[0]
        with temporary_folder() as folder:
            environment = program_environment(command, folder, started.endpoint, options)
            code = await run_command(uncached_command(command, folder), environment | uncached_variables(environment))
    return report_end(command, front, code, needs_requests=needs_requests)


def program_environment(command: Sequence[str], folder: Path, endpoint: str, options: ServerOptions) -> dict[str, str]:
    """Return the environment that sends the command's requests to the endpoint. It needs the folder while it runs."""
    (plugins := folder / "python").mkdir()
    if options.keep_credentials:
        redirected = partial(_with_credentials, endpoint=endpoint, region=options.region)
    else:
        profiles = empty_profiles(folder)
        redirected = partial(dummy_environment, endpoint=endpoint, region=options.region, variables=profiles)
    return with_tox_support(command, plugins, redirected)


def _with_credentials(inherited: Mapping[str, str], endpoint: str, region: str) -> dict[str, str]:
    """Return `inherited` with the endpoint and the region, and with whatever credentials it has."""
    regions = {"AWS_REGION": region, "AWS_DEFAULT_REGION": region}
    return {**inherited, **regions, **redirection(inherited, endpoint, regions)}


def report_end(command: Sequence[str], front: Front, code: int, *, needs_requests: bool) -> int:
    """Print the number of requests, and the invalid ones if the command has failed. Return the run's exit code."""
    say(count_line(front.requests, ADVICE, is_required=needs_requests))
    if not code and (caches := active_caches(command, also_of_project=not front.requests)):
        say(f"Warning: {cache_advice(caches)}")
    for line in invalid_lines(front, has_failed=bool(code)):
        say(line)
    if code:
        return code
    return 1 if needs_requests and not front.requests else 0


def invalid_lines(front: Front, *, has_failed: bool) -> list[str]:
    """Return the summary of repaired definitions and, if the command has failed, of the invalid requests."""
    definitions = front.definitions
    lines = refusal_lines(front.refused.lines if has_failed else [])
    return lines + definition_lines(
        definitions.lines.values(), LENIENT_PROGRAM, are_repaired=definitions.repairs, has_failed=has_failed
    )
