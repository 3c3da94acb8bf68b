"""Auto-admin's view of the storage nodes, built from their latest reports.

Each node keeps a stream, its *session*, to auto-admin's leader, and reports on it about once a second. The first report
lists all its replicas. A later one may be `partial`, with only the replicas that have changed or are `gone`, or
`unchanged`, which is just a sign of life. The planners compare this observed state with the catalog.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.replica_problems import ReplicaProblem
from trizone.cluster.wire import node_pb2

SILENT_SECONDS = 3.0
"""A node that has not reported for this long (three reports) is not given new replicas."""
DEAF_SECONDS = 5.0
"""If no node reports for this long, auto-admin assumes that it was cut off and restarts the silence timers."""
SHRUNK = 0.8
"""A replica counts with its peak size until it falls below this share of it, so sizes that jitter move nothing."""


class LeaderSeen(NamedTuple):
    """A partition as its leader sees it: the newest committed membership, by replica ids.

    A `version` of 0 is that of a leader that does not say; while `joint`, the old voters count too.
    """

    replica: int
    node: int
    epoch: int
    serving: bool
    version: int = 0
    voters: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()
    joint: bool = False
    size: int = 0


@dataclass(frozen=True)
class NodeSeen:
    """A node's latest reported state.

    `since`: the start of its session. `dropped`: replicas dropped by order.
    `leads`: partitions that it leads. `replicas`: all its replicas, by partition.
    """

    report: node_pb2.Report
    """The last report with changes. It may be partial: see `whole_report`."""
    at: float  # when the last report of any kind arrived
    dropped: frozenset[int] = frozenset()
    since: float = 0.0
    leads: Mapping[int, LeaderSeen] = field(default_factory=dict)
    replicas: Mapping[int, node_pb2.ReplicaReport] = field(default_factory=dict)
    cpu_busy: float = 0.0
    cpu_spare: float = 0.0
    sizes: Mapping[int, int] = field(default_factory=dict)
    """By partition: the recent peak bytes of each replica that has its items, and has not split."""

    @property
    def catalog_at(self) -> tuple[int, int]:
        """(epoch, version) of the copy of the catalog that the node holds."""
        return self.report.catalog_epoch, self.report.catalog_version

    def whole_report(self) -> node_pb2.Report:
        """The last report, extended to all replicas."""
        whole = node_pb2.Report()
        whole.CopyFrom(self.report)
        whole.ClearField("replicas")
        whole.ClearField("partial")
        whole.ClearField("gone")
        whole.replicas.extend(self.replicas.values())
        return whole

    def with_report(self, report: node_pb2.Report, now: float) -> NodeSeen:
        """Return this state with the report's replicas merged in. The cost depends mostly on the number of changes."""
        new = {replica.partition: replica for replica in report.replicas}
        touched = {*new, *report.gone}
        replicas, leads = {**self.replicas, **new}, dict(self.leads)
        for partition in touched:
            leads.pop(partition, None)
        for partition in report.gone:
            replicas.pop(partition, None)
        leads.update({partition: _led(self.node, each) for partition, each in new.items() if each.role == "leader"})
        sizes = dict(self.sizes) if report.partial else {}
        for partition in touched:
            each, peak = replicas.get(partition), self.sizes.get(partition, 0)
            if each is None or each.log_only or each.lacks_state or each.split.sealed_at:
                sizes.pop(partition, None)
            else:
                sizes[partition] = peak if SHRUNK * peak <= each.size <= peak else each.size
        return NodeSeen(report, now, frozenset(report.dropped_replicas), self.since, leads, replicas, sizes=sizes)

    @property
    def node(self) -> int:
        """Its id."""
        return self.report.node.node


@dataclass(frozen=True)
class View:
    """All nodes with a session, by id. Immutable: each report produces a new view.

    `heard`: each node's last contact with auto-admin or with a reporting node. `since`: when auto-admin began to
    receive reports, or None before the first. Times are `Control.now`'s.
    """

    nodes: Mapping[int, NodeSeen] = field(default_factory=dict)
    heard: Mapping[int, float] = field(default_factory=dict)
    since: float | None = None
    last_report_at: float = 0.0
    timer_scale: float = 1.0

    def with_report(self, report: node_pb2.Report, now: float) -> View:
        """The view after a report that came at `now`."""
        node = report.node.node
        known = self.nodes.get(node)
        if report.unchanged:
            return self if known is None else self._with(node, known, report, now)
        if not report.partial:  # start from no replicas, but keep the session's start and the peak sizes
            since, sizes = (now, {}) if known is None else (known.since, known.sizes)
            known = NodeSeen(report, now, since=since, sizes=sizes)
        elif known is None:
            return self  # a delta to a report that this view lacks
        seen = known.with_report(report, now)
        return self._with(node, seen, report, now)

    def _with(self, node: int, seen: NodeSeen, report: node_pb2.Report, now: float) -> View:
        seen = replace(seen, at=now, cpu_busy=report.cpu_busy, cpu_spare=report.cpu_spare)
        was_deaf = now - self.last_report_at > DEAF_SECONDS * self.timer_scale
        since = now if self.since is None or was_deaf else self.since
        heard = {**self.heard, **dict.fromkeys(report.heard_nodes, now), node: now}
        return View({**self.nodes, node: seen}, heard, since, now, self.timer_scale)

    def without(self, node: int) -> View:
        """The view once the node's session has ended."""
        nodes = dict(self.nodes)
        nodes.pop(node, None)
        return replace(self, nodes=nodes)

    def live(self, now: float) -> frozenset[int]:
        """Nodes with a session that reported lately."""
        return frozenset(
            node for node, seen in self.nodes.items() if now - seen.at <= SILENT_SECONDS * self.timer_scale
        )

    def heard_lately(self, now: float) -> frozenset[int]:
        """Nodes that auto-admin or a reporting node heard lately."""
        return frozenset(node for node, at in self.heard.items() if now - at <= SILENT_SECONDS * self.timer_scale)

    def copies(self, now: float) -> dict[int, str]:
        """Return how each live node names the last time at which its files were copied; "" if they never were."""
        return {node: self.nodes[node].report.copy for node in self.live(now)}

    def short_of_space(self) -> frozenset[int]:
        """Nodes that report a disk without enough space."""
        return frozenset(node for node, seen in self.nodes.items() if seen.report.short_of_space)

    def impaired(self) -> frozenset[int]:
        """Nodes that report any impairment. A shortage of space counts before it is judged."""
        reasons = {node: seen.report.impairment.reason for node, seen in self.nodes.items()}
        return self.short_of_space().union(node for node, reason in reasons.items() if reason)

    def hung(self, now: float) -> dict[int, float]:
        """For each live node whose disk hangs, the seconds for which it has."""
        seconds = {node: seen.report.impairment.hung_s for node, seen in self.nodes.items()}
        return {
            node: hung_s
            for node, hung_s in seconds.items()
            if hung_s and now - self.nodes[node].at <= SILENT_SECONDS * self.timer_scale
        }

    def unencrypted(self, topology: Topology) -> frozenset[int]:
        """The cluster's nodes that may hold an unencrypted copy of some item: all that do not report otherwise.

        Logs and trash are shared by all tables, so no table's old copies are gone before this is empty.
        """
        return frozenset(
            node for node in topology.nodes if node not in self.nodes or not self.nodes[node].report.encrypted
        )

    def silence(self, node: int, now: float) -> float:
        """How long the node has been silent, counting only time in which auto-admin received reports."""
        return 0.0 if self.since is None else now - max(self.since, self.heard.get(node, self.since))

    def leaders(self) -> dict[int, LeaderSeen]:
        """The reported leader with the highest epoch, by partition."""
        found: dict[int, LeaderSeen] = {}
        for seen in self.nodes.values():
            for partition, leader in seen.leads.items():
                if partition not in found or found[partition].epoch < leader.epoch:
                    found[partition] = leader
        return found

    def leader_node(self, partition: Partition) -> int:
        """Return the node that reports leading the partition with the highest epoch, or 0 if none does."""
        nodes = (self.nodes[place.node] for place in partition.replicas if place.node in self.nodes)
        leaders = (seen.leads[partition.id] for seen in nodes if partition.id in seen.leads)
        return max(((leader.epoch, leader.node) for leader in leaders), default=(0, 0))[1]

    def follows(self, node: int, partition: int) -> bool:
        """Return whether the node reports a replica of the partition that does not lead."""
        seen = self.nodes.get(node)
        return seen is not None and partition in seen.replicas and partition not in seen.leads

    def has_sole_voter(self) -> bool:
        """Return whether some partition is served by its only voter."""
        return any(leader.serving and len(leader.voters) == 1 for leader in self.leaders().values())

    def reports(self, partition: Partition) -> list[node_pb2.ReplicaReport]:
        """The latest reports of the partition's replicas."""
        nodes = (self.nodes[place.node] for place in partition.replicas if place.node in self.nodes)
        return [seen.replicas[partition.id] for seen in nodes if partition.id in seen.replicas]

    def is_halted(self, topology: Topology, table: int) -> bool:
        """Return whether an unforeseen error has halted a partition of the table: most replicas, and all that run."""
        for partition in (*topology.partitions_of(table), *topology.sealed_partitions_of(table)):
            problems = [report.trouble for report in self.reports(partition) if not report.log_only]
            if set(problems) == {ReplicaProblem.HALTED} and 2 * len(problems) > len(partition.wanted_voters):
                return True
        return False

    def has_no_records(self, topology: Topology, table: int) -> bool:
        """Return whether every partition of a deleted table has reported that its streams have no record."""
        partitions = (*topology.partitions_of(table), *topology.sealed_partitions_of(table))
        return all(any(report.has_no_records for report in self.reports(each)) for each in partitions)

    def size(self, partition: Partition) -> int | None:
        """The largest recent size of the partition's replicas, as some may lag. None if none has reported one."""
        nodes = (self.nodes[place.node] for place in partition.replicas if place.node in self.nodes)
        return max((seen.sizes[partition.id] for seen in nodes if partition.id in seen.sizes), default=None)

    def leader_report(self, partition: Partition) -> node_pb2.ReplicaReport | None:
        """The report of the partition's serving leader with the highest epoch."""
        serving = (report for report in self.reports(partition) if report.serving)
        return max(serving, key=lambda report: report.epoch, default=None)


def _led(node: int, replica: node_pb2.ReplicaReport) -> LeaderSeen:
    return LeaderSeen(
        replica.replica,
        node,
        replica.epoch,
        replica.serving,
        replica.membership_version,
        tuple(replica.voters),
        tuple(replica.learners),
        bool(replica.old_voters),
        replica.size,
    )
