"""The Prometheus collector of a router."""

from __future__ import annotations

from collections.abc import Iterable

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from trizone.router.service import Router


class RouterMetrics(Collector):
    """Reads a router when it is scraped."""

    def __init__(self, router: Router) -> None:
        self._router = router

    def collect(self) -> Iterable[Metric]:
        """The metric families."""
        router = self._router
        info = GaugeMetricFamily("trizone_router_info", "Always 1: the region of this router.", labels=("region",))
        info.add_metric((router.region,), 1)
        yield info
        yield from router.requests.collect()
        yield from router.faults.events.collect()
        refusals = CounterMetricFamily(
            "trizone_router_auth_refusals",
            "Requests that were refused, or with auth = warn would have been, for who sent them.",
            labels=("error",),
        )
        for error, count in (router.guard.refusals if router.guard is not None else {}).items():
            refusals.add_metric((error,), count)
        yield refusals
        limited = CounterMetricFamily(
            "trizone_router_limited",
            "Connections closed, and requests throttled, for there were too many.",
            labels=("kind",),
        )
        for kind, count in router.limits.refused.items():
            limited.add_metric((kind,), count)
        yield limited
        waits = CounterMetricFamily(
            "trizone_router_index_waits", "Reads of global indexes that waited for writes.", labels=("outcome",)
        )
        for outcome, count in router.executor.index_waits.outcomes.items():
            waits.add_metric((outcome,), count)
        yield waits
        yield _gauge("connections", "Open connections of clients.", router.connections)
        yield _gauge("calls_outstanding", "Calls to storage nodes under way.", router.executor.outstanding)
        yield _gauge("catalog_version", "Version of the catalog in use.", router.catalog.topology.version)
        yield _gauge("catalog_watched", "1 while auto-admin tells of changes.", int(router.catalog.watching))


def _gauge(name: str, help: str, value: int) -> GaugeMetricFamily:  # noqa: A002
    return GaugeMetricFamily(f"trizone_router_{name}", help, value)
