"""The address that a process advertises, which may differ from its listen address."""

import socket

EVERYWHERE = ("0.0.0.0", "[::]")
"""Wildcard hosts: a process can listen on them, but no peer can connect to them."""


def advertised(listening: str, wanted: str = "") -> str:
    """Return the address that peers must use instead of `listening`, or "" if that itself will do.

    The configured address `wanted` comes first. Without one, the machine's name replaces a wildcard host.
    """
    host, _, port = listening.rpartition(":")
    if wanted or host not in EVERYWHERE:
        return wanted
    return f"{socket.gethostname()}:{port}"


def reachable(listening: str, wanted: str = "") -> str:
    """Return the address to connect to: the `advertised` one, or else `listening` itself."""
    return advertised(listening, wanted) or listening


def beside(address: str, listening: str) -> str:
    """Return where peers reach a process's second listener, such as that for metrics.

    A wildcard host in `listening` is replaced by that of `address`, the process's advertised address, if it has one.
    """
    host, _, port = listening.rpartition(":")
    return f"{address.rpartition(':')[0]}:{port}" if address and host in EVERYWHERE else listening
