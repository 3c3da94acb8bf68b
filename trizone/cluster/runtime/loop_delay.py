"""Measures event loop lag: how long requests wait while other work occupies the loop."""

import asyncio
from collections import deque
from collections.abc import Iterable
from typing import Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

PERIOD_SECONDS: Final = 0.25
WINDOW_SECONDS: Final = 60.0
"""The period of the maximum: Prometheus's default scrape interval, so that no delay falls between two scrapes."""


class LoopDelay(Collector):
    """Samples how late a timer fires, four times a second, on the loop in which it was created."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._sum = 0.0
        self._rings = 0
        self._recent: deque[tuple[float, float]] = deque()  # (time, delay)
        self._arm()

    def _arm(self) -> None:
        self._due = self._loop.time() + PERIOD_SECONDS
        self._loop.call_at(self._due, self._ring)

    def _ring(self) -> None:
        now = self._loop.time()
        late = max(0.0, now - self._due)
        self._sum += late
        self._rings += 1
        self._recent.append((now, late))
        while self._recent[0][0] < now - WINDOW_SECONDS:
            self._recent.popleft()
        self._arm()

    def collect(self) -> Iterable[Metric]:
        """The metric families. A scrape changes nothing, so several servers see the same values."""
        longest = max((late for _, late in self._recent), default=0.0)
        yield CounterMetricFamily("trizone_loop_delay_seconds", "Sum of how late timers rang.", self._sum)
        yield CounterMetricFamily("trizone_loop_delay_timers", "Timers that rang.", self._rings)
        yield GaugeMetricFamily(
            "trizone_loop_delay_seconds_max", "The longest delay of a timer in the last minute.", longest
        )
