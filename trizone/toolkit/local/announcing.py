"""Makes a launcher known to the commands on this machine, in the way that `discovery.py` describes."""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator
from pathlib import Path

from trizone.cluster.system import claims, processes
from trizone.cluster.system.sockets import is_own_user, listening
from trizone.toolkit.local.discovery import LAUNCHER_LINK, LINK, REGIONS_LINK, socket_name


@contextlib.asynccontextmanager
async def announced(host: str, port: int, data: Path, *, is_region: bool = False) -> AsyncIterator[None]:
    """Let the functions of `discovery.py` find `data` and this process while the block runs.

    With `is_region`, `data` is one region's subfolder of the data directory.
    """

    def answer(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if is_own_user(writer.get_extra_info("socket")):
            writer.write(os.fsencode(data))
        writer.close()

    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):  # commands still find the cluster with --data
            bound = stack.enter_context(listening(socket_name(host, port)))
            server = await asyncio.start_unix_server(answer, sock=bound)
            stack.callback(server.close)
            folder = stack.enter_context(claims.claimed(f"{socket_name(host, port)}/{data}"))
            (folder / LINK).symlink_to(f"{port} {host} {data}")
            processes.declare_open(folder)
            (folder / LAUNCHER_LINK).symlink_to(_launcher_text(host, port, data))
            if is_region:
                (folder / REGIONS_LINK).symlink_to(_launcher_text(host, port, data.parent))
        yield


def _launcher_text(host: str, port: int, folder: Path) -> str:
    return f"{os.getpid()} {port} {host} {os.path.realpath(folder)}"
