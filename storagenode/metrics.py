"""A storage node's Prometheus metrics. They are read from the node on each scrape, without separate counters."""

from collections import Counter
from collections.abc import Iterable

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from trizone.cluster.impairments import Impairment, Shortage
from trizone.cluster.replica_problems import ReplicaProblem
from trizone.storagenode.control.replica_reports import problem_of
from trizone.storagenode.disk_metrics import disk_metrics
from trizone.storagenode.feeds.propagation import IndexLag
from trizone.storagenode.node import StorageNode
from trizone.storagenode.replica_metrics import error_positions, replica_metrics, table_metrics
from trizone.storagenode.replicas.health import HealthState
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.paging.fetcher import FetchPurpose


class StorageNodeMetrics(Collector):
    """Reads the node when it is scraped."""

    def __init__(self, node: StorageNode) -> None:
        self._node = node

    def collect(self) -> Iterable[Metric]:
        """Yield all of the node's metrics. The *scrub* that some count is the background search for damaged data."""
        node = self._node
        replicas = list(node.replicas)
        yield _info(node)
        yield _gauge("replicas", "Replicas on this node.", len(replicas))
        yield _gauge("leaders", "Replicas that lead.", sum(hosted.replica.role == "leader" for hosted in replicas))
        yield _gauge("leaders_serving", "Replicas that lead and serve.", sum(hosted.serving for hosted in replicas))
        yield _gauge("items", "Items in the replicas.", sum(hosted.partition.applied.items for hosted in replicas))
        yield _gauge(
            "apply_lag_positions",
            "Positions of the logs that are not applied, over all replicas.",
            sum(hosted.replica.last_position - hosted.partition.applied.position for hosted in replicas),
        )
        yield _gauge(
            "writes_waiting", "Writes proposed and not committed.", sum(len(hosted.answers) for hosted in replicas)
        )
        yield _gauge("log_size_bytes", "Bytes that the log takes on the disk.", node.log.size)
        yield _gauge("log_size_bytes_max", "The bound on that.", node.space.log_bound)
        yield _gauge("log_oldest_segment", "The first segment that is kept.", node.log.oldest_segment)
        yield _gauge(
            "replicas_without_state",
            "Replicas that wait for a snapshot from their leader.",
            sum(hosted.needs_snapshot for hosted in replicas),
        )
        yield _gauge("log_pending_bytes", "Bytes that wait for a flush.", node.log.pending_bytes)
        yield _gauge("disk_free_bytes", "Bytes free where the data is.", node.space.free)
        yield _gauge("trash_bytes", "Bytes of the stores of dropped replicas.", node.space.trash_bytes)
        yield _gauge("disk_short_of_space", "1 while growing writes are refused.", int(node.short_of_space))
        yield _gauge("room_to_recover_bytes", "Free bytes that a repair or split needs.", node.space.budget.needed)
        yield _gauge("blamed_tables", "Tables that fill this disk, and may be refused.", len(node.peers.blamed.own))
        yield _gauge("incarnation", "How often the node has started.", node.identity.incarnation)
        unconfirmed = sum(not node.peers.admits(hosted) for hosted in replicas)
        yield _gauge("replicas_in_roll_call", "Replicas that wait for their peers after a start.", unconfirmed)
        yield _gauge("catalog_version", "Version of the catalog in use.", node.topology.version)
        yield from _index_metrics(node.feeds.indexes.lags())
        yield _counter("flushes", "Flushes of the log.", node.flusher.flushes)
        yield _counter("flushed_bytes", "Bytes written to the log.", node.flusher.flushed_bytes)
        yield node.flusher.seconds.family("trizone_storagenode_flush_seconds", "Time that a flush of the log took.")
        space = [hosted.store.space() for hosted in replicas]
        yield _gauge("store_file_bytes", "Bytes of the stores' files.", sum(each.file for each in space))
        yield _gauge("store_live_bytes", "Of those, bytes that hold rows.", sum(each.live for each in space))
        yield from _snapshot_metrics(node)
        yield from replica_metrics(node)
        yield from table_metrics(node)
        yield from disk_metrics(node.assembly.disk_meter.latest)
        yield from _impairment_metrics(node)
        yield from _paging_metrics(node)
        yield _counter("snapshots_taken", "Checkpoints taken.", node.upkeep.checkpointing.taken)
        yield _counter(
            "snapshots_installed", "Replicas brought back by a snapshot.", node.transfers.installer.installed
        )
        yield _counter("snapshot_sent_bytes", "Bytes of snapshots sent to followers.", node.transfers.sender.sent_bytes)
        yield _counter(
            "snapshot_received_bytes", "Bytes of snapshots from leaders.", node.transfers.installer.fetched_bytes
        )
        scrub = node.upkeep.scrub
        yield _gauge(
            "replicas_damaged",
            "Replicas whose rows are known not to be what was written.",
            sum(hosted.health.is_damaged and not hosted.health.is_only_unchecked for hosted in replicas),
        )
        yield _gauge(
            "replicas_beyond_repair",
            "Of those, the ones that nothing was found to repair with.",
            sum(hosted.health.state is HealthState.STRANDED for hosted in replicas),
        )
        yield _problem_counts(replicas)
        yield error_positions(node)
        yield _counter(
            "unforeseen_errors", "Exceptions that were logged, and kept to one replica.", node.parts.errors.count
        )
        yield _counter("scrub_rows_checked", "Rows that the scrub looked at.", scrub.rows_checked)
        yield _counter("scrub_log_checked_bytes", "Bytes of the log that the scrub looked at.", scrub.log_bytes_checked)
        yield _counter("log_segments_damaged", "Segments of the log found damaged.", node.parts.damaged_segments.count)
        yield _counter("scrub_replicas_checked", "Walks over all rows of a replica.", scrub.replicas_checked)
        yield _counter("scrub_replicas_compared", "Replicas whose sum the leader compared.", scrub.replicas_compared)
        yield _gauge("scrub_oldest_age_seconds", "The longest time since a replica was checked.", scrub.oldest_age_s)
        yield _gauge("scrub_interval_seconds", "The setting scrub_interval.", node.settings.scrub_interval)
        yield _found(row=scrub.damaged_rows, sum=scrub.wrong_sums, replicas=scrub.differences)
        yield _counter("replicas_repaired", "Replicas whose rows were rebuilt.", node.upkeep.repairs.repaired)
        yield _counter("stores_compacted", "Files replaced by their compact copy.", node.upkeep.compactor.compacted)
        yield _counter("elections_won", "Times a replica here became leader.", node.elections_won)
        yield _counter("requests", "Requests from routers.", node.requests)
        yield _gauge("requests_waiting", "Requests and long reads that wait for their turn.", node.load.waiting)
        yield _gauge("waiting_bytes", "The bytes that they hold.", node.load.waiting_bytes)
        cache = node.assembly.serving.searches.cache
        yield _gauge("vector_cache_bytes", "Memory of the vectors kept for searches.", cache.size if cache else 0)
        yield _counter("requests_dropped", "Waiting requests that nobody wanted any more.", node.load.dropped)


def _info(node: StorageNode) -> GaugeMetricFamily:
    """Always 1; its labels say where the node is, to be joined to other metrics by their instance."""
    settings = node.settings
    family = GaugeMetricFamily(
        "trizone_storagenode_info", "Who this node is and where.", labels=("name", "zone", "region")
    )
    family.add_metric((settings.name, settings.zone, settings.region), 1)
    return family


def _snapshot_metrics(node: StorageNode) -> Iterable[Metric]:
    """Yield the largest amount of log that any replica would have to replay, and the time of the last checkpoint."""
    logged = [node.upkeep.checkpointing.logged_since(hosted.partition_id) for hosted in node.replicas]
    yield _gauge("log_since_snapshot_bytes_max", "Log since a replica's last checkpoint.", max(logged, default=0))
    taken = node.upkeep.checkpointing.last_taken_at
    age = -1.0 if taken is None else node.clock.boottime() - taken
    yield _gauge("last_snapshot_age_seconds", "Since the last checkpoint; -1: none was taken yet.", age)
    at = 0.0 if taken is None else round(node.clock.wall() - age)
    yield _gauge("last_snapshot_timestamp_seconds", "Unix time of the last checkpoint; 0: none since the start.", at)


def _impairment_metrics(node: StorageNode) -> Iterable[Metric]:
    """Yield whether the node is impaired, and the measurements that no histogram shows."""
    impaired = GaugeMetricFamily(
        "trizone_storagenode_impaired",
        "1 while the node is impaired for this reason, probation included.",
        labels=("reason",),
    )
    for reason in Impairment:
        impaired.add_metric((reason.value,), node.impairment.reason == reason)
    yield impaired
    yield _counter("impairments", "Times the node became impaired.", node.assembly.impairment.monitor.times_impaired)
    yield _gauge("flush_age_seconds", "How long the log has been waiting for the disk.", node.flusher.busy_for())
    yield _gauge(
        "peer_round_trip_seconds",
        "Of a heartbeat to the nearest peer; 0 while the node sends none.",
        node.assembly.impairment.monitor.signs.round_trip_s,
    )
    yield _broken_links(node)


def _broken_links(node: StorageNode) -> Metric:
    family = GaugeMetricFamily(
        "trizone_storagenode_link_broken",
        "1 while this node relays the requests of source to target, or its own heartbeats to target go unanswered.",
        labels=("source", "target", "relayed"),
    )
    places = node.topology.nodes
    links = {
        (link.source, places[link.node].name, "true" if link.is_relayed else "false")
        for link in node.assembly.endpoints.broken_links()
        if link.node in places
    }
    for labels in sorted(links):
        family.add_metric(labels, 1)
    return family


def _paging_metrics(node: StorageNode) -> Iterable[Metric]:
    """Yield the waits for pages that are not in memory, the reads that they took, and what the node is short of."""
    pages, labels = node.pages, ("purpose",)
    waits = CounterMetricFamily(
        "trizone_storagenode_page_waits",
        "Times that a request, an apply or a job waited for pages from the disk.",
        labels=labels,
    )
    seconds = CounterMetricFamily("trizone_storagenode_page_wait_seconds", "The sum of those waits.", labels=labels)
    for purpose in FetchPurpose:
        waits.add_metric((purpose.value,), pages.waits[purpose])
        seconds.add_metric((purpose.value,), pages.waited_s[purpose])
    yield from (waits, seconds)
    yield _counter("page_reads", "Reads from the disk that fetched pages of stores.", pages.reads)
    yield _counter("pages_read", "The pages that those reads fetched.", pages.pages_read)
    yield _counter(
        "loop_page_faults",
        "Times that the event loop itself waited for a page, and all tables with it.",
        node.loop_page_faults(),
    )
    short = GaugeMetricFamily(
        "trizone_storagenode_short_of", "1 while this resource limits the node.", labels=("resource",)
    )
    for each in Shortage:
        short.add_metric((each.value,), node.impairment.shortage == each)
    yield short


def _index_metrics(lags: list[IndexLag]) -> Iterable[Metric]:
    """Return each global index's highest lag and its total of waiting rows, over the partitions led here."""
    seconds = GaugeMetricFamily(
        "trizone_storagenode_index_lag_seconds",
        "Age of the oldest write that a global index does not show.",
        labels=("table", "index"),
    )
    rows = GaugeMetricFamily(
        "trizone_storagenode_index_rows_waiting",
        "Rows on their way to a global index.",
        labels=("table", "index"),
    )
    by_name: dict[tuple[str, str], list[IndexLag]] = {}
    for lag in lags:
        by_name.setdefault((lag.table_name, lag.index_name), []).append(lag)
    for name, of_index in sorted(by_name.items()):
        seconds.add_metric(name, max(lag.seconds for lag in of_index))
        rows.add_metric(name, sum(lag.rows for lag in of_index))
    return seconds, rows


def _problem_counts(replicas: Iterable[HostedReplica]) -> Metric:
    family = GaugeMetricFamily(
        "trizone_storagenode_replicas_not_working", "Replicas that do not work, by their state.", labels=("state",)
    )
    counts = Counter(map(problem_of, replicas))
    for problem in ReplicaProblem:
        family.add_metric((problem.value,), counts[problem])
    return family


def _found(**counts: int) -> CounterMetricFamily:
    found = CounterMetricFamily(
        "trizone_storagenode_scrub_mismatches",
        "What the scrub found: rows that fail their checksum, sums over a replica's rows, differences of replicas.",
        labels=("kind",),
    )
    for kind, count in counts.items():
        found.add_metric((kind,), count)
    return found


def _gauge(name: str, help: str, value: float) -> GaugeMetricFamily:  # noqa: A002
    return GaugeMetricFamily(f"trizone_storagenode_{name}", help, value)


def _counter(name: str, help: str, value: float) -> CounterMetricFamily:  # noqa: A002
    return CounterMetricFamily(f"trizone_storagenode_{name}", help, value)
