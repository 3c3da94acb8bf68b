"""The cache's statistics as Prometheus metrics."""

from collections.abc import Iterator

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from trizone.cache.cache import DaxCache

_COUNTERS = {
    "item_hits": "Keys that were read from the item cache.",
    "item_misses": "Keys that the item cache lacked.",
    "query_hits": "Queries and scans that were answered from the query cache.",
    "query_misses": "Queries and scans that the query cache lacked.",
    "evictions": "Entries that were dropped for lack of room.",
}
_GAUGES = {"entries": "Cached items and queries.", "bytes": "Their size.", "connections": "Connections of DAX clients."}
_BY_OPERATION = {"requests": "Calls of DAX clients.", "errors": "Calls that failed."}


class CacheMetrics(Collector):
    """One metric for each of the statistics."""

    def __init__(self, cache: DaxCache) -> None:
        self._cache = cache

    def collect(self) -> Iterator[Metric]:
        """The values of this moment."""
        statistics = self._cache.statistics()
        for family, texts in ((CounterMetricFamily, _COUNTERS), (GaugeMetricFamily, _GAUGES)):
            for name, text in texts.items():
                yield family(f"trizone_cache_{name}", text, getattr(statistics, name))
        for name, text in _BY_OPERATION.items():
            counter = CounterMetricFamily(f"trizone_cache_{name}", text, labels=["operation"])
            for operation, count in getattr(statistics, name).items():
                counter.add_metric([operation], count)
            yield counter
