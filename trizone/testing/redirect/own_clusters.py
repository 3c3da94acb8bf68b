"""The ports of the `trizone.Cluster`s in this process, whose requests `pytest --trizone` leaves alone."""

from __future__ import annotations

from contextlib import suppress
from typing import Final
from urllib.parse import urlsplit

PORTS: Final[set[int]] = set()
"""Those of closed clusters stay, so that their clients fail as they would without the option."""


def is_own_cluster(url: str) -> bool:
    """Whether the URL leads to such a cluster."""
    with suppress(ValueError):  # a child's variable may hold anything
        return bool(PORTS) and (parts := urlsplit(url)).hostname in ("127.0.0.1", "localhost") and parts.port in PORTS
    return False
