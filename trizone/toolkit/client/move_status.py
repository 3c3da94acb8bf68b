"""Lists the replicas and leaders that are moving to another node, each with its reason. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from trizone.cluster.catalog.partition_record import MoveReason
from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.wire import common_pb2

MOVES_NAMED = 10
_EXPLANATIONS: Mapping[str, str] = {
    "replace": "its node is silent or lost",
    "drain": "its node is draining",
    "zone": "two replicas share a zone",
    "balance": "the zone's nodes are uneven",
    "preferred": "that node is its preferred leader",
    MoveReason.DISK: "its disk is filling up",
    MoveReason.LOAD: "requests keep its node short of CPU",
    MoveReason.BYTES: "the zone's nodes hold unequal bytes",
    MoveReason.COUNT: "its node has more of them than others",
    MoveReason.GATHER: "leaders are gathered on as few nodes as possible",
    MoveReason.EVACUATE: "its replica is leaving or cannot lead",
}


@dataclass(frozen=True)
class MoveStatus:
    """A move under way. `kind` is replica or leader, and `source` and `target` are the names of nodes."""

    table: str
    partition: int
    kind: str
    source: str
    target: str
    reason: str


def moves_of(
    record: common_pb2.PartitionRecord, table: str, leader: str | None, names: Mapping[int, str], fit: frozenset[int]
) -> Iterator[MoveStatus]:
    """Yield the moves of one partition. `names` are those of all nodes by id, and only `fit` ones take over leaders."""
    places = {place.replica: place.node for place in record.replicas}
    nodes = {replica: names.get(node, str(node)) for replica, node in places.items()}
    # Ids rise, so the oldest leaving replica is the original. A newer one alone is left from a cancelled move.
    old, new = min(record.leaving, default=0), max(nodes.keys() - record.leaving, default=0)
    if record.change and old in nodes and old < new:
        reason = record.move_reason or record.Change.Name(record.change).lower()
        yield MoveStatus(table, record.partition, "replica", nodes[old], nodes[new], reason)
    may_lead = places.get(record.preferred_leader) in fit and record.preferred_leader not in record.leaving
    if leader and may_lead and (target := nodes[record.preferred_leader]) != leader:
        yield MoveStatus(table, record.partition, "leader", leader, target, record.leader_reason or "preferred")


def describe_moves(moves: Sequence[MoveStatus], limit: int = MOVES_NAMED) -> Iterator[str]:
    """Yield a sentence for each of the first moves, and one that counts the others."""
    for each in moves[:limit]:
        what = "The leader" if each.kind == "leader" else "A replica"
        why = f": {_EXPLANATIONS[each.reason]}" if each.reason in _EXPLANATIONS else ""
        move = f"moves from {each.source} to {each.target} ({each.reason}){why}"
        if each.source == each.target:  # a node with an empty disk joins as a new one, under its old name
            move = f"is rebuilt on {each.target}"
        yield f"{what} of partition {each.partition} of {each.table or INTERNAL_NAME} {move}."
    if len(moves) > limit:
        yield f"trizone status --details lists all {len(moves):,} moves."
