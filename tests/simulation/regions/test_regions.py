"""Two and three regions under faults of all kinds. A failure prints its seed and how to play it again."""

import pytest

from tests.simulation.harness.seeds import REGIONS_FAILED, for_seed, fresh_seeds
from tests.simulation.mutants.regions import MUTANTS
from tests.simulation.scenarios.regions import RegionsPlan, run_regions
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered

pytestmark = pytest.mark.extended

SHORT = RegionsPlan(seconds=10)
MANY = range(20, 40)


@pytest.mark.parametrize("seed", fresh_seeds(1))
def test_regions_end_with_the_last_writers_items(seed: int) -> None:
    outcome = run_regions(seed, for_seed(SHORT, seed))
    assert not outcome.violations, outcome.report()
    assert outcome.tally.faults.total() >= 10
    assert outcome.tally.answered >= 50


@pytest.mark.parametrize("seed", tiered(slow=REGIONS_FAILED, soak=MANY))
def test_regions_end_with_the_last_writers_items_over_more_seeds(seed: int) -> None:
    outcome = run_regions(seed, for_seed(RegionsPlan(), seed))
    assert not outcome.violations, outcome.report()


@pytest.mark.parametrize("seed", tiered(slow=[1], soak=[2, 3]))
def test_regions_with_three_auto_admins_end_with_the_last_writers_items(seed: int) -> None:
    outcome = run_regions(seed, RegionsPlan(seconds=10, auto_admins=3))
    assert not outcome.violations, outcome.report()


@pytest.mark.slow
def test_the_same_seed_gives_the_same_trace() -> None:
    plan = RegionsPlan(seconds=4, regions=2)
    first, second = run_regions(2, plan), run_regions(2, plan)
    assert len(first.trace) > 1000
    assert first.trace.text() == second.trace.text()


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("plan", MUTANTS.plans())
def test_without_its_mutant_a_plan_of_regions_finds_nothing(plan):
    outcome = run_regions(1, plan)
    assert not outcome.violations, outcome.report()
