"""The rules for snapshots bound both the log and the bytes that snapshots write, for any partitions."""

from math import inf
from random import Random

import pytest

from trizone.storagenode.snapshots.trimming import KEEP_FOR_LIVE, Pin, adapted_bound, worth_releasing


@pytest.mark.parametrize("partitions", [1, 7, 100])
@pytest.mark.parametrize("seed", range(3))
def test_snapshots_cost_no_more_than_the_log_and_the_log_stays_within_the_data(partitions, seed):
    random = Random(seed)
    costs = [random.choice((0.01, 0.5, 8)) * random.random() for _ in range(partitions)]
    rates = [random.random() ** 6 for _ in costs]
    pinned, written, offsets = {}, 0.0, {segment: segment for segment in range(600)}
    for current in range(1, 600):
        for each in random.choices(range(partitions), rates, k=10):
            pinned.setdefault(each, current)
        ordered = sorted((Pin(segment, costs[each]), each) for each, segment in pinned.items())
        for pin, each in ordered[: worth_releasing([pin for pin, _ in ordered], current, offsets, 1)]:
            written += pin.cost
            del pinned[each]
        assert written <= current
        assert current - min(pinned.values(), default=current) <= sum(costs) + 1


@pytest.mark.parametrize(
    ("pins", "end", "count"),
    [
        ([], 9, 0),
        ([(1, 5)], 1, 0),
        ([(1, 5)], 3, 1),
        ([(1, 5)], 2, 0),  # less than the least amount
        ([(1, 5), (1, 16)], 3, 0),
        ([(1, 50), (2, 1)], 9, 2),
        ([(1, 5), (4, 500)], 9, 1),
        ([(1, 5), (1, inf), (2, 1)], 9, 0),
        ([(1, 5), (4, inf), (5, 1)], 9, 1),
    ],
)
def test_a_snapshot_must_free_more_than_it_costs(pins, end, count):
    offsets = {segment: 10 * segment for segment in range(10)}
    assert worth_releasing([Pin(*pin) for pin in pins], end, offsets, 15) == count


def test_segments_count_with_their_own_sizes():
    offsets = {1: 0, 2: 4, 3: 8, 4: 72}
    assert [worth_releasing([Pin(1, 5)], end, offsets, 15) for end in (3, 4)] == [0, 1]


def test_the_bound_follows_the_data_within_the_disk_and_falls_no_faster_than_the_log():
    assert adapted_bound(8, 8, log_bytes=1, stored_bytes=1, free_bytes=1000) == 8
    assert adapted_bound(8, 8, log_bytes=4, stored_bytes=100, free_bytes=1000) == 300
    assert adapted_bound(8, 300, log_bytes=20, stored_bytes=100, free_bytes=30) == 50
    assert KEEP_FOR_LIVE * adapted_bound(8, 300, log_bytes=100, stored_bytes=0, free_bytes=1000) > 100
    assert adapted_bound(8, 150, log_bytes=200, stored_bytes=0, free_bytes=1000) == 150
    assert adapted_bound(8, 300, log_bytes=100, stored_bytes=100, free_bytes=10) == 110
    assert adapted_bound(8, 300, log_bytes=100, stored_bytes=100, free_bytes=-200) == 8
