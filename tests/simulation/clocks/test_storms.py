"""Wrong clocks in one zone do no harm, and each broken rule of the agreed time does."""

import pytest

from tests.simulation.harness.seeds import for_seed, fresh_seeds
from tests.simulation.scenarios.clocks import DAY_S, HOUR_S, ClocksPlan, draw_clocks, run_clocks
from tests.support.mutants.patches import replaced, wrapped
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.cluster.timekeeping import agreement, keeper
from trizone.cluster.timekeeping.agreed_clock import AgreedClock
from trizone.cluster.timekeeping.keeper import TimeKeeper

HARMS = {
    "has expired": ClocksPlan(offset_s=2 * HOUR_S),
    "restored": ClocksPlan(("auto-admin",), HOUR_S),
    "is trimmed early": ClocksPlan(offset_s=2 * DAY_S),
    "the later writes do not win": ClocksPlan(offset_s=8 * HOUR_S),
    "TransactWriteItems fails": ClocksPlan(offset_s=-90, is_lasting=True),
}
"""A part of each violation that one wrong clock causes without an agreed time, and a plan that shows it."""
BEHIND_BESIDE_ONE_ZONE = ClocksPlan(offset_s=-DAY_S, is_lasting=True, zone_down=True, kills=True)


@pytest.mark.rotating
@pytest.mark.parametrize("seed", tiered(extended=fresh_seeds(1), slow=range(1, 9), soak=range(9, 201)))
def test_no_guarantee_is_broken(seed):
    outcome = run_clocks(seed, for_seed(draw_clocks(seed), seed))
    assert not outcome.violations, outcome.report()


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("harm", tiered(["has expired"], extended=HARMS))
def test_one_wrong_clock_does_no_harm(harm):
    outcome = run_clocks(1, HARMS[harm])
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["conflicts compared"]


MISDATED = "|".join(["is misdated", *HARMS])
MUTANTS = Mutants(run_clocks, seeds=range(1, 11), controlled=True)
for harm, plan in HARMS.items():
    MUTANTS.add(f"own calendar: {harm}", plan, harm, replaced(AgreedClock, "wall", AgreedClock.calendar))


@MUTANTS.register(ClocksPlan(), MISDATED)
def offset_to_the_calendar():
    """The agreed time is kept on the calendar, and so jumps with it until the next comparison."""
    set_estimate = AgreedClock.set

    def set_offset(clock, estimate):
        set_estimate(clock, estimate)
        clock.known_offset_s = clock.offset_s()

    def wall(clock):
        return clock.calendar() - getattr(clock, "known_offset_s", 0)

    with replaced(AgreedClock, "set", set_offset), replaced(AgreedClock, "wall", wall):
        yield


@MUTANTS.register(ClocksPlan(offset_s=-HOUR_S), MISDATED)
def earliest_zone():
    """The earliest zone decides, instead of the median."""
    with replaced(agreement, "_middles", lambda times: (times[0], times[0])):
        yield


@MUTANTS.register(BEHIND_BESIDE_ONE_ZONE, MISDATED)
def agreement_is_forgotten():
    """Of two differing zones the earlier counts, whatever was agreed before."""
    with wrapped(keeper, "decide", lambda decide: lambda times, _held: decide(times, None)):
        yield


@MUTANTS.register(BEHIND_BESIDE_ONE_ZONE, MISDATED)
def nothing_is_taken_over():
    """A restarted process does not learn the agreed time from others."""
    with replaced(TimeKeeper, "_take_over", lambda _keeper, _held: None):
        yield


class TestMutants(MutantTests):
    mutants = MUTANTS
