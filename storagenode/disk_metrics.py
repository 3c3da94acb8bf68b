"""Prometheus metrics of where a node's bytes are. They have no series while the node has no measurement."""

from collections.abc import Iterable
from heapq import nlargest
from typing import Final

from prometheus_client.core import GaugeMetricFamily, Metric

from trizone.cluster.disk_use import KINDS, NodeDiskUse

DIVIDED_TABLES_MAX: Final = 200
"""So many of a node's largest tables have series by kind. Each other table has only one."""
SCRAPE_WAIT_S: Final = 1.0
"""For so long a scrape waits for a new measurement, before it shows the last one."""


def disk_metrics(use: NodeDiskUse | None) -> Iterable[Metric]:
    """Return the node's bytes by kind, each table's without the log, and the largest tables' by kind."""
    used = GaugeMetricFamily("trizone_storagenode_disk_used_bytes", "Bytes of the node's folder.", labels=("kind",))
    stored = GaugeMetricFamily(
        "trizone_storagenode_table_stored_bytes",
        "Bytes of a table's stores on the disk, with those of its indexes.",
        labels=("table",),
    )
    divided = GaugeMetricFamily(
        "trizone_storagenode_table_disk_bytes",
        f"Bytes of the {DIVIDED_TABLES_MAX} largest tables on the disk. A kind without any has no series.",
        labels=("table", "kind"),
    )
    if use is not None and use.kinds is not None and use.tables is not None:
        for kind in KINDS:
            used.add_metric((kind,), use.kinds.get(kind, 0))
        for table, sizes in use.tables.items():
            stored.add_metric((table,), sum(sizes.values()) - sizes.get("log", 0))
        for table, sizes in nlargest(DIVIDED_TABLES_MAX, use.tables.items(), key=lambda each: sum(each[1].values())):
            for kind, size in sizes.items():
                divided.add_metric((table, kind), size)
    return used, stored, divided
