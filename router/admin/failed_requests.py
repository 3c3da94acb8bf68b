"""Finds the tables whose requests keep failing through the cluster's own fault, for the status. Pure.

This is the clients' view, which holds whatever heartbeats and probes say. Failures are counted in *slices* of a few
seconds. All other requests cost nothing here: the metrics count them anyway, and are read once for each slice that has
a failure. A table's failures are *lasting* if they are a large enough share over a long enough time, and still go on.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from math import ceil
from typing import Final

from trizone.cluster.wire import common_pb2

WINDOW_S, SLICE_S = 60.0, 5.0
LASTING_S: Final = 10.0
"""Longer than a failover, during which clients with short timeouts give up."""
SHARE_MIN, FAILURES_MIN = 0.02, 3
QUIET_S, QUIET_GAPS = 10.0, 3
"""Failures have ended after this long without one, and after so many times their mean distance."""
TABLES_MAX, TABLES_REPORTED, NODES_REPORTED = 1_000, 10, 3
ALL_TABLES: Final = ""


@dataclass(slots=True)
class _Failures:
    first_at: float
    last_at: float
    count: int = 0
    nodes: Counter[str] = field(default_factory=Counter)


@dataclass(slots=True)
class _Slice:
    began_at: float
    answered_before: Mapping[str, int]
    failures: dict[str, _Failures] = field(default_factory=dict)  # by table


class FailedRequests:
    """A router's recent failures. `answered` returns how many requests it has answered since its start, by table.

    There, the empty name has the requests of several tables or none.
    """

    def __init__(self, answered: Callable[[], Mapping[str, int]]) -> None:
        self._answered = answered
        self._slices: deque[_Slice] = deque(maxlen=ceil(WINDOW_S / SLICE_S))

    def add(self, table: str, node: str, now: float) -> None:
        """Count a failed request. `table` is empty unless it has exactly one, and `node` if none was asked."""
        if not self._slices or now - self._slices[-1].began_at >= SLICE_S:
            self._slices.append(_Slice(now, self._answered()))
        failures = self._slices[-1].failures
        for name in {table, ALL_TABLES}:
            if name in failures or len(failures) < TABLES_MAX:
                each = failures.setdefault(name, _Failures(now, now))
                each.count, each.last_at = each.count + 1, now
                each.nodes[node] += 1

    def lasting(self, now: float) -> list[common_pb2.FailingRequests]:
        """Return the tables with most lasting failures. If no single table has any, all together may."""
        while self._slices and now - self._slices[0].began_at > WINDOW_S:
            self._slices.popleft()
        if not self._slices:
            return []
        by_table = defaultdict(list)
        for each in self._slices:
            for table in each.failures:
                by_table[table].append(each)
        answered = self._answered()
        found = [report for table, slices in by_table.items() if (report := _report(table, slices, answered, now))]
        of_tables = [each for each in found if each.table]
        return sorted(of_tables or found, key=lambda each: (-each.failed, each.table))[:TABLES_REPORTED]


def _report(
    table: str, slices: list[_Slice], answered: Mapping[str, int], now: float
) -> common_pb2.FailingRequests | None:
    """Return the table's report, from the slices that have its failures, or None unless they are lasting."""
    failures = [each.failures[table] for each in slices]
    count, first_at, last_at = sum(each.count for each in failures), failures[0].first_at, failures[-1].last_at
    if count < FAILURES_MIN or last_at - first_at < LASTING_S:
        return None
    if now - last_at > max(QUIET_S, QUIET_GAPS * (last_at - first_at) / (count - 1)):
        return None
    requests = max(count, _answered_between(table, slices[0].answered_before, answered))
    if count < SHARE_MIN * requests:
        return None
    nodes = sum((each.nodes for each in failures), Counter[str]())
    del nodes[""]
    return common_pb2.FailingRequests(
        table=table,
        failed=count,
        requests=requests,
        seconds=ceil(now - first_at),
        nodes=dict(nodes.most_common(NODES_REPORTED)),
    )


def _answered_between(table: str, before: Mapping[str, int], after: Mapping[str, int]) -> int:
    """Return the table's requests between two readings. If it has none of its own, they were part of batches."""
    if table == ALL_TABLES:
        return sum(after.values()) - sum(before.values())
    return after.get(table, 0) - before.get(table, 0) or after.get("", 0) - before.get("", 0)
