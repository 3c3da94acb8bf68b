"""`trizone run`: runs a user's command beside the test server."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any, Final

from trizone.cluster.system.processes import guarding_group
from trizone.errors import CommandError
from trizone.launcher.greeting import say
from trizone.launcher.options import UpOptions
from trizone.local.aws_environment import NO_REQUESTS, dummy_environment
from trizone.local.terminal import counted
from trizone.single_process.options import ServerOptions
from trizone.single_process.server import running_server

ADVICE: Final = (
    "Does the command start its own server, as pytest --trizone does? Do its clients name their own endpoint, or is "
    "their SDK too old for AWS_ENDPOINT_URL_DYNAMODB?"
)
FROM_KEYBOARD: Final = (signal.SIGINT, signal.SIGQUIT)
PASSED_ON: Final = (*FROM_KEYBOARD, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)


async def run_program(command: Sequence[str], up: UpOptions, options: ServerOptions) -> int:
    """Return the command's exit code, as a shell reports it. Raises CommandError."""
    loop, stop, early_signals = asyncio.get_running_loop(), asyncio.Event(), list[int]()

    def stop_early(number: int) -> None:
        early_signals.append(number)
        stop.set()

    numbers = [number for number in PASSED_ON if signal.getsignal(number) != signal.SIG_IGN or number != signal.SIGHUP]
    for number in numbers:
        loop.add_signal_handler(number, stop_early, number)
    async with running_server(up, options, stop) as (front, started):
        if early_signals:
            return 128 + early_signals[0]
        has_terminal = _has_terminal()
        environment = dummy_environment(os.environ, started.endpoint, options.region)
        # Only in our process group can it read the terminal. In its own, signals also reach its children.
        program = start_program(command, environment, process_group=None if has_terminal else 0)
        for number in numbers:
            loop.add_signal_handler(number, partial(_pass_on, program, number, has_terminal))
        with nullcontext() if has_terminal else guarding_group(program.pid):
            code = await asyncio.to_thread(program.wait)
    say(f"Trizone served {counted(front.requests, 'request')}." if front.requests else f"{NO_REQUESTS} {ADVICE}")
    return code if code >= 0 else 128 - code


def start_program(command: Sequence[str], environment: dict[str, str], **options: Any) -> subprocess.Popen[bytes]:
    """Start the user's command with these options of `Popen`. Raises CommandError, with a shell's exit code."""
    try:
        return subprocess.Popen(command, env=environment, **options)
    except OSError as error:
        code = 127 if isinstance(error, FileNotFoundError) else 126
        raise CommandError(f"{command[0]} cannot be started: {error.strerror}.", code) from None


def _pass_on(program: subprocess.Popen[bytes], number: int, has_terminal: bool) -> None:
    with suppress(ProcessLookupError, PermissionError):
        if not has_terminal:
            os.killpg(program.pid, number)
        elif number not in FROM_KEYBOARD:  # the terminal sends those to both processes
            program.send_signal(number)


def _has_terminal() -> bool:
    with suppress(OSError):
        return os.tcgetpgrp(0) == os.getpgrp()
    return False
