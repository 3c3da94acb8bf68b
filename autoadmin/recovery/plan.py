"""Says which partitions a recovery changes, and what each continues from. Pure."""

from collections.abc import Iterable, Iterator, Set

from trizone.autoadmin.recovery.remnants import Remnant, Remnants
from trizone.cluster import ledger
from trizone.cluster.catalog.recoveries import Fate, PartitionLoss
from trizone.cluster.catalog.splits import shown_name
from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.wire import node_pb2
from trizone.dynamo.table import Table


def plan_recovery(topology: Topology, reports: Iterable[node_pb2.Report], lost: Set[int]) -> list[PartitionLoss]:
    """Return the losses without these nodes, from the whole reports of all others."""
    replicas = {report.node.node: report.replicas for report in reports}
    remnants = Remnants(topology, replicas, lost | topology.former_nodes.keys())
    return [loss for table in remnants.tables() for loss in losses_of(remnants, table)]


def losses_of(remnants: Remnants, table: Table) -> Iterator[PartitionLoss]:
    """Yield the losses of a table's partitions that have no order yet, and those that follow from them."""
    own = list(filter(remnants.needs_force, remnants.partitions_of(table.id)))
    for partition in own:
        yield _loss(remnants, partition, *_fate(remnants, partition))
    for index in table.derived_indexes:
        partitions = remnants.partitions_of(index.table)
        if own or any(map(remnants.needs_force, partitions)):
            yield from (_loss(remnants, each, Fate.REBUILT, None) for each in partitions if not each.is_sealed())
    if own and table.internal == ledger.PURPOSE:
        yield from _prepared(remnants)


def _fate(remnants: Remnants, partition: Partition) -> tuple[Fate, Remnant | None]:
    if (survivor := remnants.survivor(partition)) is not None:
        return Fate.SURVIVOR, survivor
    if (ancestor := remnants.ancestor(partition)) is not None:
        return Fate.ANCESTOR, ancestor
    return Fate.DROPPED if partition.is_sealed() else Fate.EMPTY, None


def _prepared(remnants: Remnants) -> Iterator[PartitionLoss]:
    """Yield the intact partitions that wait for the outcome of a transaction."""
    for table in remnants.tables():
        for partition in remnants.topology.partitions_of(table.id):
            survivor = None if remnants.needs_force(partition) else remnants.survivor(partition)
            if survivor is not None and survivor.report.prepared:
                yield _loss(remnants, partition, Fate.PREPARED, survivor)


def _loss(remnants: Remnants, partition: Partition, fate: Fate, source: Remnant | None) -> PartitionLoss:
    topology = remnants.topology
    name = shown_name(topology, topology.tables[partition.table].table)
    if source is None:
        return PartitionLoss(partition.id, partition.table, name, fate)
    node, report = topology.nodes[source.node].name, source.report
    return PartitionLoss(
        partition.id,
        partition.table,
        name,
        fate,
        node,
        report.position,
        report.items,
        report.prepared,
        report.position - report.applied,
    )
