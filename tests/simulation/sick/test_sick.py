"""A sick node costs clients no more than a dead one, and sicknesses mixed with kills lose nothing."""

from functools import cache

import pytest

from tests.simulation.faults.sickness import SICKNESSES
from tests.simulation.harness.seeds import fresh_seeds
from tests.simulation.scenarios.zones import run_zones
from tests.simulation.sick.comparison import Load, measure
from tests.simulation.sick.scenario import run_sick
from tests.support.tiers import tiered

SHORT = Load(seconds=16.0)
LONG = Load()
"""Long enough for relapses."""
OF_EACH_KIND = ("log syncs take 200 ms", "disk hangs", "runs 50 ms of each 500", "two routers with different cuts")


@cache
def with_node_killed(load):
    return measure("killed", load=load)


def check_against_killed(row, load):
    sick, killed = measure(row, load=load), with_node_killed(load)
    assert (sick.errors, killed.errors) == (0, 0)
    assert sick.puts.p99_s <= 2 * killed.puts.p99_s
    assert sick.reads.p99_s <= 2 * killed.reads.p99_s


@pytest.mark.rotating
@pytest.mark.parametrize("row", OF_EACH_KIND)
def test_a_sick_node_soon_costs_no_more_than_a_dead_one(row):
    check_against_killed(row, SHORT)


@pytest.mark.slow
@pytest.mark.parametrize("row", SICKNESSES)
def test_a_sick_node_costs_no_more_than_a_dead_one_for_a_minute(row):
    check_against_killed(row, LONG)


@pytest.mark.parametrize("seed", tiered(extended=fresh_seeds(1), slow=range(1, 21)))
def test_sicknesses_and_kills_leave_the_cluster_linearizable_and_live(seed):
    outcome = run_sick(seed)
    assert not outcome.violations, outcome.report()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 11))
def test_distant_zones_stay_linearizable_and_live_with_several_batches_in_flight(seed):
    outcome = run_zones(seed)
    assert not outcome.violations, outcome.report()
