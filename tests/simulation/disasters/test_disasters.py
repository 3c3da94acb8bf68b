"""After two zones are lost, one command makes every table serve, and agree with its indexes and its stream."""

import pytest

from tests.simulation.disasters.scenario import draw_disaster, run_disaster
from tests.support.tiers import tiered


@pytest.mark.parametrize("seed", tiered(slow=range(1, 6), soak=range(6, 201)))
def test_tables_continue_from_their_survivors(seed):
    outcome = run_disaster(seed, draw_disaster(seed))
    assert not outcome.violations, outcome.report()
