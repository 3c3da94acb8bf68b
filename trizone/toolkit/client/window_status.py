"""What `trizone status` says about recovery windows with gaps. The API shows only their newest period. No I/O."""

from collections.abc import Iterator, Sequence
from itertools import batched
from typing import Final

import msgspec

from trizone.cluster.archive.periods import exact_time
from trizone.cluster.wire import admin_pb2

WINDOWS_NAMED: Final = 5


class RestorablePeriod(msgspec.Struct, frozen=True):
    """The first and last time of an unbroken period, in Unix seconds."""

    first: float
    last: float


class BrokenWindow(msgspec.Struct, frozen=True):
    """A table's restorable periods, oldest first. Unless it `is_interrupted`, the last one still grows."""

    table: str
    periods: tuple[RestorablePeriod, ...]
    is_interrupted: bool


def broken_windows(archive: admin_pb2.ArchiveStatus) -> tuple[BrokenWindow, ...]:
    """Return the windows that auto-admin's leader reports, in the order of their tables' names."""
    windows = []
    for each in sorted(archive.broken_windows, key=lambda each: each.table):
        bounds = batched(each.bounds_ms, 2, strict=True)
        periods = tuple(RestorablePeriod(first / 1000, last / 1000) for first, last in bounds)
        windows.append(BrokenWindow(each.table, periods, each.is_interrupted))
    return tuple(windows)


def describe_windows(windows: Sequence[BrokenWindow]) -> Iterator[str]:
    """Yield a line for each period of the first windows, and one that counts the other windows."""
    for window in windows[:WINDOWS_NAMED]:
        for period in window.periods:
            is_growing = period is window.periods[-1] and not window.is_interrupted
            end = "on" if is_growing else f"to {_shown(period.last)}, and then has a gap"
            yield f"{window.table} is restorable from {_shown(period.first)} {end}"
    if (more := len(windows) - WINDOWS_NAMED) > 0:
        yield f"recovery windows of other tables with gaps: {more:,}; --json and trizone archive verify list them"


def _shown(seconds: float) -> str:
    return exact_time(round(seconds * 1000))
