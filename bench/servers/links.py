"""The network between zones. A *site* is a zone's network namespace, and this process is at the first one."""

import fcntl
import os
import struct
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from bench.servers.host import CLONE_NEWNET, LIBC, IsolatedHost, inherited_path, require, run_tool

NETWORK = "192.0.2.0/29"
ADDRESSES = {"a": "192.0.2.1", "b": "192.0.2.2", "c": "192.0.2.3"}
"""By zone. They are the same with and without links, because the loaded data remembers them."""
TUN = Path("/dev/net/tun")
TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000


@contextmanager
def one_site() -> Iterator[dict[str, str]]:
    """Put all zones on the loopback device, and yield the path of each zone's namespace."""
    for address in ADDRESSES.values():
        run_tool("ip", "address", "add", f"{address}/32", "dev", "lo")
    yield dict.fromkeys(ADDRESSES, "/proc/self/ns/net")
    for address in ADDRESSES.values():
        run_tool("ip", "address", "del", f"{address}/32", "dev", "lo")


@contextmanager
def linked_sites(host: IsolatedHost, round_trip_ms: float, megabits: float, loss: float) -> Iterator[dict[str, str]]:
    """Give each zone a site, join them by `links.c`, and yield the path of each zone's namespace."""
    if not TUN.exists():
        sys.exit(f"Links between zones need {TUN}.")
    sites: dict[str, int] = {}
    devices = []
    for zone, address in ADDRESSES.items():
        if sites:
            require(LIBC.unshare(CLONE_NEWNET), "create a network namespace")
        sites[zone] = os.open("/proc/self/ns/net", os.O_RDONLY)
        devices.append(_add_device(address))
    require(LIBC.setns(sites["a"], CLONE_NEWNET), "return to its network namespace")
    with host.device("links", (round(round_trip_ms * 1e6 / 2), round(megabits * 1e6 / 8), loss), devices):
        yield {zone: inherited_path(site) for zone, site in sites.items()}


def _add_device(address: str) -> int:
    """Route the current site's packets for other sites to a new TUN device, and return its descriptor."""
    device = os.open(TUN, os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wire", IFF_TUN | IFF_NO_PI))
    run_tool("ip", "link", "set", "lo", "up")
    run_tool("ip", "address", "add", f"{address}/32", "dev", "wire")
    run_tool("ip", "link", "set", "wire", "up", "txqueuelen", 10_000)
    run_tool("ip", "route", "add", NETWORK, "dev", "wire", "congctl", "cubic")
    return device
