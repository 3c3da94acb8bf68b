"""Auto-admin's Prometheus metrics."""

from collections.abc import Iterable

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from trizone.autoadmin.fault_controller import FaultController
from trizone.autoadmin.service import AutoAdmin
from trizone.cluster.catalog.acknowledgements import ACKNOWLEDGED, EVENTS
from trizone.cluster.catalog.splits import SPLIT_CAUSES, split_summary
from trizone.cluster.catalog.topology import PartitionState
from trizone.cluster.encryption.key_hiding import KeyHiding
from trizone.cluster.wire import admin_pb2


class AutoAdminMetrics(Collector):
    """Reads the service when it is scraped."""

    def __init__(self, service: AutoAdmin) -> None:
        self._service = service

    def collect(self) -> Iterable[Metric]:
        """The metric families."""
        topology, member = self._service.topology, self._service.member
        states = [partition.state for partition in topology.partitions.values()]
        statuses = [record.table.status for record in topology.tables.values() if not record.table.deleted_name]
        info = GaugeMetricFamily(
            "trizone_autoadmin_info", "Always 1: of which region this member is.", labels=("region",)
        )
        info.add_metric((self._service.region,), 1)
        yield info
        yield _gauge("leads", "1 on the member of auto-admin that leads.", int(self._service.serving))
        yield _gauge(
            "leader_known",
            "1 while this member leads, or follows one that does.",
            int(self._service.leader_known),
        )
        yield _gauge("members", "Members of auto-admin that vote.", len(member.voters))
        yield _gauge("member_epoch", "Epoch of the members' log.", member.epoch)
        yield _gauge("catalog_epoch", "Epoch of the catalog.", topology.epoch)
        yield _gauge("catalog_version", "Version of the catalog.", topology.version)
        yield _gauge("feature_level", "The feature level in use.", topology.feature_level)
        yield _gauge("required_level", "The feature level that every process must support.", topology.required_level)
        yield _gauge("tables", "Tables in the catalog.", len(statuses))
        yield _gauge("tables_creating", "Tables whose partitions are not all led yet.", statuses.count("CREATING"))
        yield _gauge("partitions", "Partitions in use.", states.count(PartitionState.ACTIVE))
        yield _gauge(
            "partitions_dropped", "Orders to drop that are not carried out.", states.count(PartitionState.DROPPED)
        )
        yield _gauge("nodes_known", "Storage nodes in the catalog.", len(topology.nodes))
        yield _gauge(
            "nodes_failed",
            "Storage nodes and other members that have stopped because of their data.",
            len(self._service.node_attester.failures),
        )
        yield _gauge("nodes_live", "Storage nodes that report.", self._service.live_nodes)
        yield _gauge("routers_watching", "Routers that watch the catalog.", len(self._service.routers))
        yield from self._splits()
        keys = self._service.keys  # only the leader hears the nodes, and only a member itself knows its own volume
        exposed = len(keys.exposed()) if self._service.serving else int(keys.hiding is KeyHiding.EXPOSED)
        yield _gauge("volumes_exposed", "Processes with a key service whose volumes show the keys of items.", exposed)
        if self._service.serving:
            yield from self._health()
            yield self._nodes()
            yield self._hottest_keys()
            yield from self._encryption()
        if (archive := self._service.archive.status()) is not None:
            yield _gauge(
                "archive_bytes", "The size of the cluster's snapshots and changes in the archive.", archive.size
            )
            yield _gauge("archive_lag_seconds", "The age of the oldest change that it may lack.", archive.lag_seconds)
            yield _gauge("archive_damaged_objects", "Its objects that failed their checks.", archive.damaged)
            acknowledged = archive.past_events.keys() & (ACKNOWLEDGED.get(topology.records, EVENTS) or ())
            warnings = len(archive.problems) - len(acknowledged)
            yield _gauge("archive_problems", "Its problems of which the status warns.", warnings)
            if archive.HasField("backup_age_s"):
                yield _gauge(
                    "backup_age_seconds", "The age of the oldest table's scheduled backup.", archive.backup_age_s
                )
            if archive.backup_max_age_s:
                yield _gauge("backup_max_age_seconds", "The age at which it is overdue.", archive.backup_max_age_s)
            yield from _backups(archive)

    def _nodes(self) -> GaugeMetricFamily:
        """Return whether each storage node is heard.

        A node whose disk was emptied returns with a new id and its old name. Both ids then share one series.
        """
        family = GaugeMetricFamily(
            "trizone_autoadmin_node_heard",
            "For each storage node in the catalog: 1, or 0 while it is silent.",
            labels=("name", "zone"),
        )
        nodes, silent = self._service.topology.nodes.values(), self._service.silent_nodes
        heard = {(node.name, node.zone) for node in nodes if node.id not in silent}
        for labels in sorted({(node.name, node.zone) for node in nodes}):
            family.add_metric(labels, labels in heard)
        return family

    def _hottest_keys(self) -> GaugeMetricFamily:
        family = GaugeMetricFamily(
            "trizone_autoadmin_partition_hottest_key_ratio",
            "The share of a partition's load that its hottest partition key has.",
            labels=("table", "index", "partition"),
        )
        topology = self._service.topology
        for partition, share in self._service.admission.hottest_shares():
            table = topology.table(partition.table)
            # An index is a table whose `index_of` is its base table's id. Internal and deleted tables have no name.
            if table and (base := topology.table(table.index_of or table.id)) and base.name:
                family.add_metric((base.name, table.index_name, str(partition.id)), share)
        return family

    def _encryption(self) -> Iterable[GaugeMetricFamily]:
        tables = [record.table for record in self._service.topology.tables.values() if not record.table.index_of]
        yield _gauge("tables_encrypted", "Tables that have data keys.", sum(bool(each.encryption) for each in tables))
        yield _gauge("tables_locked", "Tables whose key is refused.", sum(bool(each.key_refusal) for each in tables))
        problem = int(bool(self._service.keys.problem))
        yield _gauge("key_service_problem", "1 while the key service is unreachable, or gives a table no key.", problem)

    def _splits(self) -> Iterable[Metric]:
        topology = self._service.topology
        splits = CounterMetricFamily("trizone_autoadmin_splits", "Completed splits of partitions.", labels=("cause",))
        for cause in SPLIT_CAUSES:
            splits.add_metric((cause,), split_summary(topology).counts.get(cause, 0))
        yield splits
        partitions = topology.partitions.values()
        splitting = sum(each.state is PartitionState.ACTIVE and each.split is not None for each in partitions)
        sealed = sum(each.state is PartitionState.SEALED for each in partitions)
        yield _gauge("partitions_splitting", "Partitions with an order to split.", splitting)
        yield _gauge("partitions_sealed", "Partitions that have split and still hold changes.", sealed)

    def _health(self) -> Iterable[GaugeMetricFamily]:
        """Health metrics, which only the leader has."""
        now = self._service.summary
        yield _gauge("partitions_degraded", "Partitions that want a full replica on a live node.", now.degraded)
        yield _gauge("partitions_sharing_zone", "Partitions with two replicas in one zone.", now.sharing_zone)
        yield _gauge("partitions_changing", "Partitions whose replicas are being changed.", now.changing)
        yield _gauge(
            "partitions_with_log_replica", "Partitions in which a log replica stands in.", now.with_log_replica
        )
        unsplittable = len(self._service.splits.triggers.unsplittable)
        yield _gauge("partitions_unsplittable", "Hot partitions that do not split.", unsplittable)
        yield _gauge("nodes_silent", "Storage nodes of which nobody hears.", now.nodes_silent)
        yield _gauge("nodes_lost", "Silent storage nodes whose replicas are rebuilt on others.", now.nodes_lost)
        yield _gauge("nodes_draining", "Storage nodes that are to be emptied.", now.nodes_draining)
        yield _gauge(
            "nodes_filling", "Storage nodes whose disks are so full that replicas should leave.", now.nodes_filling
        )
        stalled = GaugeMetricFamily(
            "trizone_autoadmin_repair_stalled_seconds",
            "For how long the rebuild of a missing copy has made no progress, once that counts as stalled.",
            labels=("partition", "target"),
        )
        for partition, target, seconds in now.stalled_repairs:
            stalled.add_metric((str(partition), target), seconds)
        yield stalled


class FaultMetrics(Collector):
    """Names the injected faults, without the keys of items."""

    def __init__(self, controller: FaultController) -> None:
        self._controller = controller

    def collect(self) -> Iterable[Metric]:
        """The metric families."""
        family = GaugeMetricFamily(
            "trizone_autoadmin_fault_injected",
            "1 while a fault is active or has just begun.",
            labels=("kind", "target"),
        )
        faults = self._controller.recent_faults()
        for labels in {(each.kind, each.target) for each in faults}:
            family.add_metric(labels, 1)
        yield family


def _backups(archive: admin_pb2.ArchiveStatus) -> Iterable[GaugeMetricFamily]:
    """The backups' use of the catalog, and the tables that the newest scheduled backup lacks."""
    if archive.backup_records_bytes:
        yield _gauge("catalog_backups_bytes", "What backups take of the catalog.", archive.backup_records_bytes)
        yield _gauge("catalog_backups_quota_bytes", "What backups may take of the catalog.", archive.backup_quota_bytes)
    if not archive.HasField("backup_age_s"):
        return
    partial = archive.partial_backup
    yield _gauge("backup_tables_lacking", "Tables that the newest scheduled backup lacks.", partial.tables)
    age = GaugeMetricFamily("trizone_autoadmin_backup_partial_age_seconds", "That backup's age, if it lacks any.")
    if partial.tables:
        age.add_metric((), partial.age_s)
    table_ages = GaugeMetricFamily(
        "trizone_autoadmin_backup_table_age_seconds",
        "The age of the last good backup of a table that it lacks, for the oldest of those.",
        labels=("table",),
    )
    for table, age_s in sorted(partial.table_ages_s.items()):
        table_ages.add_metric((table,), age_s)
    yield from (age, table_ages)


def _gauge(name: str, help: str, value: float) -> GaugeMetricFamily:  # noqa: A002
    return GaugeMetricFamily(f"trizone_autoadmin_{name}", help, value)
