"""Short runs of the storm and the bank in which partitions split several times a second."""

from dataclasses import replace
from random import Random
from typing import Final

from tests.simulation.faults.storm import DEFAULT_WEIGHTS
from tests.simulation.harness.shape import Shape, draw_shape
from tests.simulation.scenarios import bank, storm
from tests.simulation.scenarios.scenario import Outcome

SECONDS: Final = 4.0
SPLIT_PAUSE: Final = (0.02, 0.6)
WEIGHTS: Final = {**DEFAULT_WEIGHTS, "slow way from a router": 8.0, "lost clients": 8.0}
"""Every fault, and more of those that leave requests, retries and marks pending at a seal."""
HARMLESS: Final = {"lost clients": 4.0, "kill auto-admin": 1.0, "kill router": 1.0, "hand over": 1.0}
"""Faults under which no request may get a server error."""


def draw_plan(seed: int) -> storm.Plan | bank.Plan:
    """A third of the seeds run transactions. One in eight has only harmless faults."""
    random = Random(f"{seed}/splits")
    zones = random.choice(((1, 1, 1), (1, 1, 1), (1, 1, 1), (2, 1, 1), (2, 2, 1)))
    shape = replace(draw_shape(random), zones=zones, partitions=random.choice((1, 1, 2)), split_pause=SPLIT_PAUSE)
    common = {"seconds": SECONDS, "clients": 4, "think": (0.01, 0.2), "pause": (0.2, 1.4), "shape": shape}
    common |= {"small_stores": random.random() < 0.5, "weights": WEIGHTS}
    if random.random() < 1 / 8:
        untrimmed = replace(shape, settings=Shape().settings)  # a tiny log would refuse writes and lose first answers
        common |= {"weights": HARMLESS, "server_errors": False, "shape": untrimmed}
    if random.random() < 1 / 3:
        return bank.Plan(**common)
    features = replace(storm.draw_features(random), indexed=random.random() < 0.5)
    if common["weights"] is HARMLESS:
        features = replace(features, reshaped=False)  # UpdateTable needs auto-admin
    return storm.Plan(**common, features=features)


def run_splits(seed: int, plan: storm.Plan | bank.Plan | None = None) -> Outcome:
    """Run one seed from beginning to end."""
    plan = plan or draw_plan(seed)
    if isinstance(plan, storm.Plan):
        return replace(storm.run_storm(seed, plan), scenario="splits")
    found = bank.run_bank(seed, plan)
    return Outcome(seed, f"{plan.shape}; transactions", found.violations, found.tally, found.trace, "splits")
