"""A histogram that costs one addition and one bisection per value. The Prometheus family is built on scrape."""

from bisect import bisect_left
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from prometheus_client.core import HistogramMetricFamily


SECONDS: Final = (0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 30.0)
"""Upper bounds for times, in seconds."""


class Histogram:
    """Counts of values by upper bounds, and their sum."""

    __slots__ = ("_bounds", "buckets", "sum")

    def __init__(self, bounds: tuple[float, ...] = SECONDS) -> None:
        self._bounds = bounds
        self.buckets = [0] * (len(bounds) + 1)
        self.sum = 0.0

    def add(self, value: float) -> None:
        """Record a value."""
        self.buckets[bisect_left(self._bounds, value)] += 1
        self.sum += value

    def add_repeated(self, value: float, times: int) -> None:
        """Record a value several times."""
        self.buckets[bisect_left(self._bounds, value)] += times
        self.sum += value * times

    @property
    def count(self) -> int:
        """The number of recorded values."""
        return sum(self.buckets)

    def family(self, name: str, help: str) -> HistogramMetricFamily:  # noqa: A002
        """A metric family with only this histogram."""
        from prometheus_client.core import HistogramMetricFamily

        family = HistogramMetricFamily(name, help)
        self.fill(family, ())
        return family

    def fill(self, family: HistogramMetricFamily, labels: tuple[str, ...]) -> None:
        """Add this histogram to a metric family, with these labels."""
        total, shown = 0, []
        for bound, count in zip((*map(str, self._bounds), "+Inf"), self.buckets, strict=True):
            total += count
            shown.append((bound, float(total)))
        family.add_metric(labels, shown, sum_value=self.sum)
