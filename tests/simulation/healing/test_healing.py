"""After absences and rollbacks, all regions converge by last writer wins, or say what they need."""

import pytest

from tests.simulation.healing.scenario import draw_healing, run_healing
from tests.support.tiers import tiered


@pytest.mark.parametrize("seed", tiered(slow=range(1, 6), soak=range(6, 201)))
def test_regions_converge_to_the_models_items(seed):
    outcome = run_healing(seed, draw_healing(seed))
    assert not outcome.violations, outcome.report()
