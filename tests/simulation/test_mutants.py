"""Each mutant breaks one rule; the simulation has to find it."""

from __future__ import annotations

import pytest

from tests.simulation.mutants import storage  # noqa: F401  it adds to MUTANTS
from tests.simulation.mutants.replication import MUTANTS, PLANS, finding_seed
from tests.simulation.scenarios.storm import run_storm
from tests.support.tiers import distinct


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_a_broken_rule_is_found(name, mutant_seeds):
    assert finding_seed(name, mutant_seeds(30))


@pytest.mark.slow
@pytest.mark.parametrize("name", distinct(PLANS))
def test_without_its_mutant_a_plan_finds_nothing(name: str) -> None:
    outcome = run_storm(1, PLANS[name])
    assert not outcome.violations, outcome.report()
