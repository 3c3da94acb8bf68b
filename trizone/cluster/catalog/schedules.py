"""When a scheduled action of auto scaling runs. Times are seconds since the epoch, and 0 is never.

A schedule is `at(...)`, `rate(...)` or `cron(...)`. An action may have a `start` and an `end`, and `due` is its next
run. Weekdays count from 1 for Sunday. In cron's days, L means the last, W the nearest workday, and FRI#2 the month's
second Friday.

Sources: "Scheduled scaling" in Application Auto Scaling's user guide, and EventBridge's dialect of cron.
"""

import re
from calendar import monthrange
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta, tzinfo
from functools import cache, lru_cache, partial
from itertools import product
from typing import Final, NamedTuple

from trizone.dynamo.digits import saturated
from trizone.dynamo.errors import validation
from trizone.dynamo.table import ScheduledAction

YEAR_MAX: Final = 2199
END_OF_SCHEDULES: Final = datetime(YEAR_MAX + 1, 1, 1, tzinfo=UTC).timestamp()
_UNITS_S: Final = {"minute": 60, "hour": 3600, "day": 86_400}
_MONTHS: Final = ("JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC")
_WEEKDAYS: Final = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")
_SUNDAY, _SATURDAY = 1, 7
_REPEATED_MAX: Final = timedelta(hours=2)
"""While daylight saving repeats local times, later ones have passed already. A backward search starts so much later."""

type _Days = Callable[[list[int]], list[int]]
"""From the weekday of each day of a month to the days that match."""


class _Cron(NamedTuple):
    """The sorted values that each field matches. `after` finds the next run, and `until` the latest one."""

    minutes: list[int]
    hours: list[int]
    days: _Days
    months: list[int]
    years: list[int]

    def after(self, time: float, zone: tzinfo) -> float:
        return next((each for each in self._matches(time, zone, 1) if each > time), 0)

    def until(self, time: float, zone: tzinfo) -> float:
        return next((each for each in self._matches(time, zone, -1) if each <= time), 0)

    def _matches(self, time: float, zone: tzinfo, way: int) -> Iterator[float]:
        """Yield the matching times, forward (`way` is 1) or backward (-1) from the local hour of `time`."""
        local = datetime.fromtimestamp(time, zone)
        # (year, month, day, hour). `fold` is set during the second pass through a repeated local time.
        start = (local + _REPEATED_MAX if local.fold and way < 0 else local).timetuple()[:4]
        for date in self._dates(start[:3], way):
            for hour in (each for each in self.hours[::way] if date != start[:3] or way * (each - start[3]) >= 0):
                at = partial(_instant, zone, *date, hour)
                if at(self.minutes[0]) or at(self.minutes[-1]):  # otherwise daylight saving skips this hour
                    yield from filter(None, map(at, self.minutes[::way]))

    def _dates(self, start: tuple[int, ...], way: int) -> Iterator[tuple[int, int, int]]:
        """Yield each matching (year, month, day) from the date `start` on, in the direction `way`."""
        # `monthrange` gives the weekday of the first day, with 0 for Monday, and the month's length.
        days = cache(lambda first, length: self.days([(first + 1 + day) % 7 + 1 for day in range(length)])[::way])
        years = [each for each in self.years if way * (each - start[0]) >= 0]
        for year, month in product(years[::way], self.months[::way]):
            if (year, month) >= start[:2] if way > 0 else (year, month) <= start[:2]:
                dates = [(year, month, day) for day in days(*monthrange(year, month))]
                yield from (date for date in dates if (date >= start if way > 0 else date <= start))


def _instant(zone: tzinfo, year: int, month: int, day: int, hour: int, minute: int) -> float:
    """Return the timestamp of a local time, or 0 if daylight saving skips it."""
    found = datetime(year, month, day, hour, minute, tzinfo=zone).timestamp()
    local = datetime.fromtimestamp(found, zone)
    return found if (local.day, local.hour, local.minute) == (day, hour, minute) else 0


def first_run(action: ScheduledAction, now: float) -> float:
    """Return the first run of an action that is put now. Raises ApiError if its schedule or time zone is invalid."""
    schedule, zone = _parse(action.schedule), _zone(action.timezone)
    if isinstance(schedule, datetime):
        time = schedule.replace(tzinfo=zone).timestamp()
        return time if time > now - 1 else 0  # it names a whole second
    if action.start is not None and action.start >= now:
        return action.start
    if isinstance(schedule, _Cron):
        return _until_end(action, schedule.after(now, zone))
    return _until_end(action, now if action.start is None else now + (action.start - now) % schedule)


def last_and_next_run(action: ScheduledAction, now: float) -> tuple[float, float]:
    """Return a due action's latest run up to now, and its next. Raises ApiError if this machine lacks its time zone."""
    schedule, now = _parse(action.schedule), max(action.due, min(now, action.end or now))
    if isinstance(schedule, datetime):
        return action.due, 0
    if not isinstance(schedule, _Cron):
        last = action.due + (now - action.due) // schedule * schedule
        return last, _until_end(action, last + schedule)
    zone = _zone(action.timezone)
    if not 0 < (following := schedule.after(action.due, zone)) <= now:
        return action.due, _until_end(action, following)
    return schedule.until(now, zone), _until_end(action, schedule.after(now, zone))


def _until_end(action: ScheduledAction, time: float) -> float:
    return time if action.end is None or time <= action.end else 0


def _zone(name: str) -> tzinfo:
    if not name or name.removeprefix("Etc/") == "UTC":
        return UTC
    from zoneinfo import ZoneInfo

    try:
        return ZoneInfo(name)
    except KeyError, ValueError, OSError:
        raise validation(f"The time zone {name} is not known: give an IANA name, or install tzdata") from None


@lru_cache(maxsize=256)
def _parse(text: str) -> datetime | int | _Cron:
    """Parse a schedule into a local time, an interval in seconds, or cron's fields."""
    try:
        if match := re.fullmatch(r"at\(((?:19[7-9]|2[01]\d)\d-\d\d-\d\dT\d\d:\d\d:\d\d)\)", text, re.ASCII):
            return datetime.fromisoformat(match[1])
        if match := re.fullmatch(r"rate\(([1-9]\d{0,8}) +(minute|hour|day)s?\)", text, re.ASCII):
            return int(match[1]) * _UNITS_S[match[2]]
        if text.isascii() and (match := re.fullmatch(r"cron\(\s*(\S+(?:\s+\S+){5})\s*\)", text)):
            minute, hour, day, month, day_of_week, year = match[1].upper().split()
            days, months = _days(day, day_of_week), _values(month, 1, 12, _MONTHS)
            return _Cron(_values(minute, 0, 59), _values(hour, 0, 23), days, months, _values(year, 1970, YEAR_MAX))
    except ValueError as error:
        raise validation(f"Invalid schedule expression {text}: {error}") from None
    raise validation(
        "Schedule expressions must have the following syntax: rate(<number> <minutes|hours|days>), "
        "cron(<minute> <hour> <day of month> <month> <day of week> <year>) or at(yyyy-mm-ddThh:mm:ss)"
    )


def _days(day: str, day_of_week: str) -> _Days:
    if day_of_week in ("?", "*") and day != "?":
        return _days_of_month(day)
    if day not in ("?", "*") or day_of_week == "?":
        raise ValueError("give either the day of the month or the day of the week, and ? for the other")
    if match := re.fullmatch(r"(\w+)(?:L|#([1-5]))", day_of_week):
        wanted = [_number(match[1], 1, 7, _WEEKDAYS)]
        chosen = slice(int(match[2]) - 1, int(match[2])) if match[2] else slice(-1, None)
    else:
        wanted, chosen = [_SATURDAY] if day_of_week == "L" else _values(day_of_week, 1, 7, _WEEKDAYS), slice(None)
    return lambda weekdays: [number for number, each in enumerate(weekdays, 1) if each in wanted][chosen]


def _days_of_month(day: str) -> _Days:
    if day == "L":
        return lambda weekdays: [len(weekdays)]
    if day.endswith("W"):
        near = 0 if day == "LW" else _number(day[:-1], 1, 31)
        return lambda weekdays: _nearest_workday(weekdays, near or len(weekdays))
    wanted = _values(day, 1, 31)
    return lambda weekdays: [each for each in wanted if each <= len(weekdays)]


def _nearest_workday(weekdays: list[int], near: int) -> list[int]:
    workdays = [number for number, each in enumerate(weekdays, 1) if each not in (_SATURDAY, _SUNDAY)]
    return [min(workdays, key=lambda each: abs(each - near))] if near <= len(weekdays) else []


def _values(field: str, low: int, high: int, names: tuple[str, ...] = ()) -> list[int]:
    """Expand a field's list of values, ranges and steps. A range may wrap, as in FRI-MON."""
    found: set[int] = set()
    for part in field.split(","):
        span, slash, step = part.partition("/")
        first, dash, last = span.partition("-")
        start = low if span == "*" else _number(first, low, high, names)
        end = _number(last, low, high, names) if dash else high if slash or span == "*" else start
        values = [*range(start, end + 1)] if start <= end else [*range(start, high + 1), *range(low, end + 1)]
        found.update(values[:: _number(step, 1, high + 1) if slash else 1])
    return sorted(found)


def _number(text: str, low: int, high: int, names: tuple[str, ...] = ()) -> int:
    if text in names:
        return names.index(text) + 1
    if not text.isdigit() or not low <= saturated(text) <= high:
        raise ValueError(f"'{text}' is not a number from {low} to {high}")
    return saturated(text)
