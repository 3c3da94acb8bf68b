"""Lists the replicas and leaders that are moving to another node, each with its reason. No I/O."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from math import ceil
from types import MappingProxyType

import msgspec

from trizone.cluster.catalog.partition_record import MoveReason
from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2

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


class MoveStatus(msgspec.Struct, frozen=True):
    """A move under way. `kind` is replica or leader, and `source` and `target` are the names of nodes.

    The last four members describe the download of a replica's snapshot. They are None while none runs, or if unknown.
    """

    table: str
    partition: int
    kind: str
    source: str
    target: str
    reason: str
    copied_bytes: int | None = None
    total_bytes: int | None = None
    bytes_per_second: int | None = None
    remaining_seconds: int | None = None


def moves_of(
    record: common_pb2.PartitionRecord,
    table: str,
    leader: str | None,
    names: Mapping[int, str],
    fit: frozenset[int],
    copies: Mapping[tuple[int, int], node_pb2.CopyReport] = MappingProxyType({}),
) -> Iterator[MoveStatus]:
    """Yield the moves of one partition. `names` are those of all nodes by id, and only `fit` ones take over leaders.

    `copies` are the running downloads, by node and partition.
    """
    places = {place.replica: place.node for place in record.replicas}
    nodes = {replica: names.get(node, str(node)) for replica, node in places.items()}
    # Ids rise, so the oldest leaving replica is the original. A newer one alone is left from a cancelled move.
    old, new = min(record.leaving, default=0), max(nodes.keys() - record.leaving, default=0)
    if record.change and old in nodes and old < new:
        reason = record.move_reason or record.Change.Name(record.change).lower()
        progress = _progress(copies.get((places[new], record.partition)))
        yield MoveStatus(table, record.partition, "replica", nodes[old], nodes[new], reason, *progress)
    may_lead = places.get(record.preferred_leader) in fit and record.preferred_leader not in record.leaving
    if leader and may_lead and (target := nodes[record.preferred_leader]) != leader:
        yield MoveStatus(table, record.partition, "leader", leader, target, record.leader_reason or "preferred")


def _progress(copy: node_pb2.CopyReport | None) -> tuple[int | None, int | None, int | None, int | None]:
    if copy is None or not copy.total_bytes:
        return None, None, None, None
    left, rate = max(copy.total_bytes - copy.received_bytes, 0), copy.bytes_per_second
    return copy.received_bytes, copy.total_bytes, rate, ceil(left / rate) if rate else None


def _describe_progress(move: MoveStatus) -> str:
    if move.copied_bytes is None or move.total_bytes is None or move.bytes_per_second is None:
        return ""
    if move.copied_bytes >= move.total_bytes:
        return f" All {move.total_bytes / 1e6:,.1f} MB are copied, and are being installed."
    left = "" if move.remaining_seconds is None else f", with about {move.remaining_seconds:,} s to go"
    copied = f"{move.copied_bytes / 1e6:,.1f} of {move.total_bytes / 1e6:,.1f} MB"
    return f" {copied} are copied at {move.bytes_per_second / 1e6:,.2f} MB/s{left}."


def stall_warnings(members: Iterable[admin_pb2.StatusReply], names: Mapping[int, str]) -> Iterator[str]:
    """Yield a warning with its remedy for each node whose new replicas have made no progress."""
    for each in (node for member in members for node in member.stalled_nodes if node.node in names):
        if each.stalled_s:
            ids = ", ".join(map(str, sorted(each.stalled_s)[:MOVES_NAMED]))
            what = f"have stood still for up to {max(each.stalled_s.values()):,} s (partitions {ids})"
        else:
            what = f"made no progress, so auto-admin avoids it for another {each.avoided_s:,} s"
        yield (
            f"New replicas on {names[each.node]} {what}. "
            "If it runs, check its disk, and the firewall and the MTU between it and the other nodes. "
            "A restart ends the wait."
        )


def describe_moves(moves: Sequence[MoveStatus], *, details: bool = False) -> Iterator[str]:
    """Yield a sentence for each move. Without `details`, leaders share one for each reason, and a long list is cut."""
    groups: dict[str | int, list[MoveStatus]] = {}
    for number, each in enumerate(moves):
        groups.setdefault(each.reason if each.kind == "leader" and not details else number, []).append(each)
    shown = list(groups.values())[: None if details else MOVES_NAMED]
    for group in shown:
        yield _describe_move(group[0]) if len(group) == 1 else _describe_leaders(group)
    if len(shown) < len(groups):
        yield f"trizone status --details lists all {len(moves):,} moves."


def _describe_move(move: MoveStatus) -> str:
    what = "The leader" if move.kind == "leader" else "A replica"
    why = f": {_EXPLANATIONS[move.reason]}" if move.reason in _EXPLANATIONS else ""
    way = f"moves from {move.source} to {move.target} ({move.reason}){why}"
    if move.source == move.target:  # a node with an empty disk joins as a new one, under its old name
        way = f"is rebuilt on {move.target}"
    return f"{what} of partition {move.partition} of {move.table or INTERNAL_NAME} {way}.{_describe_progress(move)}"


def _describe_leaders(moves: Sequence[MoveStatus]) -> str:
    """Describe the moves of several leaders that have one reason."""
    reason = moves[0].reason
    source, target = _nodes({each.source for each in moves}), _nodes({each.target for each in moves})
    why = f": for each, {_EXPLANATIONS[reason]}" if reason in _EXPLANATIONS else ""
    return f"The leaders of {len(moves):,} partitions move from {source} to {target} ({reason}){why}."


def _nodes(names: set[str]) -> str:
    return " and ".join(sorted(names)) if len(names) <= 2 else f"{len(names):,} nodes"
