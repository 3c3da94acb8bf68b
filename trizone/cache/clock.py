"""The cache's clock, which a test can move forward."""

import asyncio
from collections.abc import Callable

from trizone.cluster.runtime.waiting import wait_at_most


class CacheClock:
    """The time of `now`, plus all advances."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now, self._ahead_s = now, 0.0
        self._advanced = asyncio.Event()

    def time(self) -> float:
        """Seconds since some moment."""
        return self._now() + self._ahead_s

    def advance(self, seconds: float) -> None:
        """Move forward, and wake those whose time has come."""
        self._ahead_s += seconds
        self._advanced.set()
        self._advanced = asyncio.Event()

    async def until(self, due: float) -> None:
        """Wait for a time of this clock."""
        while (left_s := due - self.time()) > 0:
            await wait_at_most(self._advanced, left_s)
