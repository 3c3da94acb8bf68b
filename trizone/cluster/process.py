"""The shared `__main__` of the services: read settings, start logging and the event loop, stop on a signal.

A process that cannot start says why in one sentence and ends with exit code 2. If its listen address does not exist
yet, as may happen early in a boot, the exit code is 75, and a supervisor should start it again.
"""

import argparse
import asyncio
import errno
import gc
import os
import signal
import sys
from collections.abc import Awaitable, Callable, Sequence

import uvloop

from trizone.cluster.configuration import read_settings
from trizone.cluster.features import TooOldError
from trizone.cluster.monitoring.log_lines import configure_logging
from trizone.cluster.runtime.allocator import keep_freed_memory, release_freed_memory
from trizone.cluster.runtime.cpu import process_cpu_seconds
from trizone.cluster.runtime.starvation import log_starvation
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.settings import Settings, SettingsError
from trizone.cluster.system.kernel import core_wait_seconds
from trizone.cluster.system.processes import raise_file_limit

EXIT_CANNOT_START = 2
GARBAGE_THRESHOLD = 50_000
"""Allocations between young-generation collections. Requests create no cycles, so frequent ones waste time."""
CONFIG_HELP = "settings, a TOML file; of several, later ones win; TRIZONE_NAME in the environment wins over all"


class StartError(Exception):
    """The process cannot start; the text is one plain sentence for the person who started it."""


type Main[S] = Callable[[S, asyncio.Event], Awaitable[None]]
"""A service: given its settings, it serves until the event is set."""


def run_service[S: Settings](service: str, kind: type[S], main: Main[S], argv: Sequence[str] | None = None) -> int:
    """Run a service until SIGTERM or SIGINT; its exit code. Settings come from `--config FILE`, which may be given
    several times, and from the environment."""
    parser = argparse.ArgumentParser(prog=service, allow_abbrev=False)
    parser.add_argument("--config", metavar="FILE", action="append", default=[], help=CONFIG_HELP)
    paths = parser.parse_args(argv).config
    # After any use of TLS, gRPC delays the exit by up to 2 s until its objects are freed. Python never frees them all.
    os.environ["grpc.openssl_cleanup_timeout"] = "0"  # noqa: SIM112
    try:
        settings = read_settings(kind, paths, os.environ)
        configure_logging(settings.log_format, settings.log_level, service)
        raise_descriptor_limit()
        keep_freed_memory()
        uvloop.run(_until_signal(settings, main))
    except (SettingsError, StartError, TooOldError) as error:
        print(error, file=sys.stderr)
        return EXIT_CANNOT_START
    except OSError as error:
        if error.errno not in (errno.EADDRINUSE, errno.EADDRNOTAVAIL, errno.EACCES):
            raise
        print(f"{error.strerror or error}.", file=sys.stderr)
        return os.EX_TEMPFAIL if error.errno == errno.EADDRNOTAVAIL else EXIT_CANNOT_START
    return 0


async def until_stopped(stop: asyncio.Event, *awaited: Awaitable[None]) -> None:
    """Return when `stop` is set or one of the others ends, and cancel the rest. Raises what that one raises."""
    works = [asyncio.ensure_future(each) for each in (stop.wait(), *awaited)]
    try:
        done, _ = await asyncio.wait(works, return_when=asyncio.FIRST_COMPLETED)
        for work in done:
            await work
    finally:
        for work in works:
            work.cancel()


def settle_garbage(*, collects: bool = True) -> None:
    """Exclude all existing objects from garbage collection. Call it when the service is ready."""
    if collects:
        gc.collect()
    gc.freeze()
    gc.set_threshold(GARBAGE_THRESHOLD)


def raise_descriptor_limit() -> None:
    """Raise the limit of open files: every replica's environment takes descriptors. Raises StartError."""
    try:
        raise_file_limit()
    except (OSError, ValueError) as error:
        raise StartError(f"The limit of open files cannot be raised to its hard limit: {error}.") from error


async def _until_signal[S: Settings](settings: S, main: Main[S]) -> None:
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    release_freed_memory()
    tasks = Tasks()
    tasks.restarting("starvation", lambda: log_starvation(process_cpu_seconds, core_wait_seconds))
    try:
        await main(settings, stop)
    except ExceptionGroup as failures:
        for failure in failures.exceptions:
            if isinstance(failure, TooOldError | StartError):
                raise failure from None  # `run_service` reports these in a sentence
        raise
    finally:
        tasks.cancel()
