"""A long read rests where others are served, and only there."""

from __future__ import annotations

import pytest

from trizone.storagenode.serving.read_pacing import REST_SECONDS_MIN, SLICE_SECONDS, ReadPace

SLICES = 200


def seconds(work: float, *, is_busy: bool) -> float:
    """How long a read of `SLICES` slices takes that do `work` seconds each."""
    now = 5.0
    pace = ReadPace(now)
    for _ in range(SLICES):
        now += work
        now += pace.rest(now, is_busy=is_busy)
    return now - 5.0


@pytest.mark.parametrize("work", [SLICE_SECONDS / 8, SLICE_SECONDS / 3])
def test_a_read_beside_others_keeps_to_its_pace(work: float) -> None:
    assert seconds(work, is_busy=True) == pytest.approx(SLICES * SLICE_SECONDS, abs=REST_SECONDS_MIN)


@pytest.mark.parametrize(("work", "is_busy"), [(SLICE_SECONDS / 8, False), (2 * SLICE_SECONDS, True)])
def test_a_read_alone_or_slower_than_that_never_rests(work: float, is_busy: bool) -> None:
    assert seconds(work, is_busy=is_busy) == pytest.approx(SLICES * work)


def test_time_that_others_took_is_not_caught_up() -> None:
    pace = ReadPace(0.0)
    assert pace.rest(1.0, is_busy=True) == 0.0, "others ran for long"
    assert sum(pace.rest(1.0, is_busy=True) for _ in range(4)) > 0.0
