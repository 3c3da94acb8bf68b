"""Holds the newest catalog that a storage node knows. `storagenode/control/catalog_updates.py` keeps it current."""

from trizone.cluster.catalog.topology import Topology


class LocalCatalog:
    """A shared reference to the node's view of the cluster's tables, partitions and nodes."""

    def __init__(self) -> None:
        self.topology = Topology()
        self.gap = False
        """Whether the last update was refused, so that auto-admin must resend the whole catalog."""

    def current(self) -> Topology:
        """Return `topology`, for the parts that take a function."""
        return self.topology
