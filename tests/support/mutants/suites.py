"""The tests of a group of mutants. A test module derives a class, and sets its `mutants`."""

import fcntl
import json
from pathlib import Path

import pytest

FOUND_BY = Path(__file__).with_name("found_by.json")
"""The seed that last found each mutant, unless it was the first. A stale seed only makes the search longer."""
BRIEF_TURNS = 1_500
"""Enough turns of the event loop for a simulated cluster to start and serve its first requests."""


class CheapMutantTests:
    """For mutants that are found so quickly that CI always searches for them."""

    mutants = ()

    def pytest_generate_tests(self, metafunc):
        metafunc.parametrize("mutant", list(self.mutants), ids=lambda mutant: mutant.name)

    def test_the_mutant_shows_its_symptom(self, mutant, request):
        key = f"{request.node.nodeid.partition('::')[0]}: {mutant.name}"
        recorded = _recorded_seeds().get(key)
        seeds = sorted(self.mutants.seeds, key=lambda seed: seed != recorded)
        found = self.mutants.find(mutant, seeds)
        if request.config.option.record_seeds and found != seeds[0]:
            _record_seed(key, found)


class MutantTests(CheapMutantTests):
    """For mutants whose search is slow. CI always checks that each one fits the code."""

    @pytest.mark.extended
    def test_the_mutant_fits_and_runs_briefly_without_a_crash(self, mutant):
        mutant.require_no_crash(self.mutants.observe(mutant, self.mutants.seeds[0], BRIEF_TURNS))

    @pytest.mark.slow
    def test_the_mutant_shows_its_symptom(self, mutant, request):
        super().test_the_mutant_shows_its_symptom(mutant, request)


def _recorded_seeds():
    with FOUND_BY.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        return json.load(file)


def _record_seed(key, seed):
    with FOUND_BY.open("r+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        FOUND_BY.write_text(json.dumps(json.load(file) | {key: seed}, indent=1, sort_keys=True) + "\n")
