"""Each mutant breaks one rule; the simulation has to find it."""

import pytest

from tests.simulation.mutants import storage  # noqa: F401  it adds to MUTANTS
from tests.simulation.mutants.replication import MUTANTS
from tests.simulation.scenarios.storm import run_storm
from tests.support.mutants.suites import MutantTests


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("plan", MUTANTS.plans())
def test_without_its_mutant_a_plan_finds_nothing(plan):
    outcome = run_storm(1, plan)
    assert not outcome.violations, outcome.report()
