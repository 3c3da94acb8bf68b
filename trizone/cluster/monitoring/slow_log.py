"""Logs slow requests, a few a second at most. Under overload every request is slow, and the log must not add to it."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

LINES_PER_SECOND: Final = 5


class SlowLog:
    """A line that follows omitted ones tells their number."""

    def __init__(self, log: logging.Logger) -> None:
        self._log = log
        self._second = self._lines = self._omitted = 0

    def add(self, now: float, describe: Callable[[], dict[str, object]]) -> None:
        """Log one request at the boottime `now`, or count it as omitted."""
        if int(now) != self._second:
            self._second, self._lines = int(now), 0
        if self._lines >= LINES_PER_SECOND:
            self._omitted += 1
            return
        omitted, self._omitted, self._lines = self._omitted, 0, self._lines + 1
        self._log.warning("a request was slow", extra=describe() | ({"omitted": omitted} if omitted else {}))
