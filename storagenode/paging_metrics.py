"""The Prometheus metrics of a storage node's waits for pages that are not in memory."""

from collections.abc import Iterator

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from trizone.cluster.impairments import Shortage
from trizone.storagenode.node import StorageNode
from trizone.storagenode.storage.paging.fetcher import FetchPurpose

_PREFIX = "trizone_storagenode_"


def paging_metrics(node: StorageNode) -> Iterator[Metric]:
    """Yield the waits, the reads that they took, and what the node is short of."""
    pages, labels = node.pages, ("purpose",)
    waits = CounterMetricFamily(
        f"{_PREFIX}page_waits", "Times that a request, an apply or a job waited for pages from the disk.", labels=labels
    )
    seconds = CounterMetricFamily(f"{_PREFIX}page_wait_seconds", "The sum of those waits.", labels=labels)
    for purpose in FetchPurpose:
        waits.add_metric((purpose.value,), pages.waits[purpose])
        seconds.add_metric((purpose.value,), pages.waited_s[purpose])
    yield from (waits, seconds)
    yield CounterMetricFamily(f"{_PREFIX}page_reads", "Reads from the disk that fetched pages of stores.", pages.reads)
    yield CounterMetricFamily(f"{_PREFIX}pages_read", "The pages that those reads fetched.", pages.pages_read)
    yield CounterMetricFamily(
        f"{_PREFIX}loop_page_faults",
        "Times that the event loop itself waited for a page, and all tables with it.",
        node.loop_page_faults(),
    )
    short = GaugeMetricFamily(f"{_PREFIX}short_of", "1 while this resource limits the node.", labels=("resource",))
    for each in Shortage:
        short.add_metric((each.value,), node.impairment.shortage == each)
    yield short
