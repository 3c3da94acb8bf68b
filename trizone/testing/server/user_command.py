"""Runs the user's command of `trizone run`, and passes signals on to it."""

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

FROM_KEYBOARD: Final = (signal.SIGINT, signal.SIGQUIT)
PASSED_ON: Final = (*FROM_KEYBOARD, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)


async def run_command(command: Sequence[str], environment: dict[str, str]) -> int:
    """Run the command, and return its exit code as a shell reports it. Raises CommandError."""
    has_terminal = _has_terminal()
    # Only in our process group can it read the terminal. In its own, signals also reach its children.
    program = start_program(command, environment, process_group=None if has_terminal else 0)
    for number in passed_signals():
        asyncio.get_running_loop().add_signal_handler(number, partial(_pass_on, program, number, has_terminal))
    with nullcontext() if has_terminal else guarding_group(program.pid):
        code = await asyncio.to_thread(program.wait)
    return code if code >= 0 else 128 - code


def passed_signals() -> list[signal.Signals]:
    """Return the signals that are meant for the command. Under nohup, SIGHUP stays ignored."""
    numbers: list[signal.Signals] = list(PASSED_ON)
    if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
        numbers.remove(signal.SIGHUP)
    return numbers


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
    """Return whether standard input is a terminal that has this process in its foreground."""
    with suppress(OSError):
        return os.tcgetpgrp(0) == os.getpgrp()
    return False
