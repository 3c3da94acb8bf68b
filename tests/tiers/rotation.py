"""Says which cases rotate: every `rotating` one, and the first of each function whose cases are all slow."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from tests.tiers.exceptions import reason_for

TIERS = ("standard", "extended", "rotating", "slow", "soak")
"""From the earliest to the latest. All but the first are markers."""


class Case(NamedTuple):
    """A test function with one set of parameters."""

    test: str
    tier: str

    @property
    def function(self) -> str:
        return self.test.partition("[")[0]


def first_cases(cases: Iterable[Case]) -> list[Case]:
    """Return each function's first case in its earliest tier."""
    by_function = defaultdict(list)
    for case in cases:
        by_function[case.function].append(case)
    return [min(found, key=lambda case: TIERS.index(case.tier)) for found in by_function.values()]


def rotating_cases(cases: Sequence[Case]) -> list[Case]:
    """Return the cases that the slices share."""
    marked = [case for case in cases if case.tier == "rotating"]
    slow = [case for case in first_cases(cases) if case.tier == "slow"]
    return [case for case in marked + slow if not reason_for(case.function)]
