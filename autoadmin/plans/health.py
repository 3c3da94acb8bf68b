"""Classifies storage nodes as live, silent or lost, from their reports to auto-admin. Pure: time is an argument.

Every plan starts from this (situation.py). A silent node keeps its replicas, because it may return; those of a lost
node are rebuilt elsewhere. A node whose disk hangs still reports, but stores nothing, so plans treat it like a silent
one.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from trizone.autoadmin.plans.view import SILENT_SECONDS, View
from trizone.cluster.catalog.namesakes import namesakes_of
from trizone.cluster.catalog.topology import Topology

SUCCESSOR_SILENCE_S = 2 * SILENT_SECONDS
"""How long a node must be silent before another node with its name counts as its successor, not as a duplicate."""
SETTLED_AFTER_S = 10.0
"""How long a node must report continuously before it gets leaders. A crash loop would cause repeated elections."""


@dataclass(frozen=True)
class Health:
    """The known nodes, by id.

    `live`: nodes that report and do not hang. `settled`: those that have reported for `SETTLED_AFTER_S`. `silent`:
    seconds of silence for nodes that nobody hears. `hung`: the same for disks. `lost`: silent or hung nodes whose
    replicas must be rebuilt elsewhere. `successors`: for a lost node, the one that has its name and an empty disk.

    `draining`: nodes that the operator wants emptied, whether they are live or not. `heard`: nodes that report, or that
    a reporting node hears, without the hung ones.
    """

    live: frozenset[int] = frozenset()
    settled: frozenset[int] = frozenset()
    silent: Mapping[int, float] = field(default_factory=dict)
    lost: frozenset[int] = frozenset()
    draining: frozenset[int] = frozenset()
    successors: Mapping[int, int] = field(default_factory=dict)
    heard: frozenset[int] = frozenset()
    hung: Mapping[int, float] = field(default_factory=dict)

    @cached_property
    def usable(self) -> frozenset[int]:
        """Nodes that may be given replicas."""
        return self.live - self.draining - self.lost

    def state(self, node: int) -> str:
        """Return the node's state for display: live, draining, silent or lost."""
        if node in self.lost:
            return "lost"
        if node in self.live or node in self.hung:
            return "draining" if node in self.draining else "live"
        return "silent"


def health(topology: Topology, view: View, now: float, replace_after: float) -> Health:
    """Classify the catalog's nodes at `now`, by the reports in `view`.

    A node is lost if nobody has heard it for `replace_after` seconds, if its disk has hung for as long, or if it has a
    successor. One that does not report to auto-admin, but that other nodes still hear, is in none of `live`, `silent`
    and `lost`.
    """
    reporting = view.live(now) & frozenset(topology.nodes)
    hung = {node: seconds for node, seconds in view.hung(now).items() if node in reporting}
    live = reporting.difference(hung)
    silence = {node: view.silence(node, now) for node in topology.nodes if node not in reporting}
    successors = dict(_successors(topology, reporting, silence, view.timer_scale))
    overdue = frozenset(node for node, seconds in (silence | hung).items() if seconds >= replace_after)
    return Health(
        live,
        frozenset(node for node in live if now - view.nodes[node].since >= SETTLED_AFTER_S),
        {node: seconds for node, seconds in silence.items() if seconds > SILENT_SECONDS * view.timer_scale},
        overdue | frozenset(successors),
        frozenset(node.id for node in topology.nodes.values() if node.draining),
        successors,
        view.heard_lately(now).difference(hung),
        hung,
    )


def _successors(
    topology: Topology, live: frozenset[int], silence: Mapping[int, float], timer_scale: float
) -> Iterator[tuple[int, int]]:
    """Yield (silent node, live node) for each silent node whose name a live node now uses.

    The silent node's disk was wiped or replaced, so it never returns. That is ruled out if both were heard together.

    The match is by name because addresses are reassigned, for example among containers. If the address matches too, the
    wait is shorter, since two processes cannot serve one address.
    """
    live_by_name = defaultdict(list)
    for node in live:
        live_by_name[topology.nodes[node].name].append(node)
    for node, seconds in silence.items():
        candidates = set(live_by_name[topology.nodes[node].name]).difference(namesakes_of(topology, node))
        successor = max(candidates, default=None)
        if successor is None:
            continue
        has_its_address = topology.nodes[successor].address == topology.nodes[node].address
        if seconds >= (SILENT_SECONDS if has_its_address else SUCCESSOR_SILENCE_S) * timer_scale:
            yield node, successor
