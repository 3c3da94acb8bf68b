"""Records what replicas report about splits: progress, seals, and sealed partitions that can be dropped. Pure.

An *order* (`partition.split`) asks the storage nodes to split a partition, and a *job* record shows its progress. The
left child's id identifies the order. The split takes effect with the *seal*, an entry in the parent's log. A sealed
parent keeps only its past changes, until nothing reads them. In a replica's report, `split` is the progress, with the
order as `split.split`, and `sealed_at` is 0 until the seal. service.py commits the changes computed here.

The parent's log decides whether a split happened. A reported seal is therefore recorded even without an order.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

import msgspec

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, as_dropped, next_change
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.autoadmin.catalog.recorded_load import after_splits, recorded_load, with_recorded_load
from trizone.autoadmin.plans.situation import Situation, preferred_leaders
from trizone.autoadmin.plans.view import View
from trizone.cluster.catalog.jobs import JOBS, Job, PartProgress
from trizone.cluster.catalog.record_map import where
from trizone.cluster.catalog.splits import SPLIT_JOB, SUMMARIES, SUMMARY_ID, SplitDetail, split_summary
from trizone.cluster.catalog.topology import Partition, PartitionState, ReplicaPlace, Topology
from trizone.cluster.wire import node_pb2

CPU_CLASSES = 4
"""Nodes in the same quarter of CPU use count as equally busy."""


def with_seals(catalog: Catalog, situation: Situation, now: float) -> CatalogChange | None:
    """Seal each parent and add its children in one change, so that every key always has one owner."""
    topology = catalog.topology
    seals = {
        partition.id: report.split
        for partition in situation.in_use
        if partition.state is PartitionState.ACTIVE
        for report in situation.seen.reports(partition)
        if report.HasField("split") and report.split.sealed_at
    }
    if not seals:
        return None
    leaders = preferred_leaders(topology)
    records: list[Partition] = []
    for parent, seal in ((topology.partitions[parent], seal) for parent, seal in seals.items()):
        children = (seal.split.left, seal.split.right)
        records.append(replace(parent, state=PartitionState.SEALED, children=children, split=None))
        records += _children(parent, seal, situation, leaders)
    summary, jobs = split_summary(topology), {}
    counts = Counter(summary.counts)
    for job_id, job, detail in _split_jobs(topology):
        if detail.parent in seals and seals[detail.parent].split.left == detail.left:
            note = f"The children are partitions {detail.left} and {detail.right}."
            parts = {name: PartProgress(part.total, part.total, finished=True) for name, part in job.parts.items()}
            jobs[job_id] = msgspec.structs.replace(job, state="COMPLETED", ended=now, note=note, parts=parts)
            counts[detail.cause] += 1
    change = with_records(catalog, JOBS, jobs, _with_partitions(catalog, records))
    change = with_recorded_load(catalog, after_splits(recorded_load(topology), records), change)
    return with_records(catalog, SUMMARIES, {SUMMARY_ID: msgspec.structs.replace(summary, counts=dict(counts))}, change)


def _children(
    parent: Partition, seal: node_pb2.SplitReport, situation: Situation, leaders: Counter[int]
) -> Iterator[Partition]:
    """Yield the records of both children, and add the additional leader to `leaders`, the counts by node.

    Each of the seal's `members` is a node of the parent, with the replica ids `left` and `right` for the children.
    """
    known = {**situation.topology.former_nodes, **situation.topology.nodes}
    zones = {node.id: node.zone for node in known.values()}
    nodes = _leader_nodes(parent, seal, situation, leaders)
    leaders[nodes[1]] += 1
    for side, keys, leader in zip(("left", "right"), parent.keys.cut(seal.split.cut), nodes, strict=True):
        places = tuple(
            ReplicaPlace(getattr(member, side), member.node, zones.get(member.node, ""), member.log_only)
            for member in seal.members
        )
        hint = next((place.replica for place in places if place.node == leader), 0)
        child = getattr(seal.split, side)
        yield Partition(child, parent.table, keys.low, keys.high, places, preferred_leader=hint, parent=parent.id)


def _leader_nodes(
    parent: Partition, seal: node_pb2.SplitReport, situation: Situation, leaders: Counter[int]
) -> tuple[int, int]:
    """Return the nodes that should lead the left and the right child; 0 for no preference.

    The left child stays with the parent's leader. Unless the setting is to gather all leaders on one node, the right
    child goes to the idlest other node.
    """
    hint = parent.replica(parent.preferred_leader)
    first = hint.node if hint else 0
    usable = situation.healthy - {first}
    others = [member.node for member in seal.members if member.node in usable and not member.log_only]
    if situation.rules.leaders == "gathered" or not others:
        return first, first
    nodes = situation.seen.nodes
    return first, min(others, key=lambda node: (-int(nodes[node].cpu_spare * CPU_CLASSES), leaders[node], node))


def with_split_progress(catalog: Catalog, view: View, now: float, timeout_s: float) -> CatalogChange | None:
    """Update the running jobs. An order is withdrawn if it is impossible, or has been blocked for `timeout_s`."""
    jobs, withdrawn = {}, []
    for job_id, job, detail in _split_jobs(catalog.topology, running=True):
        parent = catalog.topology.partition(detail.parent)
        if parent is None or parent.state is PartitionState.DROPPED or not catalog.topology.live_table(parent.table):
            jobs[job_id] = job.ended_as("CANCELLED", now, "The table or index was deleted.")
        elif parent.split is None or parent.split.left != detail.left:
            jobs[job_id] = job.ended_as("CANCELLED", now, "An earlier order has split the partition.")
        else:
            jobs[job_id] = _progressed(job, detail, view.leader_report(parent), now, timeout_s)
            if not jobs[job_id].running:
                withdrawn.append(replace(parent, split=None))
    return with_records(catalog, JOBS, jobs, _with_partitions(catalog, withdrawn))


def _progressed(
    job: Job, detail: SplitDetail, leader: node_pb2.ReplicaReport | None, now: float, timeout_s: float
) -> Job:
    if leader is not None and (leader.split.split.left != detail.left or leader.split.sealed_at):
        return job  # the leader has not seen the order yet, or `with_seals` ends the job
    report = node_pb2.SplitReport(obstacle="The partition has no leader.") if leader is None else leader.split
    since = (detail.blocked_since or now) if report.obstacle else 0.0  # 0: not blocked
    if report.impossible or (since and now - since >= timeout_s):
        return job.ended_as("FAILED", now, report.obstacle)
    if report.total:
        job = job.with_progress({str(detail.parent): PartProgress(report.done, report.total)})
    job = msgspec.structs.replace(job, note=report.obstacle)
    return job.with_details(msgspec.structs.replace(detail, blocked_since=since))


def without_retired_parents(catalog: Catalog, view: View) -> CatalogChange | None:
    """Order the drop of sealed partitions that nothing needs any more, ancestors first."""
    topology = catalog.topology
    sealed = {each.id: each for each in where(topology.partitions, Partition.is_sealed)}
    retired = [
        as_dropped(topology, partition)
        for partition in sealed.values()
        if partition.parent not in sealed and (leader := view.leader_report(partition)) and leader.split.retirable
    ]
    return _with_partitions(catalog, retired)


def _split_jobs(topology: Topology, *, running: bool = False) -> Iterator[tuple[str, Job, SplitDetail]]:
    for job_id, job in JOBS.all(topology.records).items():
        if job.kind == SPLIT_JOB and (job.running or not running):
            yield job_id, job, job.details(SplitDetail)


def _with_partitions(catalog: Catalog, partitions: list[Partition]) -> CatalogChange | None:
    records = tuple(replace(partition, version=catalog.topology.version + 1) for partition in partitions)
    return next_change(catalog, partitions=records) if records else None
