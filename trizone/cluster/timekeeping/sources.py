"""Chooses the storage nodes whose wall clocks a process reads to find its region's time. Pure."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from trizone.cluster.catalog.topology import NodePlace

NODES_PER_ZONE: Final = 3
"""Enough to outvote one wrong machine within its zone."""


class TimeSources:
    """One process's choice of nodes. It stays with those that answer, and so keeps few connections.

    `salt` breaks ties. It differs between processes, so that they spread over a zone's nodes.
    """

    def __init__(self, salt: int) -> None:
        self._salt = salt
        self._misses: dict[int, int] = {}  # by node: unanswered calls in a row

    def choose(self, nodes: Iterable[NodePlace]) -> list[NodePlace]:
        """Return up to `NODES_PER_ZONE` of each zone's nodes."""
        by_zone: dict[str, list[NodePlace]] = defaultdict(list)
        for node in sorted(nodes, key=lambda each: (self._misses.get(each.id, 0), hash((self._salt, each.id)))):
            by_zone[node.zone].append(node)
        return [node for of_zone in by_zone.values() for node in of_zone[:NODES_PER_ZONE]]

    def record(self, node: NodePlace, *, answered: bool) -> None:
        """Note the outcome of a call."""
        if answered:
            self._misses.pop(node.id, None)
        else:
            self._misses[node.id] = self._misses.get(node.id, 0) + 1
