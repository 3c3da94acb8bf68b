"""A log position is settled once the horizon has passed the partition's clock there."""

from trizone.replicator.settled_positions import LogPoint, SettledPositions


def settled(*rounds):
    """Each round is (position, clock, horizon) of one partition."""
    positions = SettledPositions()
    return [positions.advance({1: LogPoint(position, clock)}, horizon).get(1) for position, clock, horizon in rounds]


def test_a_busy_partition_settles_although_the_horizon_always_lags():
    assert settled(*((10 * step, 100 * step, 100 * step - 150) for step in range(1, 7))) == [None, None, 10, 10, 30, 30]


def test_an_idle_partition_settles_at_once():
    assert settled((7, 100, 100)) == [7]


def test_nothing_more_settles_while_a_region_is_absent():
    assert settled((5, 100, 100), (6, 200, 0), (9, 900, 0), (9, 900, 250)) == [5, 5, 5, 6]


def test_a_clock_that_was_set_back_blocks_nothing():
    assert settled((5, 10**9, 50), (8, 100, 50), (9, 300, 100)) == [None, None, 5]
