"""Decodes a survey for the checks that precede maintenance. No I/O."""

from dataclasses import dataclass
from functools import cached_property

from trizone.cluster.catalog.convert import update_from_wire
from trizone.cluster.catalog.topology import NodePlace, Partition, PartitionState, Topology
from trizone.cluster.clients.survey import Survey
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2
from trizone.errors import UnreachableError


@dataclass(frozen=True)
class ClusterFacts:
    """The current catalog, and the processes' answers: the nodes' by id, and those of auto-admin's members by address.

    A member that did not answer has an empty record. `leader` is the member that leads.
    """

    topology: Topology
    reports: dict[int, node_pb2.Report]
    members: dict[str, admin_pb2.MemberRecord]
    leader: admin_pb2.MemberRecord

    @classmethod
    def of(cls, survey: Survey) -> ClusterFacts:
        """Decode a survey. Raises UnreachableError if its catalog may be out of date."""
        replies = {address: admin_pb2.StatusReply.FromString(each or b"") for address, each in survey.members.items()}
        members = {address: reply.member for address, reply in replies.items()}
        leader = max(members.values(), key=lambda each: (each.epoch, each.serving), default=None)
        if leader is None or not leader.serving:
            raise UnreachableError("Auto-admin has no leader, so the cluster's current state is unknown.")
        update = common_pb2.CatalogUpdate.FromString(survey.catalog)
        if not update.nodes or any(reply.catalog_problems for reply in replies.values()):
            raise UnreachableError("Auto-admin has no current catalog yet; see trizone status.")
        reports = {report.node.node: report for report in map(node_pb2.Report.FromString, survey.reports)}
        return cls(Topology(update.cluster_id).with_update(update_from_wire(update)), reports, members, leader)

    @cached_property
    def partitions(self) -> list[Partition]:
        """The active and the sealed partitions."""
        return [each for each in self.topology.partitions.values() if each.state is not PartitionState.DROPPED]

    @cached_property
    def _replicas(self) -> dict[int, node_pb2.ReplicaReport]:
        return {each.replica: each for report in self.reports.values() for each in report.replicas}

    def replicas_of(self, partition: Partition) -> dict[int, node_pb2.ReplicaReport]:
        """Return the reports of the partition's replicas that have answered, by node."""
        answering = (place for place in partition.replicas if place.replica in self._replicas)
        return {place.node: self._replicas[place.replica] for place in answering}

    def can_store(self, node: int) -> bool:
        """Return whether the node has answered, and its disk neither hangs nor is full."""
        report = self.reports.get(node)
        return report is not None and not report.short_of_space and not report.impairment.hung_s

    def nodes_named(self, name: str) -> list[NodePlace]:
        """Return the cluster's nodes with this name or id."""
        return [node for node in self.topology.nodes.values() if name in (node.name, str(node.id))]

    def was_removed(self, name: str) -> bool:
        """Return whether a node with this name or id has left the cluster."""
        return any(name in (node.name, str(node.id)) for node in self.topology.former_nodes.values())
