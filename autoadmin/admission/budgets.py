"""The balance of each token bucket that several nodes share, and each node's share of it. Pure.

The buckets hold capacity units, and enforce throughput limits across storage nodes. Nodes spend first and report
afterwards. What they overspend becomes debt, so the long-term rate is exact.

A report (`BucketUsage`) has the units consumed and refused since the last one, which together are the node's *demand*,
and the node's own estimate of the `balance`. service.py passes it to `Budgets.grant`. The reply has the balance, and
the *share*: the fraction of the balance and of the refill rate that this node may spend.
"""

import math
from typing import Final

from trizone.cluster.wire import admission_pb2

LEASE_SECONDS: Final = 2.0
"""A node that reports no demand for this long loses its share to the others."""
EQUAL_PART: Final = 0.2
"""This part of a bucket is divided equally, so that a node's demand can grow. The rest follows the demand."""


class _Account:
    """The state of one bucket."""

    def __init__(self, usage: admission_pb2.BucketUsage, now: float) -> None:
        self._balance = usage.balance + usage.consumed  # `settle` is about to subtract this same report's consumption
        self._rate, self._capacity = usage.rate, usage.rate * usage.burst_seconds
        self._updated_at = now
        self._demands: dict[int, tuple[float, float]] = {}  # by node: decayed units, and the time of its last report

    def settle(self, usage: admission_pb2.BucketUsage, now: float) -> float:
        """Book a report and return the balance."""
        elapsed = now - self._updated_at
        refill = elapsed * max(self._rate, usage.rate)  # the rate may have changed at any time: assume the higher
        self._rate, self._capacity, self._updated_at = usage.rate, usage.rate * usage.burst_seconds, now
        self._balance = min(self._capacity, self._balance + refill - usage.consumed)
        # After a long gap, that may be too high: the bucket may have been full before the consumption began, or reports
        # were lost. So it must not exceed the node's estimate.
        if elapsed > LEASE_SECONDS:
            self._balance = min(self._balance, usage.balance)
        return self._balance

    def share(self, node: int, demand: float, now: float) -> float:
        """Record a node's demand and return its share. Its earlier demand decays by a factor of e each second."""
        before, at = self._demands.get(node, (0.0, now))
        self._demands = {each: known for each, known in self._demands.items() if now - known[1] <= LEASE_SECONDS}
        self._demands[node] = (before * math.exp(at - now) + demand, now)
        total = sum(units for units, _ in self._demands.values())
        return EQUAL_PART / len(self._demands) + (1 - EQUAL_PART) * (self._demands[node][0] / total if total else 1)

    def is_idle(self, now: float) -> bool:
        """Whether the bucket is unused and full again."""
        elapsed = now - self._updated_at
        return elapsed > LEASE_SECONDS and self._balance + elapsed * self._rate >= self._capacity


class Budgets:
    """Shared buckets by name. An unknown one starts from the estimate of the first node that reports it."""

    def __init__(self) -> None:
        self._accounts: dict[str, _Account] = {}

    def grant(self, node: int, usage: admission_pb2.BucketUsage, now: float) -> admission_pb2.Budget:
        """Book a node's usage and return its next budget."""
        account = self._accounts.get(usage.name)
        if account is None:
            account = self._accounts[usage.name] = _Account(usage, now)
        share = account.share(node, usage.consumed + usage.refused, now)
        return admission_pb2.Budget(balance=account.settle(usage, now), share=share)

    def expire(self, now: float) -> None:
        """Forget full buckets."""
        self._accounts = {name: account for name, account in self._accounts.items() if not account.is_idle(now)}
