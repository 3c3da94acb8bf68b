"""Plans which replica should lead each partition, as the last part of a plan (planner.py).

The catalog has a *hint* for each partition, its `preferred_leader`, to which the storage nodes hand leadership over.
`situation.steady` lists, by node, the healthy partitions that are led as hinted; `unsteady` has the others. An
*impaired* node reports a problem, such as a full disk. A `log_only` replica has no items, so it gets no hint.

Hints move only by the rule that the setting `leaders` selects:

- spread: the hint passes to the current leader if its node is silent or draining, or its replica is leaving. Hints also
  move off nodes that are short of CPU and, as far as the load allows (traffic.py), between nodes whose leader counts
  differ too much.
- gathered: the hint names the node that most hints already name, or the next such node if that one has no replica. It
  stays during an outage of that node, and moves when the node is lost or draining. It never moves to a silent node.

No hint moves to an impaired node. Such a node hands its leaders over by itself, and the hints follow. So they stay
where they are when all disks fill up together.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator

from trizone.autoadmin.catalog.actions import PreferLeader
from trizone.autoadmin.plans.balance import differs
from trizone.autoadmin.plans.situation import Situation
from trizone.autoadmin.plans.traffic import Traffic
from trizone.cluster.catalog.partition_record import MoveReason
from trizone.cluster.catalog.topology import Partition, PartitionState, ReplicaPlace

MOVES_AT_ONCE = 16
"""Maximum number of concurrent leader moves in the cluster."""


def plan_leaders_for_load(situation: Situation, traffic: Traffic) -> Iterator[PreferLeader]:
    """Move leaders from busy nodes to followers with CPU to spare. This copies nothing, so it precedes balance.py."""
    if not (sources := traffic.sources()):
        return
    moving = sum(_is_handing_over(situation, partition) for partition in situation.unsteady)
    for source in sources:
        replicas = {
            traffic.of_leader(partition, source, place.node): place.replica
            for partition in situation.steady[source]
            for place in partition.replicas
            if place.node in traffic.targets and _is_working(situation, partition, place)
        }
        while moving < MOVES_AT_ONCE and source in traffic.sources():
            if (shift := max(filter(traffic.relieves, replicas), key=traffic.gain, default=None)) is None:
                break
            traffic.expect(shift)
            moving += 1
            yield PreferLeader(shift.partition, replicas[shift], MoveReason.LOAD)


def _is_handing_over(situation: Situation, partition: Partition) -> bool:
    leader = situation.leaders.get(partition.id)
    return leader is not None and leader.replica != partition.preferred_leader


def _is_working(situation: Situation, partition: Partition, place: ReplicaPlace) -> bool:
    report = situation.seen.nodes[place.node].replicas.get(partition.id)
    return report is not None and not report.trouble and not report.lacks_state


def plan_leaders(situation: Situation, traffic: Traffic) -> Iterator[PreferLeader]:
    """The preferred-leader hints to change."""
    if situation.rules.leaders == "gathered":
        yield from _gathered(situation)
    else:
        yield from _Spread(situation, traffic).steps()


def _gathered(situation: Situation) -> Iterator[PreferLeader]:
    out = situation.health.lost | situation.health.draining | situation.impaired
    nodes = [node for node in situation.topology.nodes.values() if node.id not in out]
    hints = Counter(place.node for partition in situation.unsteady if (place := _hint(partition)) is not None)
    hints.update({node: len(led) for node, led in situation.steady.items()})
    nodes.sort(key=lambda node: (-hints[node.id], node.name, node.id))
    rank = {node.id: number for number, node in enumerate(nodes)}
    # Rank 0 is the node that should lead everything, so its steady partitions need no look.
    elsewhere = (each for node, led in situation.steady.items() if rank[node] for each in led)
    for partition in (*situation.unsteady, *elsewhere):
        able = [place for place in partition.wanted_voters if not place.log_only and place.node in rank]
        able = [place for place in able if place.node in situation.health.live or place == _hint(partition)]
        if able and not _awaits_hand_over(situation, partition):
            first = min(able, key=lambda place: rank[place.node])
            if first.replica != partition.preferred_leader:
                yield PreferLeader(partition.id, first.replica, MoveReason.GATHER)


def _awaits_hand_over(situation: Situation, partition: Partition) -> bool:
    leader = situation.leaders.get(partition.id)
    return leader is not None and leader.node in situation.impaired


def _weight(partition: Partition) -> int:
    """Return how much the partition's leader counts: 1, or 0 once it has split and so has next to no work."""
    return int(partition.state is PartitionState.ACTIVE)


def _hint(partition: Partition) -> ReplicaPlace | None:
    return partition.replica(partition.preferred_leader)


class _Spread:
    """One planning pass over all leaders. `_counts` has each node's leader count once all hints take effect."""

    def __init__(self, situation: Situation, traffic: Traffic) -> None:
        self._traffic = traffic
        self._situation = situation
        self._counts = Counter({node: len(led) for node, led in situation.steady.items()})
        self._at = defaultdict(list, {node: led.copy() for node, led in situation.steady.items()})
        """By node: the partitions that are led where they should be, and may yet move in this pass."""
        self._moving = 0  # the leader moves under way or planned

    def steps(self) -> list[PreferLeader]:
        """Return the hints to change: first those that name an ineligible replica, then those that even out counts.

        An ineligible hint passes to the current leader. If that is ineligible too, the partition is *homeless*.
        """
        steps, homeless = [], []
        for partition in self._situation.unsteady:
            hint, leader = _hint(partition), self._leader(partition)
            if hint is not None and self._may_lead(partition, hint):
                self._counts[hint.node] += _weight(partition)
                if leader not in (hint, None):  # a hand-over is pending
                    self._moving += 1
                elif leader is not None and _weight(partition) and partition.split is None:
                    self._at[hint.node].append(partition)
            elif leader is not None and self._may_lead(partition, leader):
                steps.append(PreferLeader(partition.id, leader.replica))
                self._counts[leader.node] += _weight(partition)
            elif leader is not None and not _awaits_hand_over(self._situation, partition):
                homeless.append(partition)
        return [*steps, *self._housed(homeless), *self._levelled()]

    def _leader(self, partition: Partition) -> ReplicaPlace | None:
        seen = self._situation.leaders.get(partition.id)
        return None if seen is None or not seen.serving else partition.replica(seen.replica)

    def _may_lead(self, partition: Partition, place: ReplicaPlace) -> bool:
        if place.node in self._situation.impaired:
            return False
        return not place.log_only and place.replica not in partition.leaving and self._situation.is_usable(place)

    def _able(self, partition: Partition) -> list[ReplicaPlace]:
        """Voters that may lead the partition."""
        seen = self._situation.leaders.get(partition.id)
        voters = seen.voters if seen is not None else ()
        return [
            place
            for place in partition.wanted_voters
            if self._may_lead(partition, place) and (not voters or place.replica in voters)
        ]

    def _housed(self, homeless: list[Partition]) -> Iterator[PreferLeader]:
        """Move leaders that must leave their node to the eligible node with the fewest leaders."""
        for partition in homeless:
            able = self._able(partition)
            if able and self._moving < MOVES_AT_ONCE:
                place = min(able, key=lambda place: (self._counts[place.node], self._name(place.node), place.node))
                self._counts[place.node] += _weight(partition)
                self._moving += 1
                yield PreferLeader(partition.id, place.replica, MoveReason.EVACUATE)

    def _levelled(self) -> Iterator[PreferLeader]:
        """Move leaders from nodes with too many to nodes with too few."""
        while self._moving < MOVES_AT_ONCE and (move := self._next_move()) is not None:
            source, partition, place = move
            self._at[source].remove(partition)
            self._counts[source] -= 1
            self._counts[place.node] += 1
            self._moving += 1
            self._traffic.expect(self._traffic.of_leader(partition, source, place.node))
            yield PreferLeader(partition.id, place.replica, MoveReason.COUNT)

    def _next_move(self) -> tuple[int, Partition, ReplicaPlace] | None:
        """Return (source node, partition, new leader) for the most imbalanced pair of nodes that allows a move.

        Only *settled* nodes, which have been up for a while, get leaders.
        """
        usable = self._situation.healthy
        nodes = sorted(usable, key=lambda node: (self._counts[node], self._name(node), node))
        counts, settled = self._counts, self._situation.health.settled
        light = [node for node in nodes if node in settled and differs(counts[nodes[-1]], counts[node])]
        rank = {node: number for number, node in enumerate(light)}
        for most in reversed(nodes):
            if not light or not differs(counts[most], counts[light[0]]):
                break
            moves = [
                (most, partition, place)
                for partition in self._at[most]
                for place in partition.replicas
                if place.node in rank and differs(counts[most], counts[place.node])
                if not partition.leaving and place in self._able(partition)
                if self._traffic.allows(self._traffic.of_leader(partition, most, place.node))
            ]
            if moves:
                return min(moves, key=lambda move: (rank[move[2].node], move[1].id))
            del self._at[most]  # none of them can move, so do not search them again in this pass
        return None

    def _name(self, node: int) -> str:
        return self._situation.topology.nodes[node].name
