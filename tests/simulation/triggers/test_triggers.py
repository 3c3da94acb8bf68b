"""Triggers keep their promises through storms and splits, and each broken rule is found."""

from __future__ import annotations

import pytest

from tests.simulation.harness.seeds import TRIGGERS_FAILED, for_seed, fresh_seeds
from tests.simulation.mutants.triggers import MUTANTS, SPLITTING, seeds_until_found
from tests.simulation.scenarios.triggers import draw_triggers, run_triggers

SEEDS = range(1, 31)
QUICK = ("checkpoint_inside_a_window", "child_before_its_parent")


@pytest.mark.parametrize("seed", [*TRIGGERS_FAILED, *fresh_seeds(3)])
def test_no_promise_is_broken(seed):
    outcome = run_triggers(seed, for_seed(draw_triggers(seed), seed))
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["calls of functions"] >= 10


def test_a_seed_can_be_replayed():
    first, second = run_triggers(1, SPLITTING), run_triggers(1, SPLITTING)
    assert not first.violations, first.report()
    assert first.tally.events["splits"] >= 2
    assert first.tally.events["owners of mappings"] >= 3
    assert first.trace.text() == second.trace.text()


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in QUICK else pytest.mark.slow) for name in MUTANTS]
)
def test_a_broken_rule_is_found(name):
    assert seeds_until_found(name, SEEDS), f"{name}: not found with {len(SEEDS)} seeds"


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_without_its_mutant_a_plan_finds_nothing(name):
    outcome = run_triggers(1, MUTANTS[name].plan)
    assert not outcome.violations, outcome.report()
