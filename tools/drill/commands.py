"""Runs other programs, waits for conditions, and locks files."""

import fcntl
import shlex
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from typing import IO

from trizone.errors import CommandError

COMMAND_TIMEOUT_S = 900.0
"""Enough to download and build images."""
POLL_S = 0.25
ERROR_LINES = 15


def run(
    command: Sequence[str],
    environment: Mapping[str, str],
    *,
    descriptors: Sequence[int] = (),
    timeout_s: float = COMMAND_TIMEOUT_S,
) -> subprocess.CompletedProcess[str]:
    """Run a program that inherits `descriptors`. If it fails, raise CommandError with its last lines."""
    try:
        ended = subprocess.run(
            command,
            env=environment,
            pass_fds=descriptors,
            timeout=timeout_s,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise CommandError(f"{shlex.join(command)} has not ended within {timeout_s:g} s.") from None
    except OSError as error:
        raise CommandError(f"{command[0]} cannot be run: {error.strerror}.") from None
    if ended.returncode:
        last_lines = (ended.stdout + ended.stderr).strip().splitlines()[-ERROR_LINES:]
        raise CommandError("\n".join([f"{shlex.join(command)} failed:", *last_lines]))
    return ended


def comes_true(condition: Callable[[], bool], timeout_s: float) -> bool:
    """Wait for a condition, and return whether it held in time."""
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_S)
    return True


def try_lock(file: IO[str]) -> bool:
    """Lock a file unless it is locked. The lock lasts until all who share the descriptor have closed it."""
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
