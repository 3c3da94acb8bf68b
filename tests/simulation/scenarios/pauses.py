"""Short runs of the storm and the bank in which most faults pause a machine together with its clocks."""

from dataclasses import replace
from random import Random
from typing import Final

from tests.simulation.faults.storm import DEFAULT_WEIGHTS
from tests.simulation.harness.seeds import with_pauses
from tests.simulation.harness.shape import draw_shape
from tests.simulation.scenarios import bank, storm
from tests.simulation.scenarios.scenario import Outcome

SECONDS: Final = 5.0


def draw_pauses(seed: int) -> storm.Plan | bank.Plan:
    """A third of the seeds run transactions. Clients are many, since those of a paused router wait for it."""
    random = Random(f"{seed}/pauses")
    zones = random.choice(((1, 1, 1), (1, 1, 1), (1, 1, 1), (2, 1, 1)))
    shape = replace(draw_shape(random), zones=zones, partitions=random.choice((1, 1, 2)))
    plan = bank.Plan if random.random() < 1 / 3 else storm.Plan
    weights = with_pauses(DEFAULT_WEIGHTS, seed, share=0.6)
    return plan(seconds=SECONDS, clients=12, think=(0.02, 0.3), pause=(0.1, 1.5), shape=shape, weights=weights)


def run_pauses(seed: int, plan: storm.Plan | bank.Plan) -> Outcome:
    """Run one seed from beginning to end."""
    if isinstance(plan, storm.Plan):
        return replace(storm.run_storm(seed, plan), scenario="pauses")
    found = bank.run_bank(seed, plan)
    return Outcome(seed, f"{plan.shape}; transactions", found.violations, found.tally, found.trace, "pauses")
