"""Finds out from the nodes' reports what is left of each partition without the lost nodes. Pure.

A *remnant* is a replica on a node that is not lost. It is a *survivor* if it has entries and the state that they lead
to, or is restoring that state from its own disk. A partition that has split is *sealed*. Each of its replicas then
passes its items to the two children's replicas on its node, its *heirs*, and deletes them.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Set
from dataclasses import dataclass
from functools import cached_property

from trizone.cluster.catalog.record_map import where
from trizone.cluster.catalog.recoveries import AHEAD, force_order, is_newly_forced
from trizone.cluster.catalog.topology import Partition, PartitionState, ReplicaPlace, Topology
from trizone.cluster.replica_problems import ReplicaProblem
from trizone.cluster.wire import node_pb2
from trizone.dynamo.table import Table
from trizone.replication.membership import Membership
from trizone.replication.quorum import is_majority


@dataclass(frozen=True)
class Remnant:
    """A replica's report, and its node."""

    node: int
    report: node_pb2.ReplicaReport

    @cached_property
    def membership(self) -> Membership:
        """The last membership in its log, committed or not."""
        report = self.report
        if report.pending_membership:
            return Membership.decode(report.pending_membership)
        return Membership(tuple(report.voters), report.membership_version, old_voters=tuple(report.old_voters))

    @property
    def log_end(self) -> tuple[int, int]:
        """The epoch and position of its last entry, by which Raft compares logs."""
        return self.report.last_epoch, self.report.position

    @property
    def survives(self) -> bool:
        """Whether it can lead alone, now or soon, and has anything to lead with."""
        report = self.report
        return bool(report.position) and not report.log_only and (report.has_own_state or not report.lacks_state)

    @property
    def has_items(self) -> bool:
        """Whether it survives, and has items that it can serve or pass on."""
        return self.survives and bool(not self.report.split.sealed_at or (self.report.items and self.heirs))

    @property
    def is_sound(self) -> bool:
        """Whether it is not known to be damaged. A halted one has all its entries, for a mended release."""
        return self.report.trouble not in (ReplicaProblem.STRANDED, ReplicaProblem.REPAIRING)

    @property
    def heirs(self) -> tuple[int, ...]:
        """The ids of the left and the right child's replica on its node, if it is sealed and was a voter then."""
        return next(((each.left, each.right) for each in self.report.split.members if each.node == self.node), ())


class Remnants:
    """What is left without the `lost` nodes. `reports` has the replicas of each node that answers."""

    def __init__(
        self, topology: Topology, reports: Mapping[int, Iterable[node_pb2.ReplicaReport]], lost: Set[int]
    ) -> None:
        self.topology = topology
        self.lost = lost
        self.nodes = sorted(node for node in reports if node in topology.nodes and node not in lost)
        self._by_partition: dict[int, list[Remnant]] = defaultdict(list)
        self._needs_force: dict[int, bool] = {}
        for node in self.nodes:
            for report in reports[node]:
                self._by_partition[report.partition].append(Remnant(node, report))

    def tables(self) -> list[Table]:
        """Return all tables, except those that hold an index."""
        return [each.table for _, each in sorted(self.topology.tables.items()) if not each.table.index_of]

    def partitions_of(self, *tables: int) -> list[Partition]:
        """Return the sealed and the active partitions of these tables, parents before their children."""
        sealed, active = self.topology.sealed_partitions_of, self.topology.partitions_of
        return [each for table in tables for each in (*sealed(table), *active(table))]

    def ever_of(self, table: int) -> list[Partition]:
        """Return the table's partitions, including the dropped ones of which a node may still have a replica."""
        return [*self.partitions_of(table), *self._dropped[table]]

    @cached_property
    def _dropped(self) -> dict[int, list[Partition]]:
        """The dropped partitions by table, ancestors first."""
        found = defaultdict(list)
        for each in sorted(where(self.topology.partitions, Partition.has_drop_orders), key=lambda each: each.id):
            if each.state is PartitionState.DROPPED:
                found[each.table].append(each)
        return found

    def index_partitions(self, table: Table) -> list[Partition]:
        """Return the partitions of the table's global and vector indexes."""
        return self.partitions_of(*(index.table for index in table.derived_indexes))

    def in_use(self, partition: int) -> Partition | None:
        """Return the partition, unless it was dropped."""
        found = self.topology.partition(partition)
        return None if found is None or found.state is PartitionState.DROPPED else found

    def descendants(self, partition: Partition) -> Iterator[Partition]:
        """Yield all partitions that were split from this one."""
        for child in filter(None, map(self.in_use, partition.children)):
            yield child
            yield from self.descendants(child)

    def of(self, partition: Partition) -> list[Remnant]:
        """Return the partition's remnants. One with a drop order counts only if its items are nowhere else."""
        kept = self._kept(partition)
        is_decided = force_order(self.topology, partition.id) is not None
        if not partition.dropping or is_decided or any(each.has_items for each in kept):
            return kept
        return [
            each for each in self._by_partition[partition.id] if each in kept or self._is_last_copy(partition, each)
        ]

    def _kept(self, partition: Partition) -> list[Remnant]:
        """Return the remnants without a drop order, and those that ignore theirs because they were forced since."""
        orders = {order.replica: order.membership_version for order in partition.dropping}
        return [
            each
            for each in self._by_partition[partition.id]
            if each.report.replica not in orders or each.membership.version > orders[each.report.replica] + AHEAD // 2
        ]

    def _is_last_copy(self, partition: Partition, remnant: Remnant) -> bool:
        """Return whether its node keeps it despite the order (`storagenode/replicas/last_copies.py`)."""
        if not remnant.survives or remnant.report.split.sealed_at:
            return False
        return any(
            2 * sum(place.node in self.lost for place in each.wanted_voters) >= len(each.wanted_voters)
            for each in self.topology.partitions_of(partition.table)
            if each.low in partition.keys
        )

    def inside(self, ancestor: Partition) -> list[Partition]:
        """Return the partitions in use that lie in the range of a dropped one."""
        return [each for each in self.partitions_of(ancestor.table) if ancestor.keys.covers(each.low, each.high)]

    def retired_ancestor(self, partition: Partition) -> Partition | None:
        """Return an ancestor that was dropped after its split, if a replica of it is all that is left of its range."""
        for ancestor in self._dropped[partition.table]:
            is_left = any(self._is_last_copy(ancestor, each) for each in self._by_partition[ancestor.id])
            inside = self.inside(ancestor) if is_left else []
            if partition in inside and all(self.needs_force(each) and not self.survivor(each) for each in inside):
                return ancestor
        return None

    def silent_nodes(self, partitions: Iterable[Partition]) -> set[int]:
        """Return the nodes of these partitions that neither answer nor are lost."""
        nodes: set[int] = set()
        for partition in partitions:
            nodes.update((place.node for place in partition.replicas), (order.node for order in partition.dropping))
        return nodes.intersection(self.topology.nodes).difference(self.nodes, self.lost)

    def forced_offline(self, partition: Partition) -> list[Remnant]:
        """Return the remnants that `trizone node recover` has forced, until a recovery takes them over."""
        if force_order(self.topology, partition.id) is not None:
            return []
        return [
            each
            for each in self.of(partition)
            if is_newly_forced(partition, each.membership.voters, each.membership.version)
        ]

    def needs_force(self, partition: Partition) -> bool:
        """Return whether the partition has lost its majority, and has no order yet."""
        if partition.id not in self._needs_force:
            has_order = force_order(self.topology, partition.id) is not None
            is_needed = not has_order and (self._lacks_majority(partition) or bool(self.forced_offline(partition)))
            self._needs_force[partition.id] = is_needed
        return self._needs_force[partition.id]

    def _lacks_majority(self, partition: Partition) -> bool:
        """Judge by the newest log of a replica that could campaign, since the catalog only says what is wanted."""
        if not self.lost:
            return False
        remnants = self._kept(partition)
        is_full = {place.replica: not place.log_only for place in partition.replicas if place.node not in self.lost}
        may_inherit = self.in_use(partition.parent) is not None
        for report in (each.report for each in remnants):
            is_full[report.replica] = not report.log_only and (
                report.has_own_state or not report.lacks_state or may_inherit
            )
        able = [each for each in remnants if each.membership.voters and (each.survives or each.report.log_only)]
        if able:
            membership = max(able, key=lambda each: each.log_end).membership
        elif any(place.node in self.lost for place in partition.replicas):
            membership = Membership(partition.founders)
        else:
            return False
        return not (is_majority(membership, is_full) and any(map(is_full.get, membership.replicas())))

    def survivor(self, partition: Partition) -> Remnant | None:
        """Return the best survivor: an undamaged one, then the operator's choice, and then that with the newest log.

        If a descendant has none, a survivor that still has the items comes before one with a newer log.
        """
        forced = self.forced_offline(partition)
        needs_items = any(map(self.lacks_items, filter(None, map(self.in_use, partition.children))))

        def rank(each: Remnant) -> tuple[object, ...]:
            works = each.report.trouble != ReplicaProblem.HALTED
            return each.is_sound, each in forced, needs_items and each.has_items, each.log_end, works

        return max((each for each in self.of(partition) if each.survives), key=rank, default=None)

    def lacks_items(self, partition: Partition) -> bool:
        """Return whether some of the partition's keys are neither on a replica of it nor on one of a descendant."""
        if any(each.has_items for each in self.of(partition)):
            return False
        if partition.state is PartitionState.ACTIVE:
            return self.needs_force(partition)
        return any(map(self.lacks_items, filter(None, map(self.in_use, partition.children))))

    def heir(self, partition: Partition) -> ReplicaPlace | None:
        """Return a replica of the partition to which its sealed parent's replica can still pass the items."""
        parent = self.in_use(partition.parent)
        givers = [each for each in self.of(parent) if each.has_items] if parent else []
        return next(filter(None, (partition.replica(heir) for each in givers for heir in each.heirs)), None)

    def ancestor(self, partition: Partition) -> Remnant | None:
        """Return the survivor of the nearest ancestor that still has items."""
        if (parent := self.in_use(partition.parent) or self.retired_ancestor(partition)) is None:
            return None
        givers = [each for each in self.of(parent) if each.has_items]
        return max(givers, key=lambda each: each.log_end) if givers else self.ancestor(parent)
