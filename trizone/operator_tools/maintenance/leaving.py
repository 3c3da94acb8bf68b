"""Finds what would keep storage nodes from leaving the cluster, with every replica staying in its zone. No I/O."""

from collections.abc import Collection, Iterator, Sequence

from trizone.autoadmin.plans.disks import footprint
from trizone.cluster.catalog.recoveries import running_recovery
from trizone.cluster.catalog.topology import NodePlace
from trizone.operator_tools.maintenance.facts import ClusterFacts
from trizone.toolkit.terminal.text import counted


def obstacles_to_leaving(nodes: Sequence[NodePlace], facts: ClusterFacts, stuck: Collection[int]) -> Iterator[str]:
    """Yield a sentence for each obstacle. `stuck` has the partitions that lack a majority."""
    if running_recovery(facts.topology):
        yield "A forced recovery is running."
    ids = {node.id for node in nodes}
    if count := sum(each.id in stuck and any(map(each.replica_on, ids)) for each in facts.partitions):
        yield (
            f"{counted(count, 'partition')} cannot move without a majority: "
            "start the missing nodes, or see trizone cluster recover."
        )
    for zone in sorted({node.zone for node in nodes}):
        in_zone = [node for node in facts.topology.nodes.values() if node.zone == zone]
        leaving = {node.id for node in in_zone if node.id in ids or node.draining}
        staying = [node.id for node in in_zone if node.id not in leaving]
        targets = list(filter(facts.can_store, staying))
        if not staying:
            yield f"Zone {zone} would have no node left: add one first."
        elif not targets:
            yield f"The other nodes of zone {zone} do not answer, or have full or hung disks."
        elif (missing := _missing_bytes(facts, leaving, targets)) > 0:
            yield f"The other nodes of zone {zone} need {(missing >> 20) + 1:,} MiB more free space."


def _missing_bytes(facts: ClusterFacts, leaving: set[int], targets: Sequence[int]) -> int:
    """Estimate how much space the targets lack for all replicas of the leaving nodes, or for the largest alone."""
    disks = {node: report.disk_id or str(node) for node, report in facts.reports.items()}
    free: dict[str, int] = {}
    for node in targets:
        report = facts.reports[node]
        free[disks[node]] = free.get(disks[node], report.disk_free - report.disk_reserve) + report.trash_bytes
    total = largest = 0
    for partition in facts.partitions:
        replicas = facts.replicas_of(partition)
        sources = [place.node for place in partition.replicas if place.node in leaving]
        is_copied = any(each.size and not each.lacks_state for node, each in replicas.items() if node in targets)
        if sources and not is_copied:
            size = max((footprint(each.size, each.items) for each in replicas.values()), default=0)
            largest = max(largest, size)
            if disks.get(sources[0]) not in free:  # a move within a disk frees what it takes
                total += size
    return max(total - sum(free.values()), largest - max(free.values()))
