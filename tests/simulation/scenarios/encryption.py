"""The storm and the bank while keys are disabled, unreachable and changed, or while their tables get encrypted."""

from dataclasses import replace
from random import Random
from typing import Final

from tests.simulation.faults.storm import DEFAULT_WEIGHTS
from tests.simulation.harness.shape import draw_shape
from tests.simulation.scenarios import bank, storm
from tests.simulation.scenarios.scenario import Outcome
from tests.simulation.scenarios.splits import run_splits

WEIGHTS: Final = {**DEFAULT_WEIGHTS, "disabled key": 10.0, "unreachable key service": 10.0, "changed key": 6.0}


def draw_encryption(seed: int) -> storm.Plan | bank.Plan:
    """Half of the seeds begin without encryption. A third run transactions."""
    random = Random(f"{seed}/encryption")
    shape = replace(draw_shape(random), zones=random.choice(((1, 1, 1), (1, 1, 1), (2, 1, 1))))
    shape = replace(shape, settings={"log_keep_seconds": 5.0, **shape.settings})
    common = {"seconds": 12.0, "clients": 4, "think": (0.005, 0.12), "pause": (0.2, 1.2), "weights": WEIGHTS}
    common |= {"shape": shape, "small_stores": random.random() < 0.25, "encrypted": True}
    common |= {"plain_seconds": random.choice((0.0, random.uniform(1.0, 6.0)))}
    return bank.Plan(**common) if random.random() < 1 / 3 else storm.Plan(**common)


def run_encryption(seed: int, plan: storm.Plan | bank.Plan | None = None) -> Outcome:
    """Run one seed from beginning to end."""
    return replace(run_splits(seed, plan or draw_encryption(seed)), scenario="encryption")
