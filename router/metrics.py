"""A router's request metrics for Prometheus."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Final

from trizone.api.table_names import table_name
from trizone.cluster.monitoring.histogram import Histogram
from trizone.cluster.monitoring.traffic import ERROR_KINDS, Counts
from trizone.dynamo.throttling import PROVISIONED_EXCEEDED, THROTTLING
from trizone.router.core.api import Operation

if TYPE_CHECKING:
    from prometheus_client.core import Metric

SERVER_ERRORS: Final = ((500, "InternalServerError"), (503, "ServiceUnavailable"))
ROWS_MAX: Final = 2_000
"""The limit on distinct (table, operation) labels. Further tables are counted under an empty name."""
_THROTTLES: Final = (PROVISIONED_EXCEEDED, THROTTLING)


class RequestMetrics:
    """Counts responses with a few additions each. The metric families are built on scrape."""

    def __init__(self, operations: Mapping[str, Operation] | None = None) -> None:
        """Server errors of `operations` start at 0, because Prometheus's rate() misses the first value of a series."""
        self._operations = operations or {}
        self._answers = {(name, status, error): 0 for name in self._operations for status, error in SERVER_ERRORS}
        self._latencies: dict[str, Histogram] = {}
        self._tables: dict[tuple[str, str], list[float]] = {}  # successes, seconds, errors, throttles
        self._named: dict[tuple[str, str], list[float]] = {}  # the same by names and ARNs, as requests have them

    def answered(self, operation: str, table: str, status: int, error: str, seconds: float) -> None:
        """Count one answer. `table` as the request names it, "" for none or several."""
        key = (operation, status, error)
        self._answers[key] = self._answers.get(key, 0) + 1
        latency = self._latencies.get(operation)
        if latency is None:
            latency = self._latencies[operation] = Histogram()
        latency.add(seconds)
        of_table = self._named.get((table, operation))
        if of_table is None:
            # Clients can send any name, so a table gets a label only after a response that proves its existence.
            exists = status == 200 or (error in _THROTTLES and self._is_on_items(operation))
            of_table = self._of_table(table if exists else "", operation)
        if status == 200:
            of_table[0] += 1
            of_table[1] += seconds
        else:
            of_table[2] += 1
            of_table[3] += error in _THROTTLES

    def succeeded(self, operation: str, table: str, seconds: float, count: int) -> None:
        """Count several answers with status 200, each of which took these seconds."""
        self.answered(operation, table, 200, "", seconds)
        if others := count - 1:
            self._answers[operation, 200, ""] += others
            self._latencies[operation].add_repeated(seconds, others)
            of_table = self._named.get((table, operation)) or self._of_table(table, operation)
            of_table[0] += others
            of_table[1] += seconds * others

    def _of_table(self, table: str, operation: str) -> list[float]:
        """A table's counters. They are created, up to the limit, once a response proves that the table exists."""
        if len(self._named) >= ROWS_MAX:
            table = ""
        of_table = self._tables.setdefault((table_name(table) if table else "", operation), [0, 0.0, 0, 0])
        self._named[table, operation] = of_table
        return of_table

    def keep_only(self, exists: Callable[[str], object]) -> None:
        """Past half the limit, forget deleted tables, so that new ones still get their labels."""
        if len(self._named) > ROWS_MAX // 2:
            for rows in (self._tables, self._named):
                for row in [row for row in rows if row[0] and not exists(table_name(row[0]))]:
                    del rows[row]

    def _is_on_items(self, operation: str) -> bool:
        return operation in self._operations and self._operations[operation].spec.members is not None

    def answered_by_table(self) -> Counter[str]:
        """Return the number of answers so far by table. The empty name has those for several tables or none."""
        counts: Counter[str] = Counter()
        for (table, _), (successes, _, errors, _) in self._tables.items():
            counts[table] += int(successes + errors)
        return counts

    def item_totals(self) -> Counts:
        """Return the counts of all reads and writes of items so far.

        The list has the server errors, the throttles and the other errors, and then the buckets of the latency
        histogram.
        """
        buckets = {name: each.buckets for name, each in self._latencies.items() if self._is_on_items(name)}
        errors = [0] * len(ERROR_KINDS)
        for (name, status, error), count in self._answers.items():
            if error and name in buckets:
                errors[0 if status >= 500 else 1 if error in (*_THROTTLES, "RequestLimitExceeded") else 2] += count
        return [*errors, *map(sum, zip(Histogram().buckets, *buckets.values(), strict=True))]

    def collect(self) -> Iterable[Metric]:
        """The metric families."""
        from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily

        answers = CounterMetricFamily(
            "trizone_router_requests", "Answers to requests.", labels=("operation", "status", "error")
        )
        for (operation, status, error), count in self._answers.items():
            answers.add_metric((operation, str(status), error), count)
        latency = HistogramMetricFamily(
            "trizone_router_request_seconds", "Time from a request's last byte to its answer.", labels=("operation",)
        )
        for operation, histogram in self._latencies.items():
            histogram.fill(latency, (operation,))
        yield answers
        yield latency
        yield from self._collect_tables()

    def _collect_tables(self) -> Iterable[Metric]:
        from prometheus_client.core import CounterMetricFamily

        labels = ("table", "operation")
        descriptions = (
            ("requests", "Requests to a table that succeeded."),
            ("request_seconds", "The sum of their times."),
            ("request_errors", "Requests to a table that failed."),
            ("throttled_requests", "Of those, the ones that were throttled as a whole."),
        )
        for index, (name, text) in enumerate(descriptions):
            family = CounterMetricFamily(f"trizone_router_table_{name}", text, labels=labels)
            for of_table, counts in self._tables.items():
                family.add_metric(of_table, counts[index])
            yield family
