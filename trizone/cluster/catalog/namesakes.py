"""The catalog's record of storage nodes that share a name, although neither has replaced the other's disk."""

from typing import Final

from trizone.cluster.catalog.records import RecordKind
from trizone.cluster.catalog.topology import Topology

NAMESAKES: Final = RecordKind("namesakes", tuple[int, ...])
"""By node id: the nodes of the same name that must not take its place."""


def namesakes_of(topology: Topology, node: int) -> tuple[int, ...]:
    """Return the nodes that have this one's name, but are known not to succeed it."""
    return NAMESAKES.get(topology.records, str(node)) or ()
