"""Estimates the work that requests cause on each node, and says which moves of it are useful. Pure.

The estimate comes from the catalog's recorded load (catalog/recorded_load.py). A partition's *weight* on a node is its
writes and a follower's reads for a full replica. The leader has the other reads, and the writes once more. Gathered
leaders cannot be placed, so that adds nothing.

One `Traffic` serves a whole plan: balance.py and leaders.py ask it, and tell it their moves.

Whether it is for load, bytes or counts, a move of any weight must leave its target clearly below what its source had.
So each lowers the sum of the squares of the nodes' weights, and none undoes another. Repairs and filling disks are
exempt.
"""

from collections import defaultdict
from functools import cached_property
from typing import NamedTuple

from trizone.autoadmin.catalog.recorded_load import RATES_MAX, recorded_load
from trizone.autoadmin.plans.situation import VOTERS, Situation, with_spare_cpu
from trizone.cluster.catalog.topology import Partition, PartitionState
from trizone.cluster.load import WRITE_WEIGHT

GAIN_MIN = 0.1
"""A move must leave its target this share below what its source had."""
HEAT_MIN = 0.25
"""A replica is copied for its load only if its weight for each byte is at least this share of its node's."""
RELIEVED = 0.75
"""A busy node sheds load until its CPU is below this share of `split_cpu_busy`, so that it ends with some headroom."""


class Shift(NamedTuple):
    """The weight that a move of a partition's replica or leader takes from one node to another."""

    partition: int
    source: int
    target: int
    weight: float


class Traffic:
    """The nodes' weights during one plan. It looks only at recorded partitions, and a calm cluster has none."""

    def __init__(self, situation: Situation) -> None:
        self._situation = situation
        load = recorded_load(situation.topology)
        self._rates = load.rates
        self._busy = [node for node in load.busy_nodes if node in situation.healthy]
        self._present: defaultdict[int, float] = defaultdict(float)  # by node: the weight that its CPU now reflects
        self._planned: defaultdict[int, float] = defaultdict(float)  # the same, once all moves are done
        self._moved: set[int] = set()
        for partition in map(situation.topology.partition, self._rates):
            if partition is not None and partition.state is PartitionState.ACTIVE:
                self._count(partition)

    def _count(self, partition: Partition) -> None:
        leader = self._situation.leaders.get(partition.id)
        following, leading = self._weights(partition.id)
        for place in (each for each in partition.replicas if not each.log_only):
            if place.replica not in partition.leaving:
                self._planned[place.node] += following
            if place.replica == partition.preferred_leader:
                self._planned[place.node] += leading
            if leader is not None and place.replica in leader.voters:
                self._present[place.node] += following
        if leader is not None:
            self._present[leader.node] += leading

    def _weights(self, partition: int) -> tuple[float, float]:
        """Return the weight of each full replica, and what leading adds to it."""
        rate = self._rates.get(partition)
        if rate is None or rate.is_paused:
            return 0.0, 0.0
        writes, reads = WRITE_WEIGHT * rate.write, rate.read * rate.followers_share / (VOTERS - 1)
        leading = writes + max(0.0, rate.read - VOTERS * reads)
        return writes + reads, leading if self._situation.rules.leaders == "spread" else 0.0

    def is_recorded(self, partition: int) -> bool:
        """Return whether the partition is placed by its load."""
        return partition in self._rates

    def takes_leader(self, partition: Partition, source: int) -> bool:
        """Return whether the leadership goes with the replica that leaves `source`, as the reads go with the leader."""
        _, leading = self._weights(partition.id)
        hint = partition.replica(partition.preferred_leader) if leading else None
        return hint is not None and hint.node == source

    def of_replica(self, partition: Partition, source: int, target: int) -> Shift:
        """Return the shift that moving a replica causes."""
        following, leading = self._weights(partition.id)
        weight = following + leading if self.takes_leader(partition, source) else following
        return Shift(partition.id, source, target, weight)

    def of_leader(self, partition: Partition, source: int, target: int) -> Shift:
        """Return the shift that a hand-over causes."""
        _, leading = self._weights(partition.id)
        return Shift(partition.id, source, target, leading)

    def sources(self) -> list[int]:
        """Return the busy nodes that the moves so far do not relieve, the heaviest first."""
        limit = RELIEVED * self._situation.rules.split_cpu_busy
        busy = [node for node in self._busy if self._cpu_for(self._planned[node], node) >= limit]
        return sorted(busy, key=self._planned.__getitem__, reverse=True)

    @cached_property
    def targets(self) -> frozenset[int]:
        """The nodes that may be given load: they have CPU to spare, and have been up for a while."""
        return (with_spare_cpu(self._situation) & self._situation.health.settled).difference(self._busy)

    def _cpu_for(self, weight: float, node: int) -> float:
        """Return the share of a core that this weight takes, judging by a node's present use."""
        present = self._present[node]
        return self._situation.seen.nodes[node].cpu_busy * weight / present if present else 0.0

    def allows(self, shift: Shift) -> bool:
        """Return whether a move keeps what placement by load has gained. A paused partition stays where it is."""
        if (rate := self._rates.get(shift.partition)) is None:
            return self.takes_unrecorded(shift.target)
        if rate.is_paused or shift.partition in self._moved:
            return False
        if not shift.weight:
            return True
        after = self._planned[shift.target] + shift.weight
        return shift.target not in self._busy and after <= (1 - GAIN_MIN) * self._planned[shift.source]

    def takes_unrecorded(self, target: int) -> bool:
        """Return whether a node may get a partition of unknown load. Beside a full record, that load can matter."""
        limit = RELIEVED * self._situation.rules.split_cpu_busy
        return len(self._rates) < RATES_MAX or self._situation.seen.nodes[target].cpu_busy < limit

    def is_worth_copying(self, shift: Shift, bytes_share: float) -> bool:
        """Return whether a replica with this share of its node's bytes carries enough of that node's load."""
        return shift.weight >= HEAT_MIN * bytes_share * self._planned[shift.source]

    def relieves(self, shift: Shift) -> bool:
        """Return whether a move helps its busy source, and the target has the CPU for it and for earlier moves."""
        if not shift.weight or not self.allows(shift):
            return False
        added = shift.weight + max(0.0, self._planned[shift.target] - self._present[shift.target])
        return self._cpu_for(added, shift.source) <= self._situation.seen.nodes[shift.target].cpu_spare

    def gain(self, shift: Shift) -> float:
        """Return how much a move evens out the weights. It is highest for half of the widest gap."""
        return shift.weight * (self._planned[shift.source] - self._planned[shift.target] - shift.weight)

    def expect(self, shift: Shift) -> None:
        """Count a planned move as done."""
        self._moved.add(shift.partition)
        self._planned[shift.source] -= shift.weight
        self._planned[shift.target] += shift.weight
