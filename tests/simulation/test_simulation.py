"""The main scenario over seeds that failed before, and over fresh ones. A failure prints its seed; `make sim SEED=…
SEEDS=1` plays it again, and one that was not known yet is to join tests/simulation/harness/seeds.py."""

import pytest

from tests.simulation.harness.seeds import STORM_FAILED, for_seed, fresh_seeds
from tests.simulation.scenarios.storm import Plan, draw_storm, run_storm
from tests.support.tiers import tiered

SEEDS = tiered([STORM_FAILED[-1], *fresh_seeds(1)], slow=STORM_FAILED[-5:], soak=STORM_FAILED)
SHORT = Plan(seconds=10, pause=(0.1, 0.8))


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", SEEDS)
def test_nothing_promised_is_broken(seed: int) -> None:
    outcome = run_storm(seed, for_seed(draw_storm(seed), seed))
    assert not outcome.violations, outcome.report()
    assert outcome.tally.faults.total() >= 20
    assert outcome.tally.answered >= 50


@pytest.mark.extended
def test_a_trace_depends_only_on_its_seed() -> None:
    def trace(seed, plan):
        return run_storm(seed, plan).trace.text()

    encrypted = for_seed(SHORT, 101)
    first = trace(101, encrypted)
    assert first.count("\n") > 1000
    assert first == trace(101, encrypted) != trace(102, encrypted)


def test_small_stores_do_as_well() -> None:
    outcome = run_storm(103, Plan(seconds=10, pause=(0.1, 0.8), small_stores=True))
    assert not outcome.violations, outcome.report()
