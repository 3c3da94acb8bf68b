"""Finds the replica in a router's own zone for an eventually consistent read. Pure: the time is an argument.

The replica itself refuses a read if it is stale, impaired or being rebuilt. This module remembers such refusals and
failed nodes, so that few reads pay for an attempt in vain. Without a usable replica, routing.py chooses as usual.
"""

from collections.abc import Callable
from typing import Final

from trizone.cluster.catalog.topology import Partition, Topology

RETRY_INTERVAL_S: Final = 2.0
"""How often one read tries a node that has failed."""
REFUSED_S: Final = 0.5
"""How long a replica that has refused gets no reads. A follower that is always a little behind can prove only that it
was current at the previous read, so this must stay well below the age at which it counts as stale."""


class ZoneReads:
    """The usable replicas in `zone`."""

    def __init__(self, zone: str, topology: Callable[[], Topology]) -> None:
        self._zone = zone
        self._topology = topology
        self._failed: dict[int, float] = {}  # node → when a read may try it
        self._refused: dict[tuple[int, int], float] = {}  # (partition, node) → until when; the earliest first

    def node_for(self, partition: Partition, now: float) -> int:
        """Return the node in the zone that should get this read, or 0."""
        topology = self._topology()
        for place in partition.wanted_voters:
            node = topology.node(place.node)  # a replica's own record keeps a zone that has since been corrected
            if node is None or node.zone != self._zone or place.log_only:
                continue
            if self._refused.get((partition.id, node.id), now) > now or self._failed.get(node.id, now) > now:
                continue
            if node.id in self._failed:  # a silent node delays each read that tries it, so only this one does
                self.note_failure(node.id, now)
            return node.id
        return 0

    def note_refusal(self, partition: int, node: int, now: float) -> None:
        """Pass over a replica for a while, and forget the refusals that have expired."""
        self._refused.pop((partition, node), None)
        self._refused[partition, node] = now + REFUSED_S
        while self._refused[oldest := next(iter(self._refused))] <= now:
            del self._refused[oldest]

    def note_failure(self, node: int, now: float) -> None:
        """Pass over a node that has disconnected or fallen silent, until it answers again."""
        self._failed[node] = now + RETRY_INTERVAL_S

    def heard(self, node: int) -> None:
        """Use a node again, because it has answered."""
        self._failed.pop(node, None)
