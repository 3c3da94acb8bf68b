"""Logs slow or failed requests, a few a second at most.

Under overload every request may be slow, and logging them all would add to the load.
"""

import logging
from collections.abc import Callable
from functools import partial
from typing import Final

LINES_PER_SECOND: Final = 5


class LineLimit:
    """Admits `burst` lines at once, and `LINES_PER_SECOND` in the long run. `omitted` counts all others."""

    def __init__(self, burst: int = LINES_PER_SECOND) -> None:
        self.omitted = 0
        self._burst = self._room = burst
        self._second = self._reported = 0

    def admits(self, now: float) -> bool:
        """Return whether a line may be written at the boottime `now`, and count it either way."""
        if int(now) > self._second:
            self._room = min(self._burst, self._room + (int(now) - self._second) * LINES_PER_SECOND)
            self._second = int(now)
        if not self._room:
            self.omitted += 1
            return False
        self._room -= 1
        return True

    def take_unreported(self) -> int:
        """Return the number of lines omitted since the last call."""
        unreported, self._reported = self.omitted - self._reported, self.omitted
        return unreported


class SlowLog:
    """A rate-limited log of one message. A line that follows omitted ones tells their number.

    The message is `warning`, or if `failure` is given, that text as an error with the current exception.
    """

    def __init__(self, log: logging.Logger, failure: str = "", *, warning: str = "a request was slow") -> None:
        self.limit = LineLimit()
        self._write = partial(log.exception, failure) if failure else partial(log.warning, warning)

    def add(self, now: float, describe: Callable[[], dict[str, object]]) -> None:
        """Log one request at the boottime `now`, or count it as omitted."""
        if self.limit.admits(now):
            omitted = self.limit.take_unreported()
            self._write(extra=describe() | ({"omitted": omitted} if omitted else {}))
