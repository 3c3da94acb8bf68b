"""The Prometheus registry of a process."""

from collections.abc import Iterator

from prometheus_client import CollectorRegistry, Gauge, GCCollector, PlatformCollector, ProcessCollector
from prometheus_client.core import CounterMetricFamily
from prometheus_client.registry import Collector

from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.runtime.loop_delay import LoopDelay
from trizone.cluster.runtime.tasks import RESTARTS


class _TaskRestarts(Collector):
    def collect(self) -> Iterator[CounterMetricFamily]:
        restarts = CounterMetricFamily(
            "trizone_task_restarts", "Background tasks that failed and were started again.", labels=["task"]
        )
        for name, count in RESTARTS.items():
            restarts.add_metric([name], count)
        yield restarts


def process_registry() -> CollectorRegistry:
    """A registry with process metrics: CPU, memory, descriptors, garbage collection and the current loop's lag."""
    registry = CollectorRegistry()
    registry.register(LoopDelay())
    registry.register(_TaskRestarts())
    level = Gauge("trizone_supported_feature_level", "The highest level that this process reads.", registry=registry)
    level.set(SUPPORTED_LEVEL)
    ProcessCollector(registry=registry)
    PlatformCollector(registry=registry)
    GCCollector(registry=registry)
    return registry
