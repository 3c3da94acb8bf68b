"""Decides on a region's time from readings of its storage nodes' calendars. Pure.

A *calendar* is a machine's wall clock. In each round, keeper.py passes its readings to `zone_times` and the result to
`decide`. The time is AGREED if two zones confirm it, HELD if it carries an earlier agreement on, and otherwise GUESSED.

Every time here is an *origin*: what a calendar showed when this process's boot clock was 0. Origins stand still while
time passes, so readings of different moments can be compared.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final, NamedTuple

from trizone.cluster.runtime.clock import Trust

TOLERANCE_S: Final = 2.0
"""Two calendars that differ by more contradict each other."""
MEDIAN_TOLERANCE_S: Final = 60.0
"""The median of three zones counts if another one is this close. So machines that merely drift still agree."""


class ClockReading(NamedTuple):
    """The range in which a calendar's origin lies. It is as wide as the call that has read the calendar was long."""

    zone: str
    earliest: float
    latest: float


class TimeEstimate(NamedTuple):
    """The origin of the region's time, and how far it can be relied on."""

    origin: float
    trust: Trust


def zone_times(readings: Sequence[ClockReading], present: float, own: float) -> list[float]:
    """Return the median origin of each zone, in rising order.

    A reading confirms the `present` estimate if it can, or else the process's `own` calendar. So slow calls do not make
    the time waver, and processes on one machine keep exactly that machine's time.
    """
    by_zone: dict[str, list[float]] = defaultdict(list)
    for zone, earliest, latest in readings:
        fitting = [each for each in (present, own) if earliest <= each <= latest]
        by_zone[zone].append(fitting[0] if fitting else _clamp(present, earliest, latest))
    return sorted(_nearest(_middles(sorted(times)), present) for times in by_zone.values())


def decide(times: Sequence[float], held: float | None) -> TimeEstimate | None:
    """Return the region's time, given the sorted `times` of the zones that were heard. None means that it is unknown.

    `held` is an earlier agreement that this process or another one has carried on.
    """
    if len(times) < 2:
        return None if held is None else TimeEstimate(held, Trust.HELD)
    lower, upper = _middles(times)
    if _zones_agree(times):
        return TimeEstimate(lower if held is None else _clamp(held, lower, upper), Trust.AGREED)
    if held is None:
        # Guess low: later writes overtake a timestamp from the past, but one from the future stays ahead of them.
        return TimeEstimate(lower, Trust.GUESSED)
    nearest = _nearest(times, held)  # all processes follow that calendar, or their boot clocks would drift apart
    return TimeEstimate(nearest if abs(nearest - held) <= TOLERANCE_S else held, Trust.HELD)


def _zones_agree(times: Sequence[float]) -> bool:
    """Return whether another zone is close enough to the median. Two zones alone must be much closer."""
    middle = len(times) // 2
    gap_below = times[middle] - times[middle - 1]
    if len(times) == 2:
        return gap_below <= TOLERANCE_S
    if len(times) % 2 == 0:
        return gap_below <= MEDIAN_TOLERANCE_S
    return min(gap_below, times[middle + 1] - times[middle]) <= MEDIAN_TOLERANCE_S


def _middles(times: Sequence[float]) -> tuple[float, float]:
    """Return the low and the high median of sorted times."""
    return times[(len(times) - 1) // 2], times[len(times) // 2]


def _nearest(times: Sequence[float], wanted: float) -> float:
    return min(times, key=lambda each: abs(each - wanted))


def _clamp(value: float, lowest: float, highest: float) -> float:
    return max(lowest, min(value, highest))
