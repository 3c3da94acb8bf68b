"""Locked tables harm nothing and lose nothing, and existing tables get encrypted, whatever breaks meanwhile."""

from __future__ import annotations

import pytest

from tests.simulation.encryption.stories import STORIES, tell
from tests.simulation.harness.seeds import ENCRYPTION_FAILED, fresh_seeds
from tests.simulation.mutants.encryption import CALM, CHANGING, MUTANTS
from tests.simulation.scenarios.encryption import run_encryption


@pytest.mark.parametrize("story", STORIES)
def test_story(story):
    tell(story)


@pytest.mark.parametrize(
    "seed",
    [*fresh_seeds(2), *(pytest.param(seed, marks=pytest.mark.slow) for seed in (*ENCRYPTION_FAILED, *range(1, 21)))],
)
def test_no_guarantee_is_broken(seed):
    outcome = run_encryption(seed)
    assert not outcome.violations, outcome.report()


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_every_mutant_is_found(name):
    mutate, found_by, words = MUTANTS[name]
    if callable(found_by):
        with pytest.raises(AssertionError):
            tell(found_by, mutate)
    else:
        assert any(words in violation for violation in run_encryption(1, found_by, mutate).violations)


@pytest.mark.slow
@pytest.mark.parametrize("plan", [CALM, CHANGING])
def test_without_its_mutant_a_plan_finds_nothing(plan):
    outcome = run_encryption(1, plan)
    assert not outcome.violations, outcome.report()
