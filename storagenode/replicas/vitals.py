"""What this node and its peers say about their own health. `storagenode/impairment/` measures and judges it.

*Vitals* are measurements such as the duration of a disk flush. A node that suspects itself of being slow adds its own
to its heartbeats (*beats*), and asks its peers for theirs to compare. Beats also say whether the sender serves clients,
so that background work on its peers can yield. An *examination* is the node's periodic check of itself.
"""

from typing import Final

from trizone.cluster.wire import node_pb2, replication_pb2
from trizone.storagenode.replicas.catalog_lag import CatalogLag

EXAMINATIONS_KEPT: Final = 6
"""A peer's vitals expire after so many of this node's examinations. Unlike seconds, those stop while it stalls."""
CLIENTS_KEPT: Final = 2
"""The same for a peer's word that it has clients."""


class NodeVitals:
    """The vitals that this node sends (`own`), and the latest that it has received (`of_peers`, by node id)."""

    def __init__(self) -> None:
        self.report = node_pb2.ImpairmentReport()
        """This node's state, whose reason is empty unless it is impaired."""
        self.own: replication_pb2.Vitals | None = None
        """None while no node has a suspicion."""
        self.of_peers: dict[int, replication_pb2.Vitals] = {}
        self._ages: dict[int, int] = {}  # by node: the examinations since its vitals came
        self.has_clients = False
        """Whether this node served clients at its last examination."""
        self.has_spare_cpu = False
        """Whether this node is well, and could handle the same writes in more messages."""
        self._clients_kept = 0  # the examinations until `peers_have_clients` turns False
        self.catalogs = CatalogLag()

    def hear(self, frame: replication_pb2.PeerFrame) -> None:
        """Keep the vitals in a beat or its reply. If it has none, the sender is well."""
        if frame.has_clients:
            self._clients_kept = CLIENTS_KEPT
        if frame.HasField("vitals"):
            self.of_peers[frame.from_node] = frame.vitals
            self._ages[frame.from_node] = 0
        elif self.of_peers:
            self.of_peers.pop(frame.from_node, None)

    def age(self) -> None:
        """Count an examination, and forget the vitals of peers that have fallen silent."""
        if self._clients_kept:
            self._clients_kept -= 1
        for node in list(self.of_peers):
            self._ages[node] += 1
            if self._ages[node] > EXAMINATIONS_KEPT:
                del self.of_peers[node]

    def peers_have_clients(self) -> bool:
        """Return whether a peer has lately said that it serves clients."""
        return self._clients_kept > 0

    def is_asked(self) -> bool:
        """Return whether a peer wants to compare itself with this node."""
        return any(vitals.asks for vitals in self.of_peers.values())

    def disk_s(self, node: int) -> float:
        """Return how long a peer's flushes take, or 0 if it does not say."""
        vitals = self.of_peers.get(node)
        return 0.0 if vitals is None else vitals.disk_s
