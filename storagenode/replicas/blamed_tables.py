"""Which tables this node and its peers blame for filling their disks (`space/growth.py`)."""

from collections.abc import Mapping
from typing import Final

from trizone.cluster.wire import replication_pb2
from trizone.replication.lease import NEVER
from trizone.storagenode.replicas.links import PeerLink

REPEAT_INTERVAL_S: Final = 2.0
"""A frame may be dropped, or overtaken on another lane."""


class BlamedTables:
    """The verdicts `by_node`, which has only the nodes that blame any table. `changes` counts their changes."""

    def __init__(self, node: int, links: Mapping[int, PeerLink]) -> None:
        self.by_node: dict[int, frozenset[int]] = {}
        self.changes = 0
        self.has_told = False
        """Whether this run of the node has ever blamed a table. Until then it sends nothing."""
        self._node = node
        self._links = links
        self._repeat_at = NEVER

    @property
    def own(self) -> frozenset[int]:
        """The tables that fill this node's disk."""
        return self.by_node.get(self._node, frozenset())

    def note(self, node: int, tables: frozenset[int] = frozenset()) -> None:
        """Record a node's verdict."""
        self.changes += tables != self.by_node.pop(node, frozenset())
        if tables:
            self.by_node[node] = tables

    def tell(self, tables: frozenset[int]) -> None:
        """Set this node's verdict, and send it to every peer."""
        self.note(self._node, tables)
        self.has_told = True
        for link in self._links.values():
            self.send(link)

    def repeat(self, now: float) -> None:
        """Send the verdict again, if that is due."""
        if now >= self._repeat_at:
            self._repeat_at = now + REPEAT_INTERVAL_S
            self.tell(self.own)

    def send(self, link: PeerLink) -> None:
        """Send the verdict to one peer."""
        link.tell_blamed(replication_pb2.Blamed(tables=sorted(self.own)))
