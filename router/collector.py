"""The Prometheus collector of a router."""

from collections.abc import Iterable

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from trizone.router.service import Router
from trizone.router.triggers.metrics import trigger_metrics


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
        # Deleted tables are forgotten only now, after their final counts have been reported.
        router.requests.keep_only(router.catalog.topology.table_named)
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
        handshakes = CounterMetricFamily(
            "trizone_router_failed_handshakes", "Clients that could not connect because of TLS.", labels=("cause",)
        )
        for cause, count in router.handshakes.counts.items():
            handshakes.add_metric((cause.value,), count)
        yield handshakes
        waits = CounterMetricFamily(
            "trizone_router_index_waits", "Reads of global indexes that waited for writes.", labels=("outcome",)
        )
        for outcome, count in router.executor.index_waits.outcomes.items():
            waits.add_metric((outcome,), count)
        yield waits
        yield CounterMetricFamily(
            "trizone_router_grouped_gets", "Keys whose items were read in a group.", value=router.gets.answered
        )
        yield _omitted_lines(router)
        yield from _overload(router)
        yield from trigger_metrics(router.triggers.runners, router.catalog.topology)
        yield _gauge("connections", "Open connections of clients.", router.connections)
        yield _gauge("calls_outstanding", "Calls to storage nodes under way.", router.executor.outstanding)
        yield _gauge("calls_retrying", "Of those, the ones that had to back off.", router.executor.count_retrying())
        yield _gauge("isolated", "1 while no storage node answers this router's requests.", int(router.is_isolated))
        yield _gauge("catalog_version", "Version of the catalog in use.", router.catalog.topology.version)
        yield _gauge("catalog_watched", "1 while auto-admin tells of changes.", int(router.catalog.watching))


def _omitted_lines(router: Router) -> Metric:
    omitted = CounterMetricFamily(
        "trizone_router_log_lines_omitted", "Lines that the log's rate limits have dropped.", labels=("kind",)
    )
    for kind, log in router.history.logs.items():
        omitted.add_metric((kind,), log.limit.omitted)
    omitted.add_metric(("audit",), router.audit.log.omitted)
    return omitted


def _overload(router: Router) -> Iterable[Metric]:
    """Yield the metrics of the request queue, of unsent replies, and of the intake: the memory for arriving bodies."""
    queue, intake, replies = router.queue, router.intake, router.replies
    refusals = CounterMetricFamily(
        "trizone_router_overload_refusals", "Requests that were refused for overload.", labels=("reason",)
    )
    for reason, count in queue.refused.items():
        refusals.add_metric((reason,), count + (intake.refused if reason == "full" else 0))
    yield refusals
    yield _gauge("requests_waiting", "Requests that wait for their turn.", queue.fair.waiting + intake.waiting)
    yield _gauge("waiting_bytes", "Bytes of requests that wait or arrive.", queue.fair.waiting_bytes + intake.arriving)
    yield _gauge("unsent_reply_bytes", "Bytes of replies that clients have not read.", replies.size)
    yield _counter("waited_seconds", "The time that served requests waited for their turn.", queue.waited_seconds)
    yield _counter("slow_readers_closed", "Connections closed for not reading their replies.", replies.disconnected)
    yield _counter("retries_postponed", "Retries that waited for the budget.", router.executor.retries.postponed)


def _counter(name: str, help: str, value: float) -> CounterMetricFamily:  # noqa: A002
    return CounterMetricFamily(f"trizone_router_{name}", help, value)


def _gauge(name: str, help: str, value: int) -> GaugeMetricFamily:  # noqa: A002
    return GaugeMetricFamily(f"trizone_router_{name}", help, value)
