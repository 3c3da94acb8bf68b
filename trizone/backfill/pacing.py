"""The rate of units, and the size of pages. Pure."""

from __future__ import annotations

from typing import Final

from trizone.dynamo.capacity import READ_UNIT_SIZE

BURST_S: Final = 0.1
"""Enough to make up for late wake-ups."""
CUT_INTERVAL_S: Final = 1.0
"""Requests that were under way together are throttled together, and count as one signal."""
RECOVERY: Final = 1.05
"""The growth of the rate in a second. It takes 14 s to undo a cut."""
PAGE_S: Final = 2.0
"""Items that wait longer for their write meet more conflicts."""


class UnitBucket:
    """A token bucket that admits a request while it has no debt. Throttling halves its rate."""

    def __init__(self, limit: float, now: float) -> None:
        self.limit = self.rate = limit
        self._balance, self._filled, self._cut = 0.0, now, now - CUT_INTERVAL_S

    def take(self, units: float, now: float) -> float:
        """0 if the units were taken, or else the seconds to wait before asking again."""
        self._fill(now)
        if self._balance < -1e-9:
            return -self._balance / self.rate
        self._balance -= units
        return 0.0

    def settle(self, units: float) -> None:
        """Charge what a request cost beyond its prediction. Negative units are given back."""
        self._balance -= units

    def throttled(self, now: float) -> None:
        """The endpoint refused a request."""
        self._fill(now)
        if now - self._cut >= CUT_INTERVAL_S:
            self.rate, self._cut = max(1.0, self.rate / 2), now

    def _fill(self, now: float) -> None:
        seconds, self._filled = now - self._filled, now
        self._balance = min(self._balance + seconds * self.rate, BURST_S * self.rate)
        self.rate = min(self.limit, self.rate * RECOVERY ** min(seconds, CUT_INTERVAL_S))


def page_limit(items: int, size: int, seconds: float, units: float) -> int:
    """The next page's items, after `items` of `size` bytes took `seconds` to handle. It should cost about `units`."""
    affordable = items * max(1.0, units) * READ_UNIT_SIZE / max(size, 1)
    timely = max(10.0, items * PAGE_S / max(seconds, 0.001))
    return max(1, int(min(affordable, timely, 4 * items)))
