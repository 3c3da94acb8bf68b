"""Auto-admin's view of load: decayed rates, the histogram, hot keys and consumption by minute."""

from random import Random

import pytest

from trizone.autoadmin.admission.consumption import Consumption
from trizone.autoadmin.admission.loads import Loads
from trizone.cluster.wire.admission_pb2 import PartitionUsage, Samples, Traffic

HOT = b"h" * 16


def traffic(keys, **totals):
    return Traffic(samples=Samples(keys=keys, weights=[1.0] * len(keys)), **totals)


def after_writes(keys_at, seconds=400):
    loads = Loads()
    for second in range(seconds):
        loads.add(PartitionUsage(partition=1, write=traffic(keys_at(second))), second)
    return loads.of(1, seconds)


def test_rates_add_up_over_replicas_include_refused_units_and_halve_in_30_seconds():
    loads = Loads()
    for second in range(400):
        loads.add(PartitionUsage(partition=1, read=Traffic(consumed=100)), second)
        loads.add(PartitionUsage(partition=1, read=Traffic(consumed=100, refused=50, refused_here=20)), second)
    assert (loads.of(1, 400).read, loads.of(1, 400).refused) == pytest.approx((250, 20), rel=0.02)
    assert loads.all(430)[1].read == pytest.approx(125, rel=0.02)
    assert loads.all(800) == {}


def test_a_hot_key_stands_out_among_thousands_of_cold_ones():
    random = Random(1)
    load = after_writes(lambda _: [HOT] * 2 + [random.randbytes(16) for _ in range(18)])
    assert load.items[0] == (HOT, pytest.approx(0.1, abs=0.01))
    assert load.items[1][1] < 0.01


def test_the_histogram_finds_the_median_inside_one_collection_after_the_load_has_moved():
    random = Random(2)
    load = after_writes(lambda at: [HOT + b"%05d" % random.randrange(90_000 if at < 100 else 2_000) for _ in range(20)])
    assert sum(share for key, share in load.histogram if key < HOT + b"01000") == pytest.approx(0.5, abs=0.05)
    assert len(load.histogram) <= 192
    assert load.collections == ((HOT, pytest.approx(1)),)
    assert load.rising < 0.1


def test_rising_sort_keys_are_recognised_although_they_arrive_out_of_order():
    assert after_writes(lambda at: [HOT + b"%05d" % (10 * at + n) for n in (3, 1, 2)], 20).rising > 0.9


def test_consumption_has_finished_minutes_with_idle_ones_and_the_peak():
    consumption = Consumption(since=1000)
    consumption.add(7, 600, 60, 1010)
    consumption.add(7, 60, 120, 1130)
    assert consumption.minutes(7, 1179) == [(10, 1), (0, 0)]
    assert consumption.peak(7) == (10, 2)
    assert consumption.minutes(7, 9000) == [(0, 0)] * 30
