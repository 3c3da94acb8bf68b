"""Finds the data directory of a `trizone up` on this machine by the address of its endpoint.

The launcher listens on a Unix socket named after that address. Like the port, the name is released when the process
dies, so it is never stale. Both ends talk only to their own user.

To be listed, the launcher also holds a *claim*: a folder that stays locked while its owner lives. The claim names
the launcher's process, so `trizone stop` needs neither the data directory nor an answer. The launcher's side is in
`announcing.py`.
"""

import contextlib
import ipaddress
import os
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from trizone.cluster.system import claims, processes
from trizone.cluster.system.sockets import address_of, is_own_user, peer_process
from trizone.toolkit.local.ports import ALL_ADDRESSES

TIMEOUT_S = 5.0
LINK = "cluster"
"""A symbolic link in the claim's folder. Its target is no path, but the text "PORT HOST DATA"."""
LAUNCHER_LINK = "launcher"
"""Another such link, with the text "PID PORT HOST FOLDER", which has the real path of DATA."""
REGIONS_LINK = "regions"
"""The same for the folder that holds all regions, if DATA is a region's."""


class RunningCluster(NamedTuple):
    """The endpoint and the data directory of a launcher."""

    port: int
    host: str
    data: str


class _Launcher(NamedTuple):
    """A launcher's process, one of its endpoints, and a folder by which --data names it."""

    pid: int
    port: int
    host: str
    folder: str


def socket_name(host: str, port: int) -> str:
    """Return the name of the Unix socket of the launcher that serves this address."""
    return f"trizone-up/{host}:{port}"


def running_clusters() -> list[RunningCluster]:
    """List this user's clusters on this machine, by port."""
    records = (link.split(" ", 2) for link in claims.links_named(LINK))
    return sorted(RunningCluster(int(port), host, data) for port, host, data in records)


def find_directory(host: str, port: int) -> Path | None:
    """Return the data directory of this user's launcher that serves the address, if there is one."""
    for served in _addresses_serving(host):
        with contextlib.suppress(OSError), _connected(served, port) as connection:
            if is_own_user(connection) and (answer := connection.recv(8192)):
                return Path(os.fsdecode(answer))
    return None


def launchers_at(host: str, port: int) -> set[int]:
    """Return the process id of this user's launcher that serves the address, even if it is suspended."""
    for served in _addresses_serving(host):
        # The kernel completes the connection by itself. Another network namespace may have the same address.
        with contextlib.suppress(OSError), _connected(served, port) as connection:
            peer = peer_process(connection)
            pids = {each.pid for each in _launchers(LAUNCHER_LINK) if (each.host, each.port) == (served, port)}
            return pids if peer is None else pids & {peer}
    return set()


def launchers_started_in(data: Path) -> set[int]:
    """Return the process ids of this user's launchers that were started with this folder, even if it is gone."""
    folder = os.path.realpath(data)
    return {each.pid for link in (LAUNCHER_LINK, REGIONS_LINK) for each in _launchers(link) if each.folder == folder}


def _launchers(link: str) -> Iterator[_Launcher]:
    """Yield the launchers that have a link of this name.

    A process id counts only if that process holds the claim: a container that shares /tmp numbers its processes anew.
    """
    for claim, text in claims.links_by_folder(link).items():
        pid, port, host, folder = text.split(" ", 3)
        if processes.has_open(int(pid), claim):
            yield _Launcher(int(pid), int(port), host, folder)


def _addresses_serving(host: str) -> list[str]:
    """Return the addresses at which a server that is reached as `host` may listen."""
    try:
        address = socket.gethostbyname(host)
    except OSError, UnicodeError:
        return []
    return [address, ALL_ADDRESSES] if ipaddress.ip_address(address).is_loopback else [address]


@contextlib.contextmanager
def _connected(host: str, port: int) -> Iterator[socket.socket]:
    """Connect to the Unix socket of the launcher that listens at this address. Raises OSError."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(TIMEOUT_S)
        connection.connect(address_of(socket_name(host, port)))
        yield connection
