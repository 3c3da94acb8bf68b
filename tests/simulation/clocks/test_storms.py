"""Wrong clocks in one zone do no harm, and each broken rule of the agreed time does."""

import pytest

from tests.simulation.harness.seeds import for_seed, fresh_seeds
from tests.simulation.mutants import agreed_time as mutants
from tests.simulation.scenarios.clocks import DAY_S, HOUR_S, ClocksPlan, draw_clocks, run_clocks
from tests.support.tiers import tiered

HARMS = {
    "has expired": ClocksPlan(offset_s=2 * HOUR_S),
    "restored": ClocksPlan(("auto-admin",), HOUR_S),
    "is trimmed early": ClocksPlan(offset_s=2 * DAY_S),
    "the later writes do not win": ClocksPlan(offset_s=8 * HOUR_S),
    "TransactWriteItems fails": ClocksPlan(offset_s=-90, is_lasting=True),
}
"""A part of each violation that one wrong clock causes without an agreed time, and a plan that shows it."""
BEHIND_BESIDE_ONE_ZONE = ClocksPlan(offset_s=-DAY_S, is_lasting=True, zone_down=True, kills=True)
MUTANTS = {
    mutants.offset_to_the_calendar: ClocksPlan(),
    mutants.earliest_zone: ClocksPlan(offset_s=-HOUR_S),
    mutants.agreement_is_forgotten: BEHIND_BESIDE_ONE_ZONE,
    mutants.nothing_is_taken_over: BEHIND_BESIDE_ONE_ZONE,
}


@pytest.mark.parametrize("seed", tiered(extended=fresh_seeds(1), slow=range(1, 9), soak=range(9, 201)))
def test_no_guarantee_is_broken(seed):
    outcome = run_clocks(seed, for_seed(draw_clocks(seed), seed))
    assert not outcome.violations, outcome.report()


@pytest.mark.parametrize("harm", tiered(["has expired"], extended=HARMS))
def test_one_wrong_clock_does_no_harm(harm):
    outcome = run_clocks(1, HARMS[harm])
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["conflicts compared"]


@pytest.mark.slow
@pytest.mark.parametrize("harm", HARMS)
def test_the_harm_of_trusting_the_own_calendar_is_found(harm, mutant_seeds):
    assert any(harm in run_clocks(seed, HARMS[harm], mutants.own_calendar).report() for seed in mutant_seeds(5))


@pytest.mark.slow
@pytest.mark.parametrize("mutate", MUTANTS)
def test_a_broken_rule_is_found(mutate, mutant_seeds):
    seed = next(seed for seed in mutant_seeds(10) if run_clocks(seed, MUTANTS[mutate], mutate).violations)
    assert not run_clocks(seed, MUTANTS[mutate]).violations
