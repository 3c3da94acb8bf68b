"""The input of every plan: the catalog, the leaders' reports, the nodes' health and the rules."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from functools import cached_property
from typing import Literal, TypeAlias

from trizone.autoadmin.plans.health import Health, health
from trizone.autoadmin.plans.view import LeaderSeen, View
from trizone.cluster.catalog.topology import (
    MembershipChange,
    NodePlace,
    Partition,
    PartitionState,
    ReplicaPlace,
    Topology,
)

VOTERS = 3

Leaders: TypeAlias = Literal["spread", "gathered"]


@dataclass(frozen=True)
class Rules:
    """Planner settings: seconds of silence before a rebuild, concurrent rebuilds per cluster, and leader placement."""

    replace_after: float = 300.0
    rebuilds_at_once: int = 4
    leaders: Leaders = "spread"


@dataclass(frozen=True)
class Situation:
    """Everything that plans depend on."""

    topology: Topology
    health: Health
    rules: Rules
    leaders: dict[int, LeaderSeen] = field(default_factory=dict)
    seen: View = field(default_factory=View)

    @classmethod
    def of(cls, topology: Topology, seen: View, now: float, rules: Rules) -> Situation:
        """The situation at `now`, on the clock of `seen`."""
        return cls(topology, health(topology, seen, now, rules.replace_after), rules, seen.leaders(), seen)

    @cached_property
    def in_use(self) -> tuple[Partition, ...]:
        """Active and sealed partitions, in order of id. Both are repaired and drained."""
        partitions = (self.topology.partitions[each] for each in sorted(self.topology.partitions))
        return tuple(partition for partition in partitions if partition.state is not PartitionState.DROPPED)

    @cached_property
    def active(self) -> tuple[Partition, ...]:
        """The partitions that own keys. Only they count for balance."""
        return tuple(partition for partition in self.in_use if partition.state is PartitionState.ACTIVE)

    @cached_property
    def loads(self) -> Counter[int]:
        """Full replicas that each node holds or is to hold, without those that leave it."""
        return Counter(
            place.node for partition in self.active for place in partition.wanted_voters if not place.log_only
        )

    @cached_property
    def short_of_space(self) -> frozenset[int]:
        """Nodes that get no new replicas and no leaders until their disks have space."""
        return self.seen.short_of_space()

    def has_room(self, node: int, partition: Partition) -> bool:
        """Whether the node has space for a new replica: for its snapshot, and for the store that is made from it."""
        if node in self.short_of_space:
            return False
        leader, nodes = self.leaders.get(partition.id), self.seen.nodes
        if leader is None or leader.node not in nodes or node not in nodes:
            return True
        report = nodes[node].report
        return report.disk_free + report.trash_bytes >= 2 * nodes[leader.node].replicas[partition.id].size

    def settled_leader(self, partition: Partition) -> LeaderSeen | None:
        """The partition's leader, if it reports a membership that is not joint."""
        leader = self.leaders.get(partition.id)
        return leader if leader is not None and leader.voters and not leader.joint else None

    def is_usable(self, place: ReplicaPlace) -> bool:
        """Whether the replica's node is live and not draining."""
        return place.node in self.health.usable

    def is_lost(self, place: ReplicaPlace) -> bool:
        """Whether the replica's node is lost or was removed from the cluster."""
        return place.node in self.health.lost or place.node not in self.topology.nodes

    def is_draining(self, place: ReplicaPlace) -> bool:
        """Whether the replica's node is draining."""
        return place.node in self.health.draining

    def is_under_way(self, partition: Partition) -> bool:
        """Whether replicas are joining the partition and do not vote yet, as far as is known."""
        leader = self.leaders.get(partition.id)
        if leader is None or not leader.voters:
            return bool(partition.leaving)
        if not partition.leaving and not leader.joint and len(partition.replicas) == len(leader.voters):
            return False
        return leader.joint or any(place.replica not in leader.voters for place in partition.wanted_voters)

    def is_frozen(self, partition: Partition) -> bool:
        """Whether the leader refuses all changes of membership, because it lacks the keys to finish a split."""
        leader = self.leaders.get(partition.id)
        seen = None if leader is None else self.seen.nodes.get(leader.node)
        if seen is None or (report := seen.replicas.get(partition.id)) is None or not report.locked:
            return False
        return partition.split is not None or partition.state is PartitionState.SEALED or report.HasField("split")

    def awaits_keys(self, partition: Partition) -> bool:
        """Whether a joining replica has its copy, and lacks the keys that it may need to become a voter."""
        if (leader := self.settled_leader(partition)) is None:
            return False
        joining = {place.replica for place in partition.wanted_voters}.difference(leader.voters)
        reports = (report for report in self.seen.reports(partition) if report.replica in joining)
        return any(report.locked and report.applied and not report.lacks_state for report in reports)


def needing_room(situation: Situation) -> frozenset[int]:
    """Nodes that should give up what they can spare: those with a full disk, or all while replicas must be rebuilt."""
    known = situation.health
    emptied = known.lost | known.draining
    if emptied and any(place.node in emptied for partition in situation.in_use for place in partition.replicas):
        return frozenset(situation.topology.nodes)
    return situation.short_of_space & known.live


def has_vacated(partition: Partition) -> bool:
    """Whether a log replica gave up its node in a repair. A recovery by force leaves one voter, not two."""
    return partition.change is MembershipChange.REPLACE and len(partition.wanted_voters) == VOTERS - 1


def choose(
    situation: Situation,
    partition: Partition,
    without: Collection[int],
    planned: Counter[int],
    *,
    last_resort: bool = False,
) -> list[int]:
    """Candidate nodes for a replica that replaces the replica ids in `without`, best first.

    A candidate holds no replica of the partition and shares no zone with a remaining voter. The replaced replica's zone
    is preferred. Other zones qualify only if those zones have no node left. Draining nodes qualify only after that, and
    only with `last_resort`. An empty result means wait for the nodes. `planned` counts the replicas already assigned to
    each node in this plan.
    """
    nodes = left(situation, partition, without)
    able = situation.health.usable
    if last_resort and not nodes:
        kept = kept_nodes(partition, without)
        nodes = [node for node in situation.topology.nodes.values() if node.id not in kept]
        able = situation.health.live - situation.health.lost
    busy = _nodes_of(partition)
    free = [
        node for node in nodes if node.id in able and node.id not in busy and situation.has_room(node.id, partition)
    ]
    zones = {place.zone for place in partition.wanted_voters if place.replica in without}

    def order(node: NodePlace) -> tuple[bool, int, str, int]:
        return node.zone not in zones, situation.loads[node.id] + planned[node.id], node.name, node.id

    return [node.id for node in sorted(free, key=order)]


def left(situation: Situation, partition: Partition, without: Collection[int]) -> list[NodePlace]:
    """Nodes that could replace `without`, now or once they are back or free.

    These are the nodes of zones without a remaining voter, or else of any zone. Nodes that keep their replica until the
    new one votes are excluded, since waiting for them would deadlock.
    """
    taken = {place.zone for place in partition.wanted_voters if place.replica not in without}
    kept = kept_nodes(partition, without)
    nodes = [node for node in situation.topology.nodes.values() if node.id not in kept and not _is_out(situation, node)]
    return [node for node in nodes if node.zone not in taken] or nodes


def kept_nodes(partition: Partition, without: Collection[int]) -> set[int]:
    """Nodes that keep their replica until another one votes.

    This excludes non-voting log replicas and replicas with a drop order, which are dropped immediately.
    """
    log_replicas = {place.node for place in partition.replicas if place.log_only and place.replica not in without}
    return _nodes_of(partition) - log_replicas - {order.node for order in partition.dropping}


def _is_out(situation: Situation, node: NodePlace) -> bool:
    """Whether waiting for this node is pointless."""
    return node.id in situation.health.lost or node.id in situation.health.draining


def _nodes_of(partition: Partition) -> set[int]:
    """Nodes with a replica of the partition, those included that are yet to drop one."""
    holders: Iterable[int] = (place.node for place in partition.replicas)
    return {*holders, *(order.node for order in partition.dropping)}
