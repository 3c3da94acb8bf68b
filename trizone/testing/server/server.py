"""Runs the test server for `trizone up --single-process` and `trizone run`.

The test server keeps temporary clusters in one process. It writes the same files as a full cluster's launcher, so that
other commands can find it.
"""

import asyncio
import ipaddress
import logging
import os
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import replace
from logging.handlers import RotatingFileHandler
from typing import Final

from trizone.cluster.ids import zones_of
from trizone.cluster.monitoring.log_lines import configure_logging
from trizone.cluster.net.listener import bind
from trizone.cluster.process import settle_garbage, until_stopped
from trizone.cluster.runtime.tasks import start
from trizone.cluster.system.processes import raise_file_limit
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.operator_tools.launcher.console import ConsoleListener
from trizone.operator_tools.launcher.greeting import Started, announce_ready, greeting, say
from trizone.operator_tools.launcher.options import UpOptions, check_inputs
from trizone.operator_tools.launcher.supervisor import Child, on_signals
from trizone.testing.server.front import NOBODY, Front
from trizone.testing.server.options import ServerOptions
from trizone.toolkit.local import ports
from trizone.toolkit.local.announcing import announced
from trizone.toolkit.local.data_directory import ClusterFile, DataDirectory, RunFile
from trizone.toolkit.local.parent import import_path
from trizone.toolkit.local.temporary import temporary_folder

CONSOLE_STOP_S: Final = 5.0
LOG_BYTES_MAX: Final = 4 << 20


async def serve_until_signal(up: UpOptions, options: ServerOptions, on_ready: Callable[[], None]) -> None:
    """Print the greeting, and serve until the process is asked to end. Raises CommandError."""
    stop = asyncio.Event()
    on_signals(stop.set)
    async with running_server(up, options, stop) as (_, started):
        if not stop.is_set():
            announce_ready(greeting(started, up), on_ready)
        await stop.wait()


@asynccontextmanager
async def running_server(
    up: UpOptions, options: ServerOptions, stop: asyncio.Event
) -> AsyncIterator[tuple[Front, Started]]:
    """Run the server during the block, with the web console if `up` asks for it. Raises CommandError.

    The port opens once the first cluster has its initial tables and items, or `stop` is set.
    """
    async with AsyncExitStack() as stack:
        directory = DataDirectory(stack.enter_context(temporary_folder()) / "data")
        check_inputs(up, [directory.path])
        directory.lock()
        stack.callback(directory.unlock)
        is_local = ipaddress.ip_address(ports.resolve(up.host)).is_loopback
        if not (is_local or up.container):
            raise CommandError(f"A single process checks no signatures, so it cannot serve --host {up.host}.")
        # This only reserves the port. A second socket listens on it below, once the cluster is ready.
        host, port = stack.enter_context(ports.hold(up.port, up.host)).getsockname()
        endpoint = f"http://{ports.HOST if host == ports.ALL_ADDRESSES else up.host}:{port}"
        defaults = {} if is_local else {"faults": "off"}
        console = None
        if up.console:
            console_host = host if up.container else ports.HOST
            # `up.port and port` stays 0 for --port 0, which asks for any free port.
            console = ConsoleListener(up.console_port, up.port and port, enforces=False, host=console_host)
            defaults["console_url"] = console.url
        options = replace(options, settings={**defaults, **options.settings})
        prepare_process(options, directory)
        front = Front(options)
        stack.push_async_callback(front.close)
        await until_stopped(stop, _start_first_cluster(front))
        directory.write_cluster(
            ClusterFile("single-process", options.region, zones_of(options.region), nodes_per_zone=1)
        )
        directory.write_run(RunFile(endpoint, os.getpid(), is_single_process=True))
        await stack.enter_async_context(announced(host, port, directory.path))
        bound = await bind(f"{host}:{port}", shared=True)
        await stack.enter_async_context(front.serving(bound))
        if console is not None:
            command = console.command(endpoint, options.region, directory.logs, {"PYTHONPATH": import_path()})
            child = Child(command, say, lambda: None)
            stack.push_async_callback(asyncio.wait, [start(child.run)])
            stack.push_async_callback(child.stop, CONSOLE_STOP_S)
        link = console.link if console else ""
        started = Started(
            options.region, endpoint, directory.path, nodes=3, enforces=False, certificates=None, console=link
        )
        yield front, started


def prepare_process(options: ServerOptions, directory: DataDirectory | None = None) -> None:
    """Set up logging, limits and the garbage collector.

    Call it before any cluster starts. It exempts all existing objects from collection, so they would never be freed.
    """
    configure_logging(options.router.log_format, options.router.log_level if directory else "error", "server")
    (terminal,) = logging.root.handlers
    terminal.setLevel(logging.ERROR)
    if directory is not None:
        file = RotatingFileHandler(
            directory.logs / "launcher.log", maxBytes=LOG_BYTES_MAX, backupCount=1, encoding="utf-8", errors="replace"
        )
        file.setFormatter(terminal.formatter)
        logging.root.addHandler(file)
    with suppress(OSError, ValueError):
        raise_file_limit()
    settle_garbage(collects=False)  # imports leave little garbage, and looking for it takes 7 % of the start


async def _start_first_cluster(front: Front) -> None:
    """Wait until the cluster of the default access key and region (`NOBODY`) is ready. Raises CommandError."""
    try:
        await front.tenants.of(NOBODY).services()
    except ApiError as error:
        raise CommandError(error.message, code=1) from None
