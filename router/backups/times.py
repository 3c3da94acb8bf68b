"""Checks the times of restores and exports against a table's recovery window, in DynamoDB's order."""

from __future__ import annotations

import math
from typing import Any, Final

from msgspec.structs import replace

from trizone.cluster.archive.manifest import DAY_MS, Period
from trizone.cluster.archive.records import ArchivedPeriod
from trizone.dynamo.errors import ApiError
from trizone.dynamo.strict import StrictRule
from trizone.dynamo.table import Table
from trizone.formats.manifests import iso_time
from trizone.router.context import RequestContext
from trizone.router.tables.continuous_backups import earliest_shown, recovery_window

LAST_TIME: Final = 99_999_999_999.999
"""DynamoDB takes no later time."""
ROUNDING_S: Final = 0.005
"""The archive rounds times up, so its latest may be just ahead of the clock."""


def restore_source(table: Table, time: float | None, window: ArchivedPeriod | None) -> ArchivedPeriod:
    """The table at this time, or at the latest one of its window. Raises ApiError."""
    _check_enabled(table)
    if window is None:
        raise ApiError(
            "PointInTimeRecoveryUnavailableException",
            f"Point in time recovery is not available yet for table '{table.name}': the archive does not hold it",
        )
    at = window.period.last if time is None else _milliseconds(time)
    if (source := _within(window, at, at)) is None:
        raise ApiError(
            "InvalidRestoreTimeException",
            f"RestoreDateTime '{iso_time(at / 1000)}' must be within EarliestRestorableDateTime "
            f"'{iso_time(earliest_shown(window))}' and LatestRestorableDateTime "
            f"'{iso_time(window.period.last / 1000)}' for table '{table.name}'",
        )
    return source


async def export_source(body: dict[str, Any], table: Table, context: RequestContext) -> ArchivedPeriod | None:
    """What an export reads from the archive; None if it reads the live table. Raises ApiError."""
    wanted, time, now = body.get("IncrementalExportSpecification"), body.get("ExportTime"), context.clock.wall()
    if time is not None and not int(table.created) <= time <= now + ROUNDING_S:
        raise _bad_export_time("Export Time is invalid")
    if wanted is not None:
        _check_period(wanted["ExportFromTime"], wanted.get("ExportToTime", now), table, context)
        time = wanted.get("ExportToTime")
    of_the_past = wanted is not None or time is not None
    needs_recovery = context.settings.export_needs_recovery
    if of_the_past or needs_recovery or StrictRule.EXPORT_WITHOUT_RECOVERY in context.strict_rules:
        _check_enabled(table)
    source, window = None, await recovery_window(table, context)
    if window is not None:
        last = window.period.last if time is None else _milliseconds(time)
        source = _within(window, last if wanted is None else _milliseconds(wanted["ExportFromTime"]), last)
    if source is None and of_the_past:
        raise _bad_export_time("Point in Time Recovery is not available for specified export time")
    return source


def _check_period(first: float, last: float, table: Table, context: RequestContext) -> None:
    now = context.clock.wall()
    shortest = context.settings.incremental_export_seconds_min
    if first < int(table.created):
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


def _within(window: ArchivedPeriod, first: int, last: int) -> ArchivedPeriod | None:
    """A time in the second in which the window begins stands for its beginning."""
    if not earliest_shown(window) * 1000 <= first <= last <= window.period.last:
        return None
    return replace(window, period=Period(max(first, window.period.first), max(last, window.period.first)))


def _milliseconds(time: float) -> int:
    return math.floor(round(min(max(time, 0), LAST_TIME) * 1000, 2))


def _check_enabled(table: Table) -> None:
    if not table.recovery_days:
        raise ApiError(
            "PointInTimeRecoveryUnavailableException", f"Point in time recovery is not enabled for table '{table.name}'"
        )


def _bad_export_time(text: str) -> ApiError:
    return ApiError("InvalidExportTimeException", text)
