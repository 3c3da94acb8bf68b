"""Finds the tables whose requests keep failing through the cluster's own fault, for the status. Pure.

This is the clients' view, which holds whatever heartbeats and probes say. Failures are counted in *slices* of a few
seconds. All other requests cost nothing here: the metrics count them anyway, and are read once for each slice that has
a failure. A table's failures are *lasting* if they are a large enough share over a long enough time, and still go on.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from itertools import pairwise
from math import ceil
from typing import Final

from trizone.cluster.wire import common_pb2

WINDOW_S, SLICE_S = 60.0, 5.0
LASTING_S: Final = 10.0
"""Longer than a failover, during which clients with short timeouts give up."""
SHARE_MIN, FAILURES_MIN = 0.02, 3
QUIET_S, QUIET_GAPS, QUIET_PAUSES = 10.0, 3, 1.5
"""Failures have ended after this long without one, and after these multiples of their mean and longest distance."""
TABLES_MAX, TABLES_REPORTED, NODES_REPORTED = 1_000, 10, 3
ALL_TABLES: Final = ""


@dataclass(slots=True)
class _Failures:
    first_at: float
    last_at: float
    count: int = 0
    has_batches: bool = False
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

    def add(self, table: str, node: str, now: float, *, is_batch: bool = False) -> None:
        """Count a failed request. `table` and `node` are empty if unknown.

        `is_batch` says that `answered` has the request under the empty name, as it has transactions and statements.
        """
        if not self._slices or now - self._slices[-1].began_at >= SLICE_S:
            self._slices.append(_Slice(now, self._answered()))
        failures = self._slices[-1].failures
        for name in {table, ALL_TABLES}:
            if name in failures or len(failures) < TABLES_MAX:
                each = failures.setdefault(name, _Failures(now, now))
                each.count, each.last_at = each.count + 1, now
                each.has_batches |= is_batch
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
        reports = (_longest_report(table, slices, answered, now) for table, slices in by_table.items())
        found = list(filter(None, reports))
        of_tables = [each for each in found if each.table]
        return sorted(of_tables or found, key=lambda each: (-each.failed, each.table))[:TABLES_REPORTED]


def _longest_report(
    table: str, slices: list[_Slice], answered: Mapping[str, int], now: float
) -> common_pb2.FailingRequests | None:
    """Return the report from the earliest slice since which failures are lasting.

    Clients slow down when their requests hang, so the successes of the whole minute could hide later failures.
    """
    return next(filter(None, (_report(table, slices[start:], answered, now) for start in range(len(slices)))), None)


def _report(
    table: str, slices: list[_Slice], answered: Mapping[str, int], now: float
) -> common_pb2.FailingRequests | None:
    """Return the table's report, from the slices that have its failures, or None unless they are lasting."""
    failures = [each.failures[table] for each in slices]
    count, first_at, last_at = sum(each.count for each in failures), failures[0].first_at, failures[-1].last_at
    if count < FAILURES_MIN or last_at - first_at < LASTING_S:
        return None
    # Threads that wait for the same node time out together, so their failures come in bursts.
    pause_s = max((later.first_at - earlier.last_at for earlier, later in pairwise(failures)), default=0.0)
    if now - last_at > max(QUIET_S, QUIET_GAPS * (last_at - first_at) / (count - 1), QUIET_PAUSES * pause_s):
        return None
    has_batches = any(each.has_batches for each in failures)
    requests = max(count, _answered_between(table, slices[0].answered_before, answered, has_batches=has_batches))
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


def _answered_between(table: str, before: Mapping[str, int], after: Mapping[str, int], *, has_batches: bool) -> int:
    """Return the table's requests between two readings, with all batches if some of its own have failed.

    A table that has never had a success is counted under the empty name too.
    """
    if table == ALL_TABLES:
        return sum(after.values()) - sum(before.values())
    own, unnamed = (after.get(name, 0) - before.get(name, 0) for name in (table, ""))
    return own + unnamed if has_batches or not own else own
