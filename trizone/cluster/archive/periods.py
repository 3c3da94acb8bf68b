"""Times and periods of the archive, in milliseconds since the epoch."""

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Final, NamedTuple

FOREVER: Final = 1 << 62


class Period(NamedTuple):
    """The times from `first` to `last`, both inclusive."""

    first: int
    last: int

    def overlaps(self, first: int, last: int) -> bool:
        """Whether it shares a time with this period."""
        return max(self.first, first) <= min(self.last, last)


def clipped(periods: Iterable[Period], horizon: int) -> tuple[Period, ...]:
    """Return the periods without the times before `horizon`."""
    return tuple(Period(max(each.first, horizon), each.last) for each in periods if each.last >= horizon)


def exact_time(milliseconds: int) -> str:
    """Format a time of the calendar to the millisecond, as --time takes it."""
    return f"{datetime.fromtimestamp(milliseconds // 1000, UTC):%Y-%m-%d %H:%M:%S}.{milliseconds % 1000:03d} UTC"
