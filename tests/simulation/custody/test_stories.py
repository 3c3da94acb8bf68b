"""No event costs a store its only copy, wherever the power fails."""

import pytest

from tests.simulation.custody.driver import tell
from tests.simulation.custody.stories import STORIES
from tests.simulation.mutants.custody import MUTANTS
from tests.support.mutants.suites import CheapMutantTests
from tests.support.tiers import tiered

SAMPLES = 2
MILDER = (
    "before the lift",
    "kill",
    "crash by a signal",
    "failed sync",
    "zeroed table of readers",
    "suspected damage",
    "slow disk",
    "growing map",
    "kill before the choice",
    "late children",
    "halt of a dropped parent",
    "suspected children",
    "failed sync of a new generation",
    "upgrade after a kill",
    "other threshold",
    "accepted loss",
)
"""The stories that have a harsher relative, which CI runs each time."""
HARSHER = [name for name in STORIES if name.removesuffix(", small") not in MILDER]


@pytest.mark.parametrize("name", tiered(["crash loop, small"], extended=HARSHER, rotating=STORIES))
def test_a_power_cut_during_or_after_the_event_loses_nothing(name):
    steps = tell(STORIES[name])
    for sample in range(1, SAMPLES + 1):
        tell(STORIES[name], sample * steps // (SAMPLES + 1))


@pytest.mark.slow
@pytest.mark.parametrize("name", STORIES)
def test_a_power_cut_at_any_step_loses_nothing(name):
    for step in range(1, tell(STORIES[name]) + 1):
        tell(STORIES[name], step)


@pytest.mark.extended
class TestMutants(CheapMutantTests):
    mutants = MUTANTS
