"""Spreads full replicas over the nodes of each zone: off filling disks, off busy nodes, by bytes, and then by count.

The moves come to rest, because no rule undoes an earlier one. Only a move off a filling disk may leave another disk
with little headroom (disks.py). A move for bytes brings two nodes closer by a minimum step. A move for counts takes a
partition that is too small to matter, or one that does not widen the gap in bytes. Sizes are recent peaks (view.py).
Neither may make the recorded load less even, which a move off a *busy* node, one short of CPU, evens out (traffic.py).

planner.py calls `plan_balance` after it has planned repairs, with what is left of the `budget` of concurrent rebuilds.
A move adds a replica on the target node, and marks the old one as `leaving`. A *full* replica stores items, unlike a
`log_only` one. A *filling* disk has too little free space, by its `excess` in bytes. To *level* is to even out bytes
and counts. `situation.unsteady` has the partitions that are changing or unhealthy.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from trizone.autoadmin.catalog.actions import AddReplica
from trizone.autoadmin.plans.disks import Disks, footprint
from trizone.autoadmin.plans.members import URGENCY, Budget
from trizone.autoadmin.plans.situation import Situation
from trizone.autoadmin.plans.traffic import Shift, Traffic
from trizone.cluster.catalog.partition_record import MoveReason
from trizone.cluster.catalog.topology import MembershipChange, Partition, PartitionState

TOLERATED = 0.2
"""Tolerated imbalance, as a fraction of the larger load. A difference of one is always tolerated."""
ZONE_BYTES_MIN = 1 << 20
"""A zone with fewer bytes is balanced by count alone."""
STEP_MIN = 0.025
"""A move for bytes must leave its target this share below what its source had."""
NEGLIGIBLE = 0.02
"""The partitions that move freely for counts add up to at most this share of a node. It must be below `STEP_MIN`."""


def differs(more: int, fewer: int) -> bool:
    """Whether two loads differ enough to justify a move."""
    return more - fewer >= 2 and more - fewer > TOLERATED * more


def plan_balance(situation: Situation, budget: Budget, traffic: Traffic) -> Iterator[AddReplica]:
    """Yield moves within each zone, as far as the repairs have left budget.

    Only moves off filling disks go on during repairs, or while a node of the zone is away: both distort the loads.
    """
    avoided = situation.stalls.avoided
    zones = [[node.id for node in nodes if node.id not in avoided] for _, nodes in sorted(situation.zones.items())]
    zones = [nodes for nodes in zones if len(nodes) > 1]
    if not zones or budget.rebuilds <= 0:
        return
    # `URGENCY` lists the kinds of repair. A frozen partition waits for encryption keys, and must not hold up the rest.
    repairs = (each for each in situation.unsteady if each.change in URGENCY and not situation.is_frozen(each))
    is_repairing = bool(budget.planned) or any(repairs)
    disks, moved = _disks_after_moves(situation), set[int]()
    busy = set(traffic.sources())
    to_level = []
    for nodes in zones:
        usable = [node for node in nodes if node in situation.health.usable]
        may_level = not is_repairing and usable == nodes
        may_relieve = may_level and not busy.isdisjoint(nodes) and not traffic.targets.isdisjoint(nodes)
        is_urgent = may_relieve or any(map(disks.excess, usable))
        if budget.rebuilds > 0 and (is_urgent or (may_level and _is_uneven(situation, nodes))):
            zone = _Zone(situation, usable, disks, traffic, moved)
            yield from zone.urgent_steps(budget, may_relieve=may_relieve)
            if may_level:
                to_level.append(zone)
    for zone in to_level:  # with the budget that the urgent moves of all zones have left
        yield from zone.levelling_steps(budget)


def _is_uneven(situation: Situation, nodes: list[int]) -> bool:
    """Whether the nodes' totals differ. This spares an even zone the pass over all partitions."""
    counts = [situation.loads[node] for node in nodes]
    sizes = [sum(situation.seen.nodes[node].sizes.values()) for node in nodes]
    return differs(max(counts), min(counts)) or (sum(sizes) >= ZONE_BYTES_MIN and differs(max(sizes), min(sizes)))


def _footprint(situation: Situation, partition: Partition) -> int:
    items = max((report.items for report in situation.seen.reports(partition)), default=0)
    return footprint(situation.seen.size(partition) or 0, items)


def _disks_after_moves(situation: Situation) -> Disks:
    """Return the disks with the replicas that are joining and leaving them."""
    disks = Disks(situation.seen)
    for partition in (each for each in situation.unsteady if each.leaving or each.dropping):
        size, leader = _footprint(situation, partition), situation.leaders.get(partition.id)
        for place in (each for each in partition.replicas if not each.log_only):
            if place.replica in partition.leaving:
                disks.expect(place.node, -size)
            elif leader is not None and place.replica not in leader.voters:
                disks.expect(place.node, size)
        for order in partition.dropping:
            disks.expect(order.node, -size)
    return disks


def _is_movable(situation: Situation, partition: Partition) -> bool:
    """Whether the partition is healthy and not splitting: all replicas vote, in separate zones, on live nodes."""
    leader = situation.settled_leader(partition)
    return (
        leader is not None
        and not partition.leaving
        and partition.split is None
        and not situation.is_frozen(partition)
        and {place.replica for place in partition.replicas} == set(leader.voters)
        and all(situation.is_usable(place) and not place.log_only for place in partition.replicas)
        and len({place.zone for place in partition.replicas}) == len(partition.replicas)
    )


@dataclass(frozen=True, eq=False)
class _Replica:
    """A movable replica. `size` is its partition's, and `footprint` the disk space that it takes."""

    partition: Partition
    id: int
    node: int
    size: int
    footprint: int
    leads: bool


class _Move(NamedTuple):
    replica: _Replica
    target: int
    reason: MoveReason


class _Zone:
    """One planning pass over a zone's usable nodes. `_bytes` and `_counts` are their loads once all moves are done."""

    def __init__(self, situation: Situation, nodes: list[int], disks: Disks, traffic: Traffic, moved: set[int]) -> None:
        self._situation = situation
        self._disks = disks
        self._traffic = traffic
        self._moved = moved
        self._nodes = sorted(nodes, key=lambda node: (situation.topology.nodes[node].name, node))
        self._counts = {node: situation.loads[node] for node in nodes}
        self._bytes = dict.fromkeys(nodes, 0)
        # By node: (partition, replica id, bytes) for each of its full replicas.
        self._held: dict[int, list[tuple[Partition, int, int]]] = {node: [] for node in nodes}
        self._movable: dict[int, list[_Replica]] = {}
        self._knows_sizes = True
        for partition in (each for each in situation.in_use if each.state is PartitionState.ACTIVE):
            for place in partition.wanted_voters:
                if place.node in self._held and not place.log_only:
                    size = situation.seen.size(partition)
                    self._knows_sizes &= size is not None
                    self._bytes[place.node] += size or 0
                    self._held[place.node].append((partition, place.replica, size or 0))
        total = sum(self._bytes.values())
        self._mean = total / len(nodes)
        is_small = total < ZONE_BYTES_MIN
        # Partitions up to this size move freely for counts. In a small zone, that is all of them.
        self._negligible = ZONE_BYTES_MIN if is_small else NEGLIGIBLE * self._mean / max(1, sum(self._counts.values()))

    def urgent_steps(self, budget: Budget, *, may_relieve: bool) -> Iterator[AddReplica]:
        """Yield the moves off filling disks, and then those off busy nodes."""
        yield from self._steps(budget, self._off_filling_disk)
        if may_relieve and self._knows_sizes:
            yield from self._steps(budget, self._off_busy_node)

    def levelling_steps(self, budget: Budget) -> Iterator[AddReplica]:
        """Yield the moves for bytes and counts."""
        if self._knows_sizes:
            yield from self._steps(budget, lambda: self._for_bytes() or self._for_counts() or self._exchange())

    def _steps(self, budget: Budget, next_moves: Callable[[], list[_Move]]) -> Iterator[AddReplica]:
        """Yield moves until the budget is spent or none is left."""
        while budget.rebuilds > 0:
            moves = next_moves()
            if not 0 < len(moves) <= budget.rebuilds:
                return
            for replica, target, reason in moves:
                leads = self._traffic.takes_leader(replica.partition, replica.node)
                step = AddReplica(
                    replica.partition.id, target, (replica.id,), MembershipChange.BALANCE, reason=reason, leads=leads
                )
                self._traffic.expect(self._shift(replica, target))
                budget.take(step)
                self._moved.add(step.partition)
                for node, sign in ((replica.node, -1), (target, 1)):
                    self._counts[node] += sign
                    self._bytes[node] += sign * replica.size
                    self._disks.expect(node, sign * replica.footprint)
                yield step

    def _off_filling_disk(self) -> list[_Move]:
        """Move the replica that is closest to a disk's excess to the lightest node whose disk can take it."""
        for source in sorted(filter(self._disks.excess, self._nodes), key=self._disks.excess, reverse=True):
            excess = self._disks.excess(source)
            for target in sorted(self._nodes, key=self._bytes.__getitem__):
                if not self._disks.relieves(source, target, 0):
                    continue
                able = (each for each in self._free_to_move(source, target) if each.size)
                if fitting := [each for each in able if self._disks.relieves(source, target, each.footprint)]:
                    return [_Move(min(fitting, key=lambda each: abs(each.footprint - excess)), target, MoveReason.DISK)]
        return []

    def _off_busy_node(self) -> list[_Move]:
        """Move the replica that evens out the load most, to a node with CPU to spare. A gathered leader's stays."""
        traffic, is_gathered = self._traffic, self._situation.rules.leaders == "gathered"
        targets = [node for node in self._nodes if node in traffic.targets]
        for source in (node for node in traffic.sources() if node in self._held):
            replicas = {
                self._shift(each, target): each
                for target in targets
                for each in self._allowed(source, target)
                if not (is_gathered and each.leads)
                if traffic.is_worth_copying(self._shift(each, target), each.size / (self._bytes[source] or 1))
            }
            if shift := max(filter(traffic.relieves, replicas), key=traffic.gain, default=None):
                return [_Move(replicas[shift], shift.target, MoveReason.LOAD)]
        return []

    def _shift(self, replica: _Replica, target: int) -> Shift:
        return self._traffic.of_replica(replica.partition, replica.node, target)

    def _for_bytes(self) -> list[_Move]:
        """Move the replica that is closest to half of the gap between two nodes."""
        for source, target, gap, step in self._gaps():
            if fitting := [each for each in self._sizable(source, target) if each.size <= gap - step]:
                return [
                    _Move(
                        min(fitting, key=lambda each: (abs(gap - 2 * each.size), each.leads)), target, MoveReason.BYTES
                    )
                ]
        return []

    def _exchange(self) -> list[_Move]:
        """Exchange a replica that alone is too large for smaller ones, with a difference close to half of the gap."""
        for source, target, gap, step in self._gaps():
            # The load allows each move only by itself, so none of those that return together may carry any.
            idle = (each for each in self._sizable(target, source) if not self._traffic.is_recorded(each.partition.id))
            smaller = sorted(idle, key=lambda each: each.size)
            # Each is (remaining gap, the large replica, those moved back). The fewest moves win, then the least gap.
            options = [
                (abs(gap - 2 * net), large, returned)
                for large in (self._sizable(source, target) if smaller else ())
                for returned in self._selections(smaller, large.size - gap / 2)
                if step <= (net := large.size - sum(each.size for each in returned)) <= gap - step
                and self._disks.allows(target, source, sum(each.footprint for each in returned))
            ]
            if options:
                _, large, returned = min(options, key=lambda option: (len(option[2]), option[0]))
                return [
                    _Move(large, target, MoveReason.BYTES),
                    *(_Move(each, source, MoveReason.BYTES) for each in returned),
                ]
        return []

    def _selections(self, by_size: list[_Replica], wanted: float) -> Iterator[list[_Replica]]:
        """Yield selections whose sizes add up to about `wanted`, and that can move together with one more replica.

        The search is greedy. Each round offers the replicas just below and just above the remaining size, then keeps
        the one below, and goes on among the smaller ones.
        """
        chosen: list[_Replica] = []
        end = len(by_size)
        while len(chosen) + 1 < self._situation.rules.rebuilds_at_once:
            at = bisect_left(by_size, wanted, hi=end, key=lambda each: each.size)
            yield from ([*chosen, each] for each in by_size[max(0, at - 1) : min(end, at + 1)])
            if not at:  # no replica is below the remaining size
                return
            end = at - 1
            chosen.append(by_size[end])
            wanted -= by_size[end].size

    def _for_counts(self) -> list[_Move]:
        """Move a replica that does not widen the gap in bytes, preferably one that is led elsewhere."""
        for source, target in self._pairs(self._counts):
            if differs(self._counts[source], self._counts[target]):
                limit = max(self._negligible, self._bytes[source] - self._bytes[target])
                if fitting := [each for each in self._allowed(source, target) if each.size <= limit]:
                    return [_Move(min(fitting, key=lambda each: each.leads), target, MoveReason.COUNT)]
        return []

    def _gaps(self) -> Iterator[tuple[int, int, int, float]]:
        """Yield (source, target, difference in bytes, minimum step) for the pairs that a move could bring closer."""
        for source, target in self._pairs(self._bytes):
            gap, step = self._bytes[source] - self._bytes[target], STEP_MIN * max(self._bytes[source], self._mean)
            if gap > step:
                yield source, target, gap, step

    def _pairs(self, loads: Mapping[int, int]) -> list[tuple[int, int]]:
        """Return (source, target) pairs with the heaviest or the lightest node, if those differ; the widest first."""
        most = max(reversed(self._nodes), key=loads.__getitem__)
        impaired = self._situation.impaired
        targets = [node for node in self._nodes if node not in impaired and self._disks.allows(most, node, 0)]
        least = min(targets, key=loads.__getitem__, default=most)
        if not differs(loads[most], loads[least]):
            return []
        pairs = [*((most, node) for node in targets), *((node, least) for node in self._nodes if node != most)]
        return sorted(pairs, key=lambda pair: loads[pair[1]] - loads[pair[0]])

    def _sizable(self, source: int, target: int) -> list[_Replica]:
        """The replicas that may move for bytes. They are well above those that move freely for counts."""
        return [each for each in self._allowed(source, target) if each.size > 2 * self._negligible]

    def _allowed(self, source: int, target: int) -> Iterator[_Replica]:
        traffic, takes_unrecorded = self._traffic, self._traffic.takes_unrecorded(target)
        return (
            each
            for each in self._free_to_move(source, target)
            if self._disks.allows(source, target, each.footprint)
            if (
                traffic.allows(self._shift(each, target))
                if traffic.is_recorded(each.partition.id)
                else takes_unrecorded
            )
        )

    def _free_to_move(self, source: int, target: int) -> Iterator[_Replica]:
        """Yield the source's movable replicas of which the target holds no copy, and for which it has room now."""
        situation = self._situation
        if target in situation.impaired:
            return
        if source not in self._movable:
            self._movable[source] = [
                _Replica(
                    each, id_, source, size, _footprint(situation, each), situation.leaders[each.id].replica == id_
                )
                for each, id_, size in self._held[source]
                if _is_movable(situation, each)
            ]
        for replica in self._movable[source]:
            partition = replica.partition
            is_held = partition.replica_on(target) or any(order.node == target for order in partition.dropping)
            if partition.id not in self._moved and not is_held and situation.has_room(target, partition):
                yield replica
