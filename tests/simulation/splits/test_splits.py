"""Partitions split at random moments and places, among all other faults, and each broken rule of a split is found."""

import pytest

from tests.simulation.harness.seeds import SPLITS_FAILED, for_seed, fresh_seeds
from tests.simulation.mutants.splits import ITEMS, MUTANTS, TRANSACTIONS
from tests.simulation.scenarios.splits import draw_plan, run_splits
from tests.support.mutants.suites import MutantTests

pytestmark = pytest.mark.extended


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", [*SPLITS_FAILED, *fresh_seeds(1)])
def test_no_guarantee_is_broken(seed):
    outcome = run_splits(seed, for_seed(draw_plan(seed), seed))
    assert not outcome.violations, outcome.report()


@pytest.mark.slow
@pytest.mark.parametrize("plan", [ITEMS, TRANSACTIONS], ids=["items", "transactions"])
def test_no_request_fails_and_a_seed_can_be_replayed(plan):
    first, second = run_splits(1, plan), run_splits(1, plan)
    assert not first.violations, first.report()
    assert first.tally.events["splits"] >= 5
    assert first.trace.text() == second.trace.text()


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("plan", MUTANTS.plans(except_for=(ITEMS, TRANSACTIONS)))
def test_without_its_mutant_a_plan_finds_nothing(plan):
    outcome = run_splits(1, plan)
    assert not outcome.violations, outcome.report()


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(2, 12))
def test_partitions_split_while_their_index_is_behind(seed):
    outcome = run_splits(seed, MUTANTS["reader position not inherited"].plan)
    assert not outcome.violations, outcome.report()
