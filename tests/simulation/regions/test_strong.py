"""A strong table in three regions under faults of all kinds. A failure prints its seed and how to play it again."""

import pytest

from tests.simulation.harness.seeds import STRONG_FAILED, for_seed, fresh_seeds
from tests.simulation.mutants.strong import MUTANTS
from tests.simulation.scenarios.strong import StrongPlan, draw_strong, run_strong
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered


@pytest.mark.parametrize("seed", tiered(fresh_seeds(1), slow=STRONG_FAILED, soak=range(1, 21)))
def test_the_invariants_hold(seed):
    outcome = run_strong(seed, for_seed(draw_strong(seed), seed))
    assert not outcome.violations, outcome.report()


@pytest.mark.slow
def test_the_same_seed_gives_the_same_trace():
    first, second = (run_strong(2, StrongPlan(seconds=4)) for _ in range(2))
    assert len(first.trace) > 1000
    assert first.trace.text() == second.trace.text()


class TestMutants(MutantTests):
    mutants = MUTANTS
