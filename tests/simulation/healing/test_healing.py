"""After absences and rollbacks, all regions converge by last writer wins, or say what they need."""

import pytest

from tests.simulation.harness.seeds import HEALING_FAILED
from tests.simulation.healing.new_stamps import STAMPS_A_COMMIT, STAMPS_AN_EXPIRY
from tests.simulation.healing.scenario import HealingPlan, draw_healing, run_healing
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered


@pytest.mark.parametrize(
    "seed",
    tiered(slow=(*range(1, 6), *HEALING_FAILED), soak=[seed for seed in range(6, 201) if seed not in HEALING_FAILED]),
)
def test_regions_converge_to_the_models_items(seed):
    outcome = run_healing(seed, draw_healing(seed))
    assert not outcome.violations, outcome.report()


MUTANTS = Mutants(run_healing, seeds=range(1, 11))
OUTAGE = HealingPlan(2, ("outage",))
OVERRULED = "a write is lost|a replaced or deleted item is back"

MUTANTS.add("stamp an expiry anew", OUTAGE, OVERRULED, STAMPS_AN_EXPIRY)
MUTANTS.add("stamp a commit anew", OUTAGE, OVERRULED, STAMPS_A_COMMIT)


class TestMutants(MutantTests):
    mutants = MUTANTS
