"""Checks the times of restores and exports against a table's recovery window, in DynamoDB's order.

The *window* is the period for which the archive, the object store for backups, can reproduce the table. The archive has
its own time scale, which can differ from the calendar after a clock was wrong. `window.periods` are in the calendar,
`window.source.period` in archive time, and `window.timeline` translates. It raises `DoubtfulTimeError` for a time that
it cannot translate safely, or that lies in a gap. Floats are seconds, and the window's times are milliseconds.
"""

import math
from typing import Any, Final

from trizone.cluster.archive.manifest import DAY_MS
from trizone.cluster.archive.periods import Period
from trizone.cluster.archive.records import ArchivedPeriod, RecoveryWindow
from trizone.cluster.archive.timeline import DoubtfulTimeError
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table
from trizone.formats.manifests import iso_time
from trizone.router.core.context import RequestContext
from trizone.router.tables.continuous_backups import earliest_shown, recovery_window

LAST_TIME: Final = 99_999_999_999.999
"""DynamoDB takes no later time."""
ROUNDING_S: Final = 0.005
"""The archive rounds times up, so its latest may be just ahead of the clock."""


def restore_source(table: Table, time: float | None, window: RecoveryWindow | None) -> ArchivedPeriod:
    """Return the archived state to restore: that at `time`, or the latest if it is None. Raises ApiError."""
    _check_enabled(table)
    if window is None:
        raise ApiError(
            "PointInTimeRecoveryUnavailableException",
            f"Point in time recovery is not available yet for table '{table.name}': the archive does not hold it",
        )
    latest = window.periods[-1].last
    at = latest if time is None else _milliseconds(time)
    try:
        source = _within(window, None, at)
    except DoubtfulTimeError as doubt:
        raise ApiError(
            "InvalidRestoreTimeException",
            f"Table '{table.name}' cannot be restored to '{iso_time(at / 1000)}', because {doubt}: choose another time",
        ) from None
    if source is None:
        earlier = ", or within an earlier period that trizone status shows" if len(window.periods) > 1 else ""
        raise ApiError(
            "InvalidRestoreTimeException",
            f"RestoreDateTime '{iso_time(at / 1000)}' must be within EarliestRestorableDateTime "
            f"'{iso_time(earliest_shown(window))}' and LatestRestorableDateTime "
            f"'{iso_time(latest / 1000)}' for table '{table.name}'{earlier}",
        )
    return source


async def export_source(body: dict[str, Any], table: Table, context: RequestContext) -> ArchivedPeriod | None:
    """What an export reads from the archive; None if it reads the live table. Raises ApiError."""
    wanted, time, now = body.get("IncrementalExportSpecification"), body.get("ExportTime"), context.clock.wall()
    if time is not None and not _created(table, now) <= time <= now + ROUNDING_S:
        raise _bad_export_time("Export Time is invalid")
    if wanted is not None:
        _check_period(wanted["ExportFromTime"], wanted.get("ExportToTime", now), table, context)
        time = wanted.get("ExportToTime")
    of_the_past = wanted is not None or time is not None
    if of_the_past or context.settings.export_needs_recovery:
        _check_enabled(table)
    source, window = None, await recovery_window(table, context)
    if window is not None and (of_the_past or not window.is_interrupted):
        first = None if wanted is None else _milliseconds(wanted["ExportFromTime"])
        try:
            source = _within(window, first, None if time is None else _milliseconds(time))
        except DoubtfulTimeError as doubt:
            raise _bad_export_time(f"That time cannot be exported, because {doubt}: choose another time") from None
    if source is None and of_the_past:
        raise _bad_export_time("Point in Time Recovery is not available for specified export time")
    return source


def _check_period(first: float, last: float, table: Table, context: RequestContext) -> None:
    """Check the start and end of an incremental export. Raises ApiError."""
    now = context.clock.wall()
    shortest = context.settings.incremental_export_seconds_min
    if first < _created(table, now):
        raise _bad_export_time(
            "Incremental export period from time cannot be less than the table creation time : "
            + iso_time(table.created)
        )
    if last > now + ROUNDING_S:
        raise _bad_export_time(
            f"Incremental export period to time cannot be greater than the current time : {iso_time(now)}"
        )
    difference = "Difference between export period from time and export period to time is"
    if last - first < shortest:
        raise _bad_export_time(f"{difference} less than {shortest / 60:g} minutes")
    if last - first > DAY_MS / 1000:
        raise _bad_export_time(f"{difference} more than 24 hours")


def _within(window: RecoveryWindow, first: int | None, last: int | None) -> ArchivedPeriod | None:
    """Return the source of a period, or of a moment if `first` is None. Raises DoubtfulTimeError."""
    end = _archive_time(window, last)
    start = end if first is None else _archive_time(window, first)
    if start is None or end is None or start > end:
        return None
    window.timeline.check_continuous(Period(start, end))
    return window.part(start, end)


def _archive_time(window: RecoveryWindow, time: int | None) -> int | None:
    """Translate a time of the window; None is its latest. Raises DoubtfulTimeError.

    A time in the second in which the window begins stands for its beginning.
    """
    period, shown = window.source.period, window.periods
    if time is None or time == shown[-1].last:
        return period.last
    first = shown[0].first
    found = window.timeline.archive_time(first if first - first % 1000 <= time < first else time)
    return found if period.first <= found <= period.last else None


def _created(table: Table, now: float) -> int:
    """Return the second of the table's creation. One in the future is from a wrong clock, and rules out nothing."""
    return int(table.created) if int(table.created) <= now else 0


def _milliseconds(time: float) -> int:
    """Convert seconds to whole milliseconds, rounding down after removing the float's representation error."""
    return math.floor(round(min(max(time, 0), LAST_TIME) * 1000, 2))


def _check_enabled(table: Table) -> None:
    if not table.recovery_days:
        raise ApiError(
            "PointInTimeRecoveryUnavailableException", f"Point in time recovery is not enabled for table '{table.name}'"
        )


def _bad_export_time(text: str) -> ApiError:
    return ApiError("InvalidExportTimeException", text)
