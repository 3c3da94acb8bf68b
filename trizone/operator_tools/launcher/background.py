"""Runs a launcher in the background (`trizone up --detach`), and stops one (`trizone stop`)."""

import contextlib
import os
import signal
import sys
import time
from collections.abc import Callable, Sequence

from trizone.cluster.system.processes import has_open, is_running
from trizone.errors import CommandError
from trizone.toolkit.local.data_directory import LOCK_TIMEOUT_S, DataDirectory

STOP_S = 60.0
"""How long `stop` waits: longer than the launcher's grace periods together."""
PAUSE_S = 0.02


def detached(run: Callable[[Callable[[], None]], int]) -> int:
    """Fork, and call `run` in a new session; both processes return their exit code.

    The child prints to the caller's terminal until it calls the function that `run` is given. The parent returns 0 at
    that moment, or the child's exit code if it ends before.
    """
    reading, writing = os.pipe()
    if child := os.fork():
        os.close(writing)
        return _wait_for(child, reading)
    os.close(reading)
    os.setsid()

    def release() -> None:
        """Detach from the terminal, and tell the parent that the cluster is ready."""
        nowhere = os.open(os.devnull, os.O_RDWR)
        for descriptor in (0, 1, 2):  # a caller that captures them waits until they are closed
            os.dup2(nowhere, descriptor)
        os.close(nowhere)
        os.write(writing, b"ready")
        os.close(writing)

    return run(release)


def _wait_for(child: int, pipe: int) -> int:
    """Wait until the child is ready or exits, and return the parent's exit code. A signal meanwhile stops the child."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: os.kill(child, signal.SIGTERM))
    if os.read(pipe, 16):
        return 0
    _, status = os.waitpid(child, 0)
    code = os.waitstatus_to_exitcode(status)
    if code <= 0:  # a signal or a clean stop; after an error, the child has printed its own message
        print("Trizone was stopped before it was ready.", file=sys.stderr)
    return max(code, 1)


def launchers_holding(directories: Sequence[DataDirectory]) -> set[int]:
    """Return the process ids of the launchers that have locked these folders. Raises CommandError."""
    return {_launcher_of(directory) for directory in directories if directory.in_use()} - {0}


def stop(launchers: set[int]) -> None:
    """Stop these launchers, which the caller has just identified, and wait for their end. Raises CommandError."""
    for pid in launchers:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
            os.kill(pid, signal.SIGCONT)  # after Ctrl-Z, it handles no signal until it continues
    deadline = time.monotonic() + STOP_S
    while running := [pid for pid in launchers if is_running(pid)]:
        if time.monotonic() > deadline:
            raise CommandError(
                f"Trizone has not stopped within {STOP_S:g} s; end it with: kill -9 {running[0]}", code=1
            )
        time.sleep(PAUSE_S)


def _launcher_of(directory: DataDirectory) -> int:
    """Return the launcher's process id, or 0 if it has ended meanwhile.

    The id in run.json counts only if that process has the lock file open: it may be left from an earlier run, or belong
    to a container. The file is missing for a moment while a launcher starts or ends.
    """
    deadline = time.monotonic() + LOCK_TIMEOUT_S
    while directory.in_use():
        run = directory.run_file()
        if run is not None and has_open(run.launcher, directory.path / "lock"):
            return run.launcher
        if time.monotonic() > deadline:
            raise CommandError(f"Another user or a container runs the cluster in {directory}; stop it there.", code=1)
        time.sleep(PAUSE_S)
    return 0
