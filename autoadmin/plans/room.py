"""Which nodes take the partitions of a new table or index: by their disk space, and while a zone is down.

A partition needs `VOTERS` (three) replicas in different zones. autoadmin/calls/tables.py narrows the live nodes with
`nodes_with_room` and then `sparing`. If a zone has no live node, one of its `absent_nodes` gets the third replica, and
builds it on its return. Nodes are given by id.
"""

from collections.abc import Collection

from trizone.autoadmin.plans.situation import VOTERS
from trizone.autoadmin.plans.view import View
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.errors import ApiError, unavailable


class TooFewZonesError(ApiError):
    """A new partition could not get its voters, or could not elect a leader. SDKs retry this."""

    def __init__(self, needed: str, zones: Collection[str]) -> None:
        found = ", ".join(sorted(zones)) or "none"
        super().__init__("InternalServerError", f"A table needs {needed}; those with one are: {found}.", status=500)


def nodes_with_room(topology: Topology, live: frozenset[int], short: frozenset[int], *, internal: bool) -> set[int]:
    """The live nodes that may take new partitions. Raises ApiError when full disks leave fewer than three zones.

    `short` has the nodes that lack disk space. An `internal` table may use one zone without room, also while another
    zone is down. The first transaction may have to create such a table, and one full disk must not make it fail.
    """
    nodes = [node for node in topology.nodes.values() if node.id in live]
    zones = {node.zone for node in nodes if node.id not in short}
    blocking = [node for node in nodes if node.zone not in zones]  # in zones where no live node has room
    roomy = {node.id for node in nodes} - short
    if len(zones) >= VOTERS or not blocking:
        return roomy
    if internal and zones and (len(zones) == VOTERS - 1 or len({node.zone for node in blocking}) == 1):
        return roomy | {blocking[0].id}
    names = ", ".join(sorted(node.name for node in blocking))
    raise unavailable(
        f"A new table or index needs room in three zones, and these nodes are short of disk space: {names}"
    )


def sparing(topology: Topology, nodes: set[int], spared: frozenset[int]) -> set[int]:
    """Return `nodes` without the `spared` ones, except in zones whose other nodes are all draining or missing."""
    zones = {topology.nodes[node].zone for node in nodes - spared if not topology.nodes[node].draining}
    return {node for node in nodes if node not in spared or topology.nodes[node].zone not in zones}


def absent_nodes(topology: Topology, seen: View, now: float, replace_after: float) -> set[int]:
    """For each zone, those of its nodes that do not report and are the most likely to serve soon."""
    live, heard = seen.live(now), seen.heard_lately(now)
    zones: dict[str, dict[int, tuple[bool, bool, bool]]] = {}
    for node in topology.nodes.values():
        if node.id not in live:
            is_lost = seen.silence(node.id, now) >= replace_after
            # The node's rank: its drawbacks, the worst first. The lowest tuple is the best.
            zones.setdefault(node.zone, {})[node.id] = is_lost, node.draining, node.id not in heard
    best = {zone: min(ranks.values()) for zone, ranks in zones.items()}
    return {node for zone, ranks in zones.items() for node, rank in ranks.items() if rank == best[zone]}
