"""The benchmarks of global tables."""

import re

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


def test_the_lag_of_a_region_and_of_an_index_is_measured(output_of):
    output = output_of("bench.__main__ --workloads lag --rate 50 --seconds 1 --pending 10")
    assert re.search(r"\nregion +[1-9].*\nglobal index +[1-9].*\n10 pending changes were caught up", output)


def test_strong_tables_are_compared_with_eventual_ones(output_of):
    output = output_of("bench.strong_regions --seconds 0.1 --turns 1", has_target=True, CONNECTIONS=2)
    assert re.search(r"(?s)get strong from another region: p50 .*strong / eventual: \d", output)
