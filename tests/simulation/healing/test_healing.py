"""After absences and rollbacks, all regions converge by last writer wins, or say what they need."""

import pytest

from tests.simulation.healing.scenario import draw_healing, run_healing
from tests.simulation.healing.stories import STORIES
from tests.support.tiers import tiered

ALWAYS = (
    "a_gap_is_shown_and_refilled_in_both_directions",
    "a_restored_region_keeps_its_new_writes_and_revives_nothing",
)


@pytest.mark.extended
@pytest.mark.parametrize("name", STORIES)
def test_story(name):
    STORIES[name]()


@pytest.mark.parametrize("seed", tiered(slow=range(1, 6), soak=range(6, 201)))
def test_regions_converge_to_the_models_items(seed):
    outcome = run_healing(seed, draw_healing(seed))
    assert not outcome.violations, outcome.report()
