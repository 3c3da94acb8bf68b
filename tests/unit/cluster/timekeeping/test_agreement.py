"""The time that follows from readings of calendars, and the nodes that are read."""

from collections import Counter

import pytest

from trizone.cluster.catalog.topology import NodePlace
from trizone.cluster.runtime.clock import Trust
from trizone.cluster.timekeeping.agreement import ClockReading, decide, zone_times
from trizone.cluster.timekeeping.sources import TimeSources

NODES = [NodePlace(number, f"node-{number}", "region", "abc"[number % 3], "") for number in range(1, 31)]


@pytest.mark.parametrize(
    ("times", "held", "expected"),
    [
        ([0, 1, 7200], None, (1, Trust.AGREED)),
        ([-7200, 0, 1], -7200, (0, Trust.AGREED)),
        ([0, 20, 40], None, (20, Trust.AGREED)),
        ([0, 3600, 7200], 0, (0, Trust.HELD)),
        ([0, 1], None, (0, Trust.AGREED)),
        ([0, 1], 1, (1, Trust.AGREED)),
        ([7200, 7200], 0, (7200, Trust.AGREED)),
        ([-7200, 1], 0, (1, Trust.HELD)),
        ([-7200, 7200], 0, (0, Trust.HELD)),
        ([0, 7200], None, (0, Trust.GUESSED)),
        ([0, 0, 7200, 7200], 0, (0, Trust.HELD)),
        ([0, 0, 0, 7200], None, (0, Trust.AGREED)),
        ([1], 0, (0, Trust.HELD)),
        ([7200], None, None),
    ],
)
def test_the_zones_decide(times, held, expected):
    assert decide(times, held) == expected


def test_a_zone_has_one_vote_however_many_nodes_it_has():
    origins = {"a": (900, 900, 900), "b": (-900, 0, 1), "c": (-900, 2)}
    readings = [ClockReading(zone, origin, origin) for zone in origins for origin in origins[zone]]
    assert zone_times(readings, present=0, own=900) == [0, 2, 900]


@pytest.mark.parametrize(("present", "own", "expected"), [(1.2, 1.7, 1.2), (0, 1.7, 1.7), (0, 9, 1), (9, 0, 2)])
def test_a_slow_call_moves_the_time_only_as_far_as_it_must(present, own, expected):
    assert zone_times([ClockReading("a", 1, 2)], present, own) == [expected]


def test_a_silent_source_is_replaced_within_its_zone():
    sources = TimeSources(1)
    silent, *others = sources.choose(NODES)
    sources.record(silent, answered=False)
    chosen = sources.choose(NODES)
    assert silent not in chosen
    assert set(others) < set(chosen)
    assert Counter(node.zone for node in chosen) == {"a": 3, "b": 3, "c": 3}


def test_processes_spread_over_all_nodes():
    assert {node for salt in range(30) for node in TimeSources(salt).choose(NODES)} == set(NODES)
