"""Finds the data directory of a `trizone up` on this machine by the address of its endpoint.

The launcher listens on a Unix socket named after that address. Like the port, the name is released when the process
dies, so it is never stale. Both ends talk only to their own user.

To be listed, the launcher also holds a *claim*: a folder that stays locked while its owner lives.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import os
import socket
from collections.abc import AsyncIterator
from pathlib import Path
from typing import NamedTuple

from trizone.cluster.system import claims
from trizone.cluster.system.sockets import address_of, is_own_user, listening
from trizone.toolkit.local.ports import ALL_ADDRESSES

TIMEOUT_S = 5.0
_LINK = "cluster"
"""A symbolic link in the claim's folder. Its target is no path, but the text "PORT HOST DATA"."""


class RunningCluster(NamedTuple):
    """The endpoint and the data directory of a launcher."""

    port: int
    host: str
    data: str


def _name(host: str, port: int) -> str:
    return f"trizone-up/{host}:{port}"


@contextlib.asynccontextmanager
async def announced(host: str, port: int, data: Path) -> AsyncIterator[None]:
    """Let `find_directory` and `running_clusters` find `data` while the block runs."""

    def answer(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if is_own_user(writer.get_extra_info("socket")):
            writer.write(os.fsencode(data))
        writer.close()

    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):  # commands still find the cluster with --data
            bound = stack.enter_context(listening(_name(host, port)))
            server = await asyncio.start_unix_server(answer, sock=bound)
            stack.callback(server.close)
            folder = stack.enter_context(claims.claimed(f"{_name(host, port)}/{data}"))
            (folder / _LINK).symlink_to(f"{port} {host} {data}")
        yield


def running_clusters() -> list[RunningCluster]:
    """List this user's clusters on this machine, by port."""
    records = (link.split(" ", 2) for link in claims.links_named(_LINK))
    return sorted(RunningCluster(int(port), host, data) for port, host, data in records)


def find_directory(host: str, port: int) -> Path | None:
    """Return the data directory of this user's launcher that serves the address, if there is one."""
    try:
        address = socket.gethostbyname(host)
    except (OSError, UnicodeError):
        return None
    candidates = [address]
    if ipaddress.ip_address(address).is_loopback:
        candidates.append(ALL_ADDRESSES)
    for served in candidates:
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(TIMEOUT_S)
            connection.connect(address_of(_name(served, port)))
            if is_own_user(connection) and (answer := connection.recv(8192)):
                return Path(os.fsdecode(answer))
    return None
