"""The newest catalog that a node knows."""

from __future__ import annotations

from trizone.cluster.catalog.topology import Topology


class LocalCatalog:
    """`gap`: an update was refused, so auto-admin must resend the whole catalog."""

    def __init__(self) -> None:
        self.topology = Topology()
        self.gap = False

    def current(self) -> Topology:
        """`topology`, for the parts that take a function."""
        return self.topology
