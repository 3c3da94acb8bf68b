"""A long read rests where others are served, and only there."""

import pytest

from trizone.storagenode.connections.read_pacing import REST_SECONDS_MIN, SLICE_SECONDS, ReadPace

SLICES = 200


def seconds(work: float, *, is_busy: bool, reads: int = 1) -> float:
    """How long a read of `SLICES` slices takes that do `work` seconds each."""
    now = 5.0
    pace = ReadPace(now)
    for _ in range(SLICES):
        while not pace.allows(now, reads, is_busy=is_busy):
            now += work / 10
        now += work
    return now - 5.0


@pytest.mark.parametrize("work", [SLICE_SECONDS / 8, SLICE_SECONDS / 3])
def test_a_read_beside_others_keeps_to_its_pace(work: float) -> None:
    assert seconds(work, is_busy=True) == pytest.approx(SLICES * SLICE_SECONDS, abs=2 * REST_SECONDS_MIN)


@pytest.mark.parametrize(("work", "is_busy"), [(SLICE_SECONDS / 8, False), (2 * SLICE_SECONDS, True)])
def test_a_read_alone_or_slower_than_that_never_rests(work: float, is_busy: bool) -> None:
    assert seconds(work, is_busy=is_busy) == pytest.approx(SLICES * work)


def test_time_that_others_took_is_not_caught_up() -> None:
    pace = ReadPace(0.0)
    assert [pace.allows(1.0, 1, is_busy=True) for _ in range(4)] == [True, True, True, False]


def test_each_read_adds_to_the_pace() -> None:
    slices_of_one = SLICES / 4
    expected = pytest.approx(slices_of_one * SLICE_SECONDS, abs=2 * REST_SECONDS_MIN)
    assert seconds(SLICE_SECONDS / 8, is_busy=True, reads=4) == expected
