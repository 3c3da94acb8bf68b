"""Infrastructure that all services share: settings, topology, transports, and the interfaces that tests replace."""

from __future__ import annotations

from importlib import import_module
from typing import Any

__all__ = ["Cluster"]


def __getattr__(name: str) -> Any:
    """Keeps the released `from trizone.cluster import Cluster` working, without loading it into every service."""
    if name == "Cluster":
        return import_module("trizone").Cluster
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
