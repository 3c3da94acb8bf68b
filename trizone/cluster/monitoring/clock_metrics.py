"""The metrics of a process's clock.

Each process's `TimeKeeper` compares its clock with those of the region's zones. While no two zones agree on the time,
the process deletes nothing by age, such as expired items.
"""

from collections.abc import Callable, Iterator

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from trizone.cluster.timekeeping.reporting import deletions_wait, knows_offset
from trizone.cluster.wire import node_pb2


class ClockMetrics(Collector):
    """Exports the state of a `TimeKeeper`, under the name that the status shows."""

    def __init__(self, region: str, state: Callable[[], node_pb2.ClockState]) -> None:
        self._region = region
        self._state = state

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield the offset, if it is known, and whether deletions wait."""
        state = self._state()
        offset = GaugeMetricFamily(
            "trizone_clock_offset_seconds",
            "How far this process's clock is ahead of its region's time. Absent while that time is unknown.",
            labels=["region", "process"],
        )
        if knows_offset(state):
            offset.add_metric([self._region, state.process], round(state.offset_s, 3) or 0.0)  # never -0.0
        yield offset
        waiting = GaugeMetricFamily(
            "trizone_clock_deletions_waiting",
            "1 while this process finds no two zones that agree on the time, and so deletes nothing by age.",
            labels=["region", "process"],
        )
        waiting.add_metric([self._region, state.process], deletions_wait(state))
        yield waiting
