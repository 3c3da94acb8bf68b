"""Limits how much a process sends again, so that retries cannot become the load. Pure: the time is an argument.

Each partition has a token bucket of its own, so one without a leader delays no other's retries.
"""

from typing import Final

TOKENS_PER_SECOND: Final = 2_000
"""Also the size of a bucket. 64 small requests, each retried 30 times a second during a failover, fit in it."""
BYTES_PER_TOKEN: Final = 4 << 10
TOKENS_MAX: Final = 64
"""The most that one retry costs, so that even the largest requests find a new leader soon."""


class RetryBudget:
    """The token buckets of one request executor. `postponed` counts the retries that had to wait for tokens."""

    def __init__(self) -> None:
        self.buckets: dict[int, tuple[float, float]] = {}
        """By partition: the tokens, and when they were counted. A missing bucket is full."""
        self.postponed = 0

    def take(self, partition: int, size: int, now: float) -> bool:
        """Pay for the retry of `size` bytes, or return False if it must wait. A large one may overdraw the bucket."""
        tokens, since = self.buckets.get(partition, (TOKENS_PER_SECOND, now))
        tokens = min(TOKENS_PER_SECOND, tokens + (now - since) * TOKENS_PER_SECOND)
        if tokens < 1:
            self.postponed += 1
            return False
        self.buckets[partition] = tokens - min(TOKENS_MAX, 1 + size // BYTES_PER_TOKEN), now
        return True

    def refill(self, partition: int) -> None:
        """Fill the bucket, because the partition's leader has served a retry and the others will succeed too."""
        self.buckets.pop(partition, None)

    def forget_full(self, now: float) -> None:
        """Free the buckets that were last used two seconds ago or more. Even an overdrawn one is full by then."""
        self.buckets = {partition: each for partition, each in self.buckets.items() if now - each[1] < 2}
