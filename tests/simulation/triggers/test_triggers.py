"""Triggers keep their promises through storms and splits, and each broken rule is found."""

import pytest

from tests.simulation.harness.seeds import TRIGGERS_FAILED, for_seed, fresh_seeds
from tests.simulation.mutants.triggers import MUTANTS, SPLITTING
from tests.simulation.scenarios.triggers import draw_triggers, run_triggers
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("seed", tiered(fresh_seeds(1), slow=TRIGGERS_FAILED))
def test_no_promise_is_broken(seed):
    outcome = run_triggers(seed, for_seed(draw_triggers(seed), seed))
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["calls of functions"] >= 10


@pytest.mark.slow
def test_a_seed_can_be_replayed():
    first, second = run_triggers(1, SPLITTING), run_triggers(1, SPLITTING)
    assert not first.violations, first.report()
    assert first.tally.events["splits"] >= 2
    assert first.tally.events["owners of mappings"] >= 3
    assert first.trace.text() == second.trace.text()


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("plan", MUTANTS.plans())
def test_without_its_mutant_a_plan_finds_nothing(plan):
    outcome = run_triggers(1, plan)
    assert not outcome.violations, outcome.report()
