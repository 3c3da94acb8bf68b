"""Defines mutants, runs them, and judges what a run has shown.

    MUTANTS = Mutants(run_storm, seeds=range(1, 31))
    MUTANTS.add("vote for any log", PLAN, "is not linearizable", replaced(Elections, "_is_up_to_date", always))

A class from `suites.py` turns such a group into tests.
"""

import re
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from typing import Any

import pytest

from tests.support.mutants.observing import cut_short, observing
from tests.support.mutants.patches import BrokenMutantError

MISTAKES = ("TypeError", "AttributeError", "NameError", "UnboundLocalError", "ImportError", "ModuleNotFoundError")
"""These errors show that a mutant no longer fits the code, so they are never a symptom."""
ACCIDENTS = ("KeyError", "IndexError", "ValueError", "ZeroDivisionError", "RecursionError", "StopIteration")
"""A broken rule can cause these, so a mutant may name one in its symptom."""


@dataclass(frozen=True)
class Mutant:
    """One planted bug. `plan` brings it out, and the regular expression `symptom` matches a finding that it causes."""

    name: str
    plan: Any
    symptom: str
    applied: Callable[[], AbstractContextManager]

    def shows_in(self, seen):
        """Return whether an observation has the symptom. Raise BrokenMutantError if it has an unintended crash."""
        self.require_no_crash(seen)
        return any(re.search(self.symptom, finding) for finding in seen.findings)

    def require_no_crash(self, seen):
        """Raise BrokenMutantError if an observation has an unintended crash."""
        kinds = (*MISTAKES, BrokenMutantError.__name__, *(each for each in ACCIDENTS if each not in self.symptom))
        for text in (*seen.errors, *seen.findings):
            if crash := re.search(rf"\b({'|'.join(kinds)})\b", text):
                raise BrokenMutantError(f"the mutant {self.name!r} crashes with {crash[1]}:\n{text}")


class Mutants:
    """The mutants that one scenario must find, each with one of the `seeds`.

    `run(seed, plan)` either asserts, or returns an outcome or a list of violations. By default, each plan is a function
    without parameters that does so. With `controlled`, the seed that finds a mutant must also pass without it.
    """

    def __init__(self, run=lambda _, story: story(), seeds=(1,), *, controlled=False):
        self.seeds = seeds
        self._run, self._controlled = run, controlled
        self._mutants = {}

    def __iter__(self):
        return iter(self._mutants.values())

    def __getitem__(self, name):
        return self._mutants[name]

    def add(self, name, plan, symptom, *patches):
        """Register a mutant that consists of patches from `patches.py`."""
        self._keep(Mutant(name, plan, symptom, partial(_entered, patches)))

    def register(self, plan, symptom):
        """Return a decorator that registers a generator, which yields while its patches apply, under its name."""

        def decorate(function):
            self._keep(Mutant(function.__name__.replace("_", " "), plan, symptom, contextmanager(function)))

        return decorate

    def _keep(self, mutant):
        if mutant.name in self._mutants:
            raise BrokenMutantError(f"two mutants have the name {mutant.name!r}")
        if re.search(mutant.symptom, "AssertionError: assert False"):
            raise BrokenMutantError(f"the symptom of {mutant.name!r} matches any failure")
        self._mutants[mutant.name] = mutant

    def plans(self, except_for=()):
        """Return each different plan for `parametrize`, under the name of its first mutant."""
        known, cases = list(except_for), []
        for mutant in self:
            if mutant.plan not in known:
                known.append(mutant.plan)
                cases.append(pytest.param(mutant.plan, id=mutant.name))
        return cases

    def observe(self, mutant, seed, turns=None):
        """Run one seed with the mutant, for at most so many turns of a virtual loop, and return the observation."""
        with mutant.applied(), observing() as seen, cut_short(seen, turns) if turns else nullcontext():
            seen.findings += self._violations(seed, mutant.plan)
        return seen

    def find(self, mutant, seeds):
        """Return the first of the seeds that shows the mutant's symptom, or fail. Print what each seed shows."""
        for seed in seeds:
            seen = self.observe(mutant, seed)
            print(f"seed {seed}:", *seen.findings[:5], sep="\n")
            if mutant.shows_in(seen):
                violations = self._controlled and self._violations(seed, mutant.plan)
                assert not violations, f"seed {seed} also fails without the mutant: {violations}"
                return seed
        raise AssertionError(f"no seed shows {mutant.symptom!r} for the mutant {mutant.name!r}")

    def _violations(self, seed, plan):
        result = self._run(seed, plan)
        return result if isinstance(result, list) else getattr(result, "violations", [])


@contextmanager
def _entered(patches):
    with ExitStack() as stack:
        for each in patches:
            stack.enter_context(each)
        yield
