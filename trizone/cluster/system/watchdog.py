"""Ends a service whose event loop hangs, so that its supervisor starts it again.

A hung thread may hold the interpreter's lock, so a second process decides (`watchdog_process.py`). Its signal has
handlers in C: one prints all threads' stacks, and `_exit` follows. SIGKILL would not do, because it cannot reach the
first process of a container from inside.
"""

import asyncio
import faulthandler
import logging
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import IO, Final

from trizone.cluster.system import watchdog_process
from trizone.cluster.system.kernel import c_function

EXIT_HUNG: Final = watchdog_process.SIGALRM
"""`_exit` gets the signal's number as its argument."""
HEARTBEATS_PER_LIMIT: Final = 10
_DEBUGGERS: Final = ("bdb", "pydevd")
"""The modules behind pdb and its relatives, and behind debugpy and PyCharm."""

_log = logging.getLogger(__name__)


@contextmanager
def watchdog(limit_s: float) -> Iterator[None]:
    """Watch the running event loop within the block, unless the limit is 0. Only for a service's own process."""
    with ExitStack() as stack:
        try:
            if limit_s:
                pipe = stack.enter_context(_watching_process(limit_s))
                stack.enter_context(_heartbeats(pipe, limit_s / HEARTBEATS_PER_LIMIT))
        except OSError as error:
            _log.warning("no watchdog runs, so this process would not be ended if it hung: %s", error)
        yield


@contextmanager
def _watching_process(limit_s: float) -> Iterator[IO[bytes]]:
    """Start the second process, and yield the pipe whose closing ends it."""
    c_function("signal")(signal.SIGALRM, c_function("_exit"))
    faulthandler.register(signal.SIGALRM, chain=True)
    command = [sys.executable, "-I", "-S", watchdog_process.__file__, str(os.getpid()), str(limit_s)]
    with subprocess.Popen(
        command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True
    ) as process:
        assert process.stdin is not None
        os.set_blocking(process.stdin.fileno(), False)
        try:
            yield process.stdin
        finally:
            process.kill()


@contextmanager
def _heartbeats(pipe: IO[bytes], interval_s: float) -> Iterator[None]:
    """Have the loop write to the pipe at intervals. A thread asks it to, and so notices a debugger that holds it."""
    loop, ended = asyncio.get_running_loop(), threading.Event()

    def beat() -> None:
        with suppress(OSError, ValueError):  # the watchdog has ended, or the pipe is closed
            pipe.write(b".")

    def ask_loop() -> None:
        while not any(name in sys.modules for name in _DEBUGGERS):
            loop.call_soon_threadsafe(beat)
            if ended.wait(interval_s):
                return
        loop.call_soon_threadsafe(_log.warning, "a debugger is loaded, so the watchdog has stopped")
        pipe.close()

    thread = threading.Thread(target=ask_loop, name="heartbeats", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
