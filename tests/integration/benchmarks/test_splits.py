"""The benchmarks of tables that grow and split."""

import re

import pytest

pytestmark = pytest.mark.slow


def test_the_pause_of_a_split_is_measured(output_of):
    _, *rows = output_of("bench.splits pauses 1", has_target=True, SMALL_ITEMS=100).splitlines()
    assert [row.split()[0] for row in rows] == ["none", "1"]


def test_splits_by_size_are_measured(output_of):
    assert "\n0 items missing" in output_of("bench.splits size 4", has_target=True, QUIET_S=0.5)


def test_the_memory_of_a_partition_is_measured(output_of):
    assert "1 more partitions: " in output_of("bench.splits memory 1", has_target=True, QUIET_S=0)


def test_the_share_of_the_hottest_partition_is_measured(output_of):
    output = output_of("bench.heat --cause cpu --rate 20", has_target=True, GIVE_UP_SECONDS=1, CHECK_SECONDS=1)
    assert re.search(r"partitions, hottest (9\d|100)%, 0 refused", output)


def test_a_large_table_is_compared_with_a_small_one(output_of, monkeypatch):
    for name, size in {"SMALL": 25, "DISTINCT": 25, "REST_SECONDS": 0}.items():
        monkeypatch.setattr(f"bench.growth.{name}", size)
    output = output_of("bench.__main__ --workloads growth --items 50 --seconds 0.1")
    assert re.search(r"(?s)get of 25 .*get of 50 .*A scan alone", output)
