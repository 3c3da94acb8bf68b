"""The ports of the `trizone.Cluster`s in this process, whose requests `pytest --trizone` leaves alone."""

from __future__ import annotations

from contextlib import suppress
from typing import Final
from urllib.parse import urlsplit

PORTS: Final[set[int]] = set()
"""The ports of closed clusters stay, so that their clients fail as they would without the option."""


def is_own_cluster(url: str) -> bool:
    """Return whether the URL leads to a `trizone.Cluster` of this process."""
    if not PORTS:
        return False
    with suppress(ValueError):  # a URL from a child process's environment may be invalid
        parts = urlsplit(url)
        return parts.hostname in ("127.0.0.1", "localhost") and parts.port in PORTS
    return False
