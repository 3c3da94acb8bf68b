"""The units that each table and global index consumed, by minute. Pure.

service.py adds the capacity units that storage nodes report, and auto scaling reads the averages. A global index has a
table id of its own. Callers that need a finer resolution shorten the "minute" with `minute_seconds`.
"""

from collections.abc import Container
from typing import Final

MINUTES_KEPT: Final = 30
type Rates = tuple[float, float]
"""Read and write units a second."""


class Consumption:
    """Consumption by table id. Minutes count from `since`, when this member of auto-admin began to lead."""

    def __init__(self, since: float, minute_seconds: float = 60.0) -> None:
        self._since = since
        self._minute_seconds = minute_seconds
        self._minutes: dict[int, dict[int, Rates]] = {}  # by table id, then by the minute's number
        self._peaks: dict[int, Rates] = {}

    def add(self, table: int, read: float, write: float, now: float) -> None:
        """Add read and write units to the current minute's average rates, and raise the table's peak to those."""
        minutes, minute = self._minutes.setdefault(table, {}), self._minute(now)
        before, peak = minutes.get(minute, (0.0, 0.0)), self.peak(table)
        rates = minutes[minute] = (before[0] + read / self._minute_seconds, before[1] + write / self._minute_seconds)
        self._peaks[table] = (max(peak[0], rates[0]), max(peak[1], rates[1]))
        if len(minutes) > MINUTES_KEPT + 1:  # the finished minutes and the current one
            del minutes[min(minutes)]

    def minutes(self, table: int, now: float) -> list[Rates]:
        """The average of each finished minute, oldest first. Idle minutes are zero."""
        minutes, current = self._minutes.get(table, {}), self._minute(now)
        return [minutes.get(minute, (0.0, 0.0)) for minute in range(max(0, current - MINUTES_KEPT), current)]

    def peak(self, table: int) -> Rates:
        """The highest average of a minute."""
        return self._peaks.get(table, (0.0, 0.0))

    def tables(self) -> list[int]:
        """The tables that consumed anything."""
        return list(self._minutes)

    def keep_only(self, tables: Container[int]) -> None:
        """Forget deleted tables."""
        for table in [table for table in self._minutes if table not in tables]:
            del self._minutes[table], self._peaks[table]

    def _minute(self, now: float) -> int:
        return int((now - self._since) // self._minute_seconds)
