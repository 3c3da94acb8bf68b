"""Token buckets: a partition's own, and those that nodes share under budgets from auto-admin. Pure.

A table's limit holds across all nodes, but no request may wait for another node. So each node keeps its own estimate of
a *shared* bucket. `reporter.py` sends its usage (`report`) to auto-admin, the control plane, and passes the answer to
`follow`. That *budget* has the bucket's balance, and the *share* of it that this node may spend.
"""

import math
from collections.abc import Callable

from trizone.cluster.wire import admission_pb2
from trizone.dynamo.throughput_limits import Limit

PROMISED_DEBT_SECONDS = 1.0
"""The most debt that unrefusable writes leave, so that clients are served again soon after a backlog is cleared."""
URGENT_PART = 0.1
"""A node reports early once it has spent this part of its burst, before other nodes spend the same units."""


class Bucket:
    """A token bucket that admits while it is positive and may go into debt. Times are seconds of one clock.

    It stores only the time at which its balance is zero, so `now > bucket.empty_at` is the whole admission check.

    A shared bucket estimates the balance of the whole cluster: with a share of a third, each unit spent here counts
    three times. It has a `name`, and calls `on_use` at its first use after each report and when it `is_urgent`.
    """

    __slots__ = (
        "_burst_seconds", "_consumed", "_notify_at", "_on_use", "_refused", "_seconds_per_unit", "_share",
        "empty_at", "has_budget", "is_urgent", "limit", "name",
    )  # fmt: skip

    def __init__(
        self, limit: Limit, seconds: float, now: float, name: str = "", on_use: Callable[[Bucket], None] | None = None
    ) -> None:
        """The bucket starts with `seconds` of its rate."""
        self.name = name
        self.limit = limit
        self.empty_at = now - seconds
        self.has_budget = self.is_urgent = False
        self._notify_at = 0.0 if on_use else math.inf  # `on_use` is called once more units than this are consumed
        self._burst_seconds = limit.burst_seconds
        self._on_use = on_use
        self._consumed = self._refused = 0.0
        self.set_share(1.0)

    def balance(self, now: float) -> float:
        """The units in the bucket; negative in debt."""
        return min(now - self.empty_at, self._burst_seconds) * self.limit.rate

    def covers(self, units: float, now: float) -> bool:
        """Whether this node can spend `units` without debt."""
        seconds = units * self._seconds_per_unit
        return seconds <= now - self.empty_at and seconds <= self._burst_seconds

    def spend(self, units: float, now: float) -> None:
        """Take units, into debt if need be."""
        if now - self.empty_at > self._burst_seconds:  # cap the balance at a full bucket
            self.empty_at = now - self._burst_seconds
        self.empty_at += units * self._seconds_per_unit
        self._consumed += units
        if self._consumed > self._notify_at:
            self._notify(now)

    def _notify(self, now: float) -> None:
        """Call `on_use`, and set when to do so again: once usage becomes urgent, and then not before a report."""
        assert self._on_use is not None
        urgent_at = max(URGENT_PART * self.balance(now), self.limit.rate) * self._share
        self.is_urgent = self._consumed > urgent_at
        self._notify_at = math.inf if self.is_urgent else urgent_at
        self._on_use(self)

    def spend_promised(self, units: float, now: float) -> None:
        """Take the units of a write that cannot be refused, but only up to `PROMISED_DEBT_SECONDS` of debt."""
        room = (min(now - self.empty_at, self._burst_seconds) + PROMISED_DEBT_SECONDS) / self._seconds_per_unit
        if room > 0:
            self.spend(min(units, room), now)

    def refuse(self, units: float) -> None:
        """Record unmet demand, which raises this node's next share."""
        if not self._refused and self._on_use:
            self._on_use(self)
        self._refused += units

    def set_limit(self, limit: Limit, now: float) -> None:
        """Change the limit. The balance or debt stays."""
        self.empty_at = now - self.balance(now) / limit.rate
        self.limit, self._burst_seconds = limit, limit.burst_seconds
        self.set_share(self._share)

    def set_share(self, share: float) -> None:
        """Set the fraction of balance and rate that this node may spend."""
        self._share, self._seconds_per_unit = share, 1 / (self.limit.rate * share)

    def report(self, now: float) -> admission_pb2.BucketUsage:
        """Return the usage since the last report, and reset it."""
        consumed, refused, self._consumed, self._refused = self._consumed, self._refused, 0.0, 0.0
        self._notify_at, self.is_urgent = 0.0, False
        # `spend` has also deducted a guess for the other nodes. Add it back, since they report what they really spent.
        assumed_elsewhere = consumed / self._share - consumed
        return admission_pb2.BucketUsage(
            name=self.name,
            rate=self.limit.rate,
            burst_seconds=self._burst_seconds,
            consumed=consumed,
            refused=refused,
            balance=self.balance(now) + assumed_elsewhere,
        )

    def follow(self, budget: admission_pb2.Budget, reported_at: float) -> None:
        """Adopt the answer to the last report. It holds until the next answer, however long that takes."""
        self.has_budget = True
        self.set_share(budget.share)
        # Take the balance as of the report, less what was spent here since.
        self.empty_at = reported_at - budget.balance / self.limit.rate + self._consumed * self._seconds_per_unit
