"""The benchmarks of failures."""

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


def test_elections_are_timed_with_and_without_a_busy_core(output_of):
    assert output_of("bench.elections 1", STEADY_SECONDS=0.1).count("death of the leading node: ") == 2


def test_the_requests_beside_a_killed_node_are_counted(output_of):
    output = output_of("bench.sick_nodes killed --seconds 2 --grace 1 --rate 20", WARM_UP_S=0.2)
    assert output.splitlines()[-1].split()[:2] == ["killed", "40"]
