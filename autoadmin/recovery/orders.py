"""Decides the next orders for the partitions that have lost their majority, and reconciles their splits. Pure.

A survivor is forced first, which commits its whole log. Only then is it known whether it has the *seal*, the entry of a
split. If it has missed a split, that split is undone, unless a descendant survives: then the survivor repeats it.
`remnants.py` explains the other terms.
"""

from dataclasses import replace
from itertools import filterfalse

import msgspec

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, as_dropped, next_change
from trizone.autoadmin.catalog.membership import with_only_voters
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.autoadmin.recovery.remnants import Remnant, Remnants
from trizone.cluster.catalog.convert import split_from_wire
from trizone.cluster.catalog.recoveries import (
    AHEAD,
    FORCE_ORDERS,
    ForceOrder,
    RepeatedSplit,
    force_order,
    recovery_round,
)
from trizone.cluster.catalog.splits import shown_name
from trizone.cluster.catalog.topology import Partition, PartitionState, ReplicaPlace
from trizone.cluster.key_range import Split


class RecoveryOrders:
    """Collects one step of recovery `number`. Call `advance` for each partition, parents first, and then `change`."""

    def __init__(self, catalog: Catalog, number: int, now: float) -> None:
        self.waiting: list[str] = []
        self.rewound: set[int] = set()
        """The tables whose indexes may become wrong with this step."""
        self.set_back: set[int] = set()
        """The tables whose items may go back with it."""
        self.gaps: set[int] = set()
        """The tables that lose the changes of a sealed partition, which their readers may not have had yet."""
        self._catalog = catalog
        self._topology = topology = catalog.topology
        self._round = recovery_round(topology, number)
        self._wall_ms = int(now * 1000)
        self._next_replica = catalog.counters.replica
        self._partitions: dict[int, Partition] = {}
        self._orders: dict[str, ForceOrder | None] = {}
        self._held: set[int] = set()  # the partitions that wait for the decision about an ancestor
        for id_ in FORCE_ORDERS.all(topology.records):
            if (record := topology.partition(int(id_))) is None or record.state is PartitionState.DROPPED:
                self._orders[id_] = None

    def __len__(self) -> int:
        return len(self._partitions)

    def change(self) -> CatalogChange | None:
        """Return the step as a change of the catalog."""
        change = None
        if self._partitions:
            records = tuple(replace(each, version=self._topology.version + 1) for each in self._partitions.values())
            update = next_change(self._catalog, partitions=records).update
            change = CatalogChange(update, replace(self._catalog.counters, replica=self._next_replica))
        return with_records(self._catalog, FORCE_ORDERS, self._orders, change)

    def advance(self, remnants: Remnants, partition: Partition) -> None:
        """Take the partition's next step, if it has one."""
        if partition.id in self._partitions or partition.id in self._held:
            return
        if (order := force_order(self._topology, partition.id)) is not None:
            self._follow(remnants, partition, order)
        elif remnants.needs_force(partition):
            self._choose(remnants, partition)
        else:
            return
        self._held.update(each.id for each in remnants.descendants(partition) if remnants.survivor(each) is None)

    def _choose(self, remnants: Remnants, partition: Partition) -> None:
        """Order the partition's best replica to be forced, or an empty one."""
        survivor = remnants.survivor(partition)
        concerned = [partition] if survivor else remnants.ever_of(partition.table)
        if survivor not in remnants.forced_offline(partition) and self.awaits_nodes(remnants, concerned):
            return
        ancestor = remnants.ancestor(partition)
        if survivor is not None:
            self._order(remnants, partition, survivor.report.replica)
        elif (heir := remnants.heir(partition)) is not None:
            self._order(remnants, partition, heir.replica)
        elif (retired := remnants.retired_ancestor(partition)) is not None:
            for each in remnants.inside(retired):
                self._drop(each)
            self._choose(remnants, replace(retired, state=PartitionState.ACTIVE, children=()))
        elif ancestor is not None and not ancestor.report.split.sealed_at:
            self._wait(partition, f"a replica of partition {ancestor.report.partition} to catch up with its split")
        elif partition.is_sealed():
            self._drop(partition)
            self.gaps.add(partition.table)
        else:
            nodes = [place.node for place in partition.replicas if place.node in remnants.nodes] or remnants.nodes
            self._order_new(remnants, partition, nodes[partition.id % len(nodes)], self._take_id())

    def _order(self, remnants: Remnants, partition: Partition, replica: int) -> None:
        """Order a replica to be forced. All remnants are listed, and the others are dropped once it leads."""
        found, forced = remnants.of(partition), remnants.forced_offline(partition)
        unlisted = [
            ReplicaPlace(each.report.replica, each.node, self._topology.nodes[each.node].zone, each.report.log_only)
            for each in found
            if partition.replica(each.report.replica) is None
        ]
        dropping = tuple(order for order in partition.dropping if all(order.replica != it.replica for it in unlisted))
        version = _highest_version(partition, found)
        if [each.report.replica for each in forced] != [replica]:
            version += AHEAD
        # Each earlier round may have raised the epoch on the lost nodes alone.
        epoch = max((each.report.epoch for each in found), default=0) + AHEAD * self._round
        self._partitions[partition.id] = replace(
            partition, replicas=(*partition.replicas, *unlisted), dropping=dropping
        )
        self._orders[str(partition.id)] = ForceOrder(replica, version, epoch, self._round, self._wall_ms)
        self.rewound.add(partition.table)
        if not any(each.report.split.sealed_at for each in found if each.report.replica == replica):
            self.set_back.add(partition.table)

    def _order_new(self, remnants: Remnants, partition: Partition, node: int, replica: int) -> None:
        """Replace all replicas by a new one, and order that one to be forced."""
        self._order(remnants, partition, replica)
        version = _highest_version(partition, remnants.of(partition)) + 1
        listed = self._partitions[partition.id]
        self._partitions[partition.id] = with_only_voters(self._topology, listed, [(replica, node, False)], version)

    def _follow(self, remnants: Remnants, partition: Partition, order: ForceOrder) -> None:
        """Wait until the ordered replica leads and agrees with the catalog about its split, and then end the order."""
        place = partition.replica(order.replica)
        chosen = next((each for each in remnants.of(partition) if each.report.replica == order.replica), None)
        if place is None or place.node in remnants.lost or (chosen and _has_failed(remnants, partition, chosen)):
            self._orders[str(partition.id)] = None  # the next step chooses again
        elif chosen is None or not chosen.report.serving or chosen.report.membership_version < order.version:
            trouble = chosen and (chosen.report.trouble_detail or chosen.report.trouble)
            name = self._topology.nodes[place.node].name
            self._wait(partition, f"its replica on {name} to lead" + (f" ({trouble})" if trouble else ""))
        elif partition.is_sealed():
            self._reconcile(remnants, partition, order, chosen)
        elif chosen.report.split.sealed_at:
            self._wait(partition, "its split to be recorded")
        else:
            self._finish(partition, chosen)

    def _reconcile(self, remnants: Remnants, partition: Partition, order: ForceOrder, chosen: Remnant) -> None:
        """Make the leading survivor of a sealed partition and the catalog agree on the split."""
        descendants = list(remnants.descendants(partition))
        children = [each for each in descendants if each.parent == partition.id]
        split, seal = _recorded_split(partition, children), chosen.report.split
        is_same = bool(seal.sealed_at) and split in (None, split_from_wire(seal.split))
        orphans = list(filter(remnants.lacks_items, children))
        if order.repeats is not None:
            self._follow_repeat(remnants, partition, chosen, children)
        elif is_same and (not chosen.has_items or all(map(remnants.heir, orphans))):
            self._finish(partition, chosen)
        elif self.awaits_nodes(remnants, descendants):
            return
        elif not any(_lives_apart(remnants, each, chosen) for each in descendants):
            for each in descendants:
                self._drop(each)
            self._finish(replace(partition, state=PartitionState.ACTIVE, children=()), chosen)
        elif is_same:
            for child in filterfalse(remnants.heir, orphans):  # the catalog had given up its replica on that node
                self._order_new(remnants, child, chosen.node, chosen.heirs[partition.children.index(child.id)])
            self._finish(partition, chosen)
        elif split is not None and not seal.sealed_at:
            ids = self._take_id(), self._take_id()
            for child in orphans:
                heir = ids[partition.children.index(child.id)]
                self._order_new(remnants, replace(child, founders=(heir,)), chosen.node, heir)
            self._partitions[partition.id] = partition
            self._orders[str(partition.id)] = msgspec.structs.replace(order, repeats=RepeatedSplit(split, ids))
        else:
            name = self._topology.nodes[chosen.node].name
            self._wait(
                partition, f"an operator: {name} has split it elsewhere than other nodes, so name it as lost too"
            )
            self._held.update(each.id for each in descendants)

    def _follow_repeat(
        self, remnants: Remnants, partition: Partition, chosen: Remnant, children: list[Partition]
    ) -> None:
        """End the order once the repeated split has given each of its heirs a state."""
        heirs = [child for child in children if any(map(child.replica, chosen.heirs))]
        if chosen.report.split.sealed_at and all(map(remnants.survivor, heirs)):
            self._finish(partition, chosen)
            self.rewound.add(partition.table)  # until its seal, it has fed the indexes with both halves
        else:
            obstacle = chosen.report.split.obstacle.rstrip(".")
            self._wait(partition, "its survivor to repeat a split" + (f" ({obstacle})" if obstacle else ""))

    def _finish(self, partition: Partition, chosen: Remnant) -> None:
        """End the order. The planner then adds replicas, as to any partition with too few."""
        report = chosen.report
        voters = [(report.replica, chosen.node, False)]
        alone = with_only_voters(self._topology, partition, voters, report.membership_version)
        self._partitions[partition.id] = replace(alone, preferred_leader=report.replica)
        self._orders[str(partition.id)] = None

    def _drop(self, partition: Partition) -> None:
        self._partitions[partition.id] = as_dropped(self._topology, partition)
        self._orders[str(partition.id)] = None
        self.rewound.add(partition.table)

    def awaits_nodes(self, remnants: Remnants, partitions: list[Partition]) -> bool:
        """Return whether a silent node may hold a survivor of these partitions."""
        silent = sorted(self._topology.nodes[node].name for node in remnants.silent_nodes(partitions))
        self.waiting += [f"Node {name} does not answer. Start it, or name it as lost too." for name in silent]
        return bool(silent)

    def _wait(self, partition: Partition, what: str) -> None:
        name = shown_name(self._topology, self._topology.tables[partition.table].table)
        self.waiting.append(f"Partition {partition.id} of {name} waits for {what}.")

    def _take_id(self) -> int:
        self._next_replica += 1
        return self._next_replica - 1


def _has_failed(remnants: Remnants, partition: Partition, chosen: Remnant) -> bool:
    """Return whether the chosen replica has lost its state, or is damaged while another survivor is not."""
    if not chosen.survives:
        return bool(chosen.report.position) and remnants.ancestor(partition) is None
    return not chosen.is_sound and any(each.survives and each.is_sound for each in remnants.of(partition))


def _highest_version(partition: Partition, remnants: list[Remnant]) -> int:
    return max([partition.membership_version, *(each.membership.version for each in remnants)])


def _recorded_split(parent: Partition, children: list[Partition]) -> Split | None:
    """Return the split as the catalog has it, or None if both children are gone."""
    if not children:
        return None
    child, (left, right) = children[0], parent.children
    return Split(child.high if child.id == left else child.low, left, right)


def _lives_apart(remnants: Remnants, descendant: Partition, chosen: Remnant) -> bool:
    """Return whether a descendant has a majority or a survivor that owes nothing to the `chosen` replica."""
    if not remnants.needs_force(descendant):
        return True
    return any(each.survives and each.report.replica not in chosen.heirs for each in remnants.of(descendant))
