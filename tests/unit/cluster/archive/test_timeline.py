"""Which times a series of jumps leaves in doubt, and that the record of them stays small."""

import pytest

from trizone.cluster.archive.periods import Period
from trizone.cluster.archive.timeline import JUMPS_MAX, UNDATED_MAX, DoubtfulTimeError, Jump, Timeline

MINUTE = 60_000
DAY = 1_440 * MINUTE
START = 20_000 * DAY


def verdicts(errors, unwatched=0):
    """Each day the clock has the next error, in minutes. Return whether each noon is exact (=), refused (?) or wrong.

    With `unwatched` minutes, the clock changes during a restart of that length.
    """
    timeline, noons = Timeline(), []
    for day, error in enumerate(errors):
        midnight = START + day * DAY
        if day and (size := (error - errors[day - 1] + unwatched) * MINUTE):
            first = midnight + errors[day - 1] * MINUTE + timeline.offset
            timeline = timeline.with_jump(Jump(first, first + max(1, size), size, is_measured=not unwatched))
        noons.append((midnight + DAY // 2, midnight + DAY // 2 + error * MINUTE + timeline.offset))
    assert len(timeline.jumps) <= JUMPS_MAX
    return "".join(verdict(timeline, *noon) for noon in noons)


def verdict(timeline, true_time, archive_time):
    try:
        return "=" if timeline.archive_time(true_time) == archive_time else "x"
    except DoubtfulTimeError:
        return "?"


@pytest.mark.parametrize(
    ("errors", "unwatched", "expected"),
    [
        ([0, 60, 60, 0, 0], 0, "=??=="),
        ([0, 60, 60, 0, 0], 5, "=??=="),
        ([0, -60, -60, 0, 0], 0, "=??=="),
        ([0, -60, -60, 0, 0], 5, "=??=="),
        ([0, 60, 0, 60, 0], 0, "=?=?="),
        ([0, 120, 60, 0], 0, "=??="),
        ([0, 60, 120, 0], 0, "???="),
        ([0, -120, -60, 0], 0, "???="),
        ([0, 60, -60, 0], 0, "???="),
        ([60, 60, 0], 0, "??="),
        ([0] * 50, 5, "=" * 50),
        ([0, 60] * 20 + [0], 0, "?" * 8 + "=?" * 16 + "="),
    ],
)
def test_after_the_correction_no_time_is_wrong(errors, unwatched, expected):
    assert verdicts(errors, unwatched) == expected


def test_many_small_steps_cost_neither_the_window_nor_a_long_doubt():
    timeline = Timeline().with_undated(Period(START - DAY, START - MINUTE))
    for time in range(START, START + 200 * MINUTE, MINUTE):
        timeline = timeline.with_undated(Period(time, time + 5_000))
    assert len(timeline.undated) == UNDATED_MAX
    assert [verdict(timeline, time, time) for time in (START - DAY, START - DAY + 1, START + 6_000)] == ["=", "?", "="]
