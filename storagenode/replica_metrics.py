"""Prometheus metrics per replica and per table.

A node with more than `REPLICAS_MAX` replicas exports none per replica, only the totals in `storagenode.metrics`.
The two tables below list each metric as (name, help text, function that reads its value).
"""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from trizone.cluster.catalog.splits import shown_name
from trizone.dynamo.throttling import DIRECTIONS
from trizone.storagenode.capacity.usage import Usage

if TYPE_CHECKING:
    from trizone.storagenode.node import StorageNode
    from trizone.storagenode.replicas.hosted import HostedReplica

REPLICAS_MAX: Final = 500

_OF_A_REPLICA: Final[tuple[tuple[str, str, Callable[[HostedReplica], float]], ...]] = (
    ("leads", "1 on the replica that leads.", lambda hosted: hosted.replica.role == "leader"),
    ("serving", "1 on the replica that leads and serves.", lambda hosted: hosted.serving),
    ("epoch", "The replica's epoch.", lambda hosted: hosted.replica.epoch),
    ("last_position", "The end of its log.", lambda hosted: hosted.replica.last_position),
    ("commit_position", "How far it knows the log to be committed.", lambda hosted: hosted.replica.commit),
    ("applied_position", "How far it has applied the log.", lambda hosted: hosted.partition.applied.position),
    ("first_position", "The beginning of its log.", lambda hosted: hosted.replica.first_position),
    ("items", "Items that it holds.", lambda hosted: hosted.partition.applied.items),
    ("size_bytes", "DynamoDB's bytes of them.", lambda hosted: hosted.partition.applied.size),
    ("writes_waiting", "Writes proposed and not committed.", lambda hosted: len(hosted.answers)),
    ("without_state", "1 while it waits for a snapshot.", lambda hosted: hosted.needs_snapshot),
)
_OF_A_TABLE: Final[tuple[tuple[str, str, Callable[[Usage], float]], ...]] = (
    ("consumed_read_capacity_units", "Read capacity units consumed.", lambda usage: usage.reads.consumed),
    ("consumed_write_capacity_units", "Write capacity units consumed.", lambda usage: usage.writes.consumed),
    (
        "replicated_write_units",
        "Of those, the units of a global table's replica.",
        lambda usage: usage.replicated_writes,
    ),
    ("returned_items", "Items that Query and Scan returned.", lambda usage: usage.returned_items),
    (
        "conditional_check_failed",
        "Writes whose condition did not hold.",
        lambda usage: usage.conditional_check_failed,
    ),
    (
        "transaction_conflicts",
        "Writes that met an item held by a transaction.",
        lambda usage: usage.transaction_conflicts,
    ),
    ("items_expired", "Items deleted because their time to live was over.", lambda usage: usage.items_expired),
)


def replica_metrics(node: StorageNode) -> Iterable[Metric]:
    """The gauges of each replica, labelled by table, index and partition."""
    replicas = list(node.replicas)
    if len(replicas) > REPLICAS_MAX:
        return
    labels = [(*_names(node, hosted.table_id), str(hosted.partition_id)) for hosted in replicas]
    for name, text, value_of in _OF_A_REPLICA:
        family = GaugeMetricFamily(f"trizone_storagenode_replica_{name}", text, labels=("table", "index", "partition"))
        for hosted, of_replica in zip(replicas, labels, strict=True):
            family.add_metric(of_replica, value_of(hosted))
        yield family


def error_positions(node: StorageNode) -> Metric:
    """One series for each halted replica and each failing work, however many replicas the node has."""
    family = GaugeMetricFamily(
        "trizone_storagenode_error_position",
        "The log position at which an unforeseen error has halted a replica, or keeps some of its work failing.",
        labels=("table", "index", "partition", "work"),
    )
    for hosted in node.replicas:
        for each in hosted.errors.incidents:
            family.add_metric(
                (*_names(node, hosted.table_id), str(hosted.partition_id), each.work.value), each.position
            )
    return family


def table_metrics(node: StorageNode) -> Iterable[Metric]:
    """The counters of each existing table, for the requests that this node's replicas served."""
    live = (
        (table, usage) for table, usage in node.parts.usage.meters.usages.items() if node.topology.live_table(table)
    )
    usages = [(names, usage) for table, usage in live if (names := _names(node, table)) != _NOBODY]
    for name, text, value_of in _OF_A_TABLE:
        family = CounterMetricFamily(f"trizone_storagenode_table_{name}", text, labels=("table", "index"))
        for names, usage in usages:
            family.add_metric(names, value_of(usage))
        yield family
    events = CounterMetricFamily(
        "trizone_storagenode_table_throttle_events",
        "Reads and writes that a limit refused. An index's write limit counts for the table too.",
        labels=("table", "index", "direction", "cause"),
    )
    for names, usage in usages:
        for direction in DIRECTIONS:
            for cause, count in usage.of(direction).throttled.items():
                events.add_metric((*names, direction, cause), count)
    yield events


_NOBODY: Final = ("", "")
"""The labels of a table that the catalog does not list."""


def _names(node: StorageNode, table_id: int) -> tuple[str, str]:
    """The (table, global index) labels. An internal table is labelled with its purpose in brackets."""
    table = node.topology.table(table_id)
    if table is None:
        return _NOBODY
    if table.internal:
        return f"({table.internal})", ""
    if table.index_of:  # a global index is stored as a table of its own, and this is its base table's id
        base = node.topology.table(table.index_of)
        return _NOBODY if base is None else (base.name, table.index_name)
    return shown_name(node.topology, table), ""
