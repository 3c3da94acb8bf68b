"""Searches for a mutant begin with the seed that found it last."""

import fcntl
import json
from pathlib import Path

import pytest

FOUND_BY = Path(__file__).parent / "mutants" / "found_by.json"


@pytest.fixture
def mutant_seeds(request):
    """A function that yields the seeds from 1 to `count`. `--record-seeds` saves the last one taken.

    A change of the code can give a seed another run. The search then takes longer, and has the same result.
    """
    name = request.node.nodeid.removeprefix("tests/simulation/")
    with FOUND_BY.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        known = json.load(file).get(name, 1)
    taken = []

    def seeds(count):
        for seed in sorted(range(1, count + 1), key=lambda seed: seed != known):
            taken.append(seed)
            yield seed

    yield seeds
    if request.config.option.record_seeds and len(taken) > 1:
        with FOUND_BY.open("r+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            FOUND_BY.write_text(json.dumps(json.load(file) | {name: taken[-1]}, indent=1, sort_keys=True) + "\n")
