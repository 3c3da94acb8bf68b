"""Classifies nodes as live, silent or lost. Pure: time is an argument."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from trizone.autoadmin.plans.view import SILENT_SECONDS, View
from trizone.cluster.catalog.topology import Topology

TAKEN_OVER_SECONDS = 2 * SILENT_SECONDS
"""How long a node must be silent before another node with its name counts as its successor, not as a duplicate."""
SETTLED_SECONDS = 10.0
"""How long a node must report continuously before it gets leaders. A crash loop would cause repeated elections."""


@dataclass(frozen=True)
class Health:
    """The known nodes, by id.

    `live`: nodes that report. `settled`: those that have reported for `SETTLED_SECONDS`. `silent`: seconds of silence
    for nodes that nobody hears. `lost`: silent nodes whose replicas must be rebuilt elsewhere. `successors`: for a lost
    node, the node that started under its name with an empty disk.
    """

    live: frozenset[int] = frozenset()
    settled: frozenset[int] = frozenset()
    silent: Mapping[int, float] = field(default_factory=dict)
    lost: frozenset[int] = frozenset()
    draining: frozenset[int] = frozenset()
    successors: Mapping[int, int] = field(default_factory=dict)

    @cached_property
    def usable(self) -> frozenset[int]:
        """Nodes that may be given replicas."""
        return self.live - self.draining - self.lost

    def state(self, node: int) -> str:
        """The node's state for display: live, draining, silent or lost."""
        if node in self.lost:
            return "lost"
        if node in self.live:
            return "draining" if node in self.draining else "live"
        return "silent"


def health(topology: Topology, seen: View, now: float, replace_after: float) -> Health:
    """The nodes as they are at `now`. A node that nobody has heard for `replace_after` seconds is lost."""
    live = seen.live(now) & frozenset(topology.nodes)
    silence = {node: seen.silence(node, now) for node in topology.nodes if node not in live}
    successors = dict(_successors(topology, live, silence))
    return Health(
        live,
        frozenset(node for node in live if now - seen.nodes[node].since >= SETTLED_SECONDS),
        {node: seconds for node, seconds in silence.items() if seconds > SILENT_SECONDS},
        frozenset(node for node, seconds in silence.items() if seconds >= replace_after) | frozenset(successors),
        frozenset(node.id for node in topology.nodes.values() if node.draining),
        successors,
    )


def _successors(topology: Topology, live: frozenset[int], silence: Mapping[int, float]) -> Iterator[tuple[int, int]]:
    """Silent nodes whose name a live node now uses. Their disk was wiped or replaced, so they never return.

    The match is by name because addresses are reassigned, for example among containers.
    """
    names = {topology.nodes[node].name: node for node in sorted(live)}
    for node, seconds in silence.items():
        successor = names.get(topology.nodes[node].name)
        if successor is not None and seconds >= TAKEN_OVER_SECONDS:
            yield node, successor
