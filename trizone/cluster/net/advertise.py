"""The address that a process advertises, which may differ from its listen address."""

from __future__ import annotations

import socket

EVERYWHERE = ("0.0.0.0", "[::]")
"""Wildcard hosts: a process can listen on them, but no peer can connect to them."""


def advertised(listening: str, wanted: str = "") -> str:
    """The address to advertise instead of `listening`: `wanted`, or the host name for 0.0.0.0; otherwise empty."""
    host, _, port = listening.rpartition(":")
    if wanted or host not in EVERYWHERE:
        return wanted
    return f"{socket.gethostname()}:{port}"


def beside(address: str, listening: str) -> str:
    """The advertised address of a second port, `listening`, of the process that advertises `address`."""
    host, _, port = listening.rpartition(":")
    return f"{address.rpartition(':')[0]}:{port}" if address and host in EVERYWHERE else listening
