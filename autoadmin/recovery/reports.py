"""Builds the plan and the report that `trizone cluster recover` prints. Pure."""

from collections.abc import Iterable, Sequence, Set

from msgspec.structs import replace

from trizone.autoadmin.recovery.advice import advice
from trizone.autoadmin.recovery.beginning import running_or_next
from trizone.cluster.catalog.recoveries import PartitionLoss, last_recovery
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.recovery import LostNode, RecoveryRefusedError, RecoveryReport


def planned(topology: Topology, lost: Set[int], losses: Sequence[PartitionLoss]) -> RecoveryReport:
    """Return the plan of a new recovery, or of an addition to the running one."""
    number = running_or_next(topology, 0.0).number
    return _with_losses(RecoveryReport("planned", number, _nodes(topology, lost)), topology, losses)


def recorded(topology: Topology) -> RecoveryReport:
    """Return the progress of the running recovery, or the result of the last. Raises RecoveryRefusedError."""
    last = last_recovery(topology)
    if last is None:
        raise RecoveryRefusedError("The cluster has had no recovery. Name the lost nodes, or their zones with --zone.")
    report = RecoveryReport("running", last.number, _nodes(topology, last.lost), started=last.started)
    if not last.ended:
        return replace(report, waiting=last.waiting)
    return _with_losses(replace(report, state="ended", ended=last.ended), topology, last.losses)


def _nodes(topology: Topology, lost: Iterable[int]) -> tuple[LostNode, ...]:
    places = filter(None, (topology.node(node) or topology.former_nodes.get(node) for node in lost))
    nodes = (LostNode(each.id, each.name, each.zone, each.address) for each in places)
    return tuple(sorted(nodes, key=lambda each: (each.zone, each.name, each.id)))


def _with_purpose(topology: Topology, loss: PartitionLoss) -> PartitionLoss:
    """Tell the internal tables apart, which all have one name."""
    table = topology.table(loss.table)
    return replace(loss, name=f"{loss.name} {table.internal}") if table and table.internal else loss


def _with_losses(report: RecoveryReport, topology: Topology, losses: Sequence[PartitionLoss]) -> RecoveryReport:
    touched = {each.name.partition("/")[0] for each in losses}
    named = tuple(_with_purpose(topology, each) for each in losses)
    report = replace(report, losses=named, advice=tuple(advice(topology, losses)))
    if report.state != "planned":  # later tables and partitions would count too
        return report
    active = {each.id for table in topology.tables for each in topology.partitions_of(table)}
    return replace(
        report,
        untouched_tables=tuple(name for name in topology.table_names() if name not in touched),
        untouched_partitions=len(active.difference(each.partition for each in losses)),
    )
