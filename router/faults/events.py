"""Counts injected throttles and conflicts as storage nodes count real ones."""

from collections import Counter
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from trizone.dynamo.errors import ApiError
from trizone.dynamo.throttling import ThrottledError

if TYPE_CHECKING:
    from prometheus_client.core import Metric


class InjectedEvents:
    """One event for each failed member of a request."""

    def __init__(self) -> None:
        self._throttles: Counter[tuple[str, ...]] = Counter()
        self._conflicts: Counter[tuple[str, ...]] = Counter()

    def count(self, table: str, error: ApiError) -> None:
        """Count a throttle or a conflict. An index's write limit counts for the table too."""
        if not isinstance(error, ThrottledError):
            self._conflicts[(table,)] += 1
            return
        throttle = error.throttle
        self._throttles[table, throttle.index, throttle.direction, throttle.cause] += 1
        if throttle.index and throttle.direction == "Write":
            self._throttles[table, "", throttle.direction, throttle.cause] += 1

    def keep_only(self, exists: Callable[[str], object]) -> None:
        """Forget deleted tables."""
        for counts in (self._throttles, self._conflicts):
            for labels in [labels for labels in counts if not exists(labels[0])]:
                del counts[labels]

    def collect(self) -> Iterable[Metric]:
        """The metric families."""
        from prometheus_client.core import CounterMetricFamily

        throttles = CounterMetricFamily(
            "trizone_router_injected_throttle_events",
            "Reads and writes that a fault throttled or left unprocessed.",
            labels=("table", "index", "direction", "cause"),
        )
        conflicts = CounterMetricFamily(
            "trizone_router_injected_conflicts", "Transaction conflicts that a fault caused.", labels=("table",)
        )
        for family, counts in ((throttles, self._throttles), (conflicts, self._conflicts)):
            for labels, count in counts.items():
                family.add_metric(labels, count)
            yield family
