"""Short storms that pause machines stay linearizable, and notice if leaders answer without a confirmation."""

import pytest

from tests.simulation.harness.seeds import for_seed, fresh_seeds
from tests.simulation.scenarios.pauses import draw_pauses, run_pauses
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.replication.state import State


def run(seed, _plan=None):
    return run_pauses(seed, for_seed(draw_pauses(seed), seed))


@pytest.mark.parametrize("seed", tiered(extended=fresh_seeds(1), slow=range(1, 11), soak=range(11, 301)))
def test_storms_with_pauses_are_linearizable(seed):
    outcome = run(seed)
    assert not outcome.violations, outcome.report()


MUTANTS = Mutants(run, seeds=range(1, 31), controlled=True)
for name, symptom in (("items", "is not linearizable"), ("transactions", "are not serializable")):
    MUTANTS.add(f"unconfirmed {name}", None, symptom, replaced(State, "is_confirmed", lambda _self, _ticket: True))


class TestMutants(MutantTests):
    mutants = MUTANTS
