"""Lists every test function with its cases and their tiers, as pytest collects them."""

import json
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.sources import ROOT
from tests.tiers.plans import PYTEST
from tests.tiers.summary import NOTHING_SELECTED

TIERS = ("standard", "extended", "rotating", "slow", "soak")
"""From the earliest to the latest. All but the first are markers, and a case's latest marker counts."""
IS_ROTATING = pytest.StashKey[bool]()
"""Set for a rotating case, which also has the marker `slow` so that `-m` treats both alike."""


class Case(NamedTuple):
    """A test function with one set of parameters."""

    test: str
    tier: str

    @property
    def function(self) -> str:
        return self.test.partition("[")[0]

    @property
    def file(self) -> str:
        return self.test.partition("::")[0]


def write_catalog(path: Path, items) -> None:
    """Save the cases that pytest has collected."""
    path.write_text(json.dumps([Case(item.nodeid, _tier_of(item)) for item in items]))


def _tier_of(item) -> str:
    if IS_ROTATING in item.stash:
        return "rotating"
    return next(filter(item.get_closest_marker, reversed(TIERS)), "standard")


def collect(*paths: str) -> list[Case]:
    """Return the cases in these files and folders. Exit with pytest's output if it cannot collect."""
    with tempfile.TemporaryDirectory() as folder:
        catalog = Path(folder, "catalog.json")
        command = [*PYTEST, "--collect-only", "-qq", f"--catalog={catalog}", *paths]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
        if done.returncode not in (0, NOTHING_SELECTED):
            raise SystemExit(f"{done.stdout}{done.stderr}The tests could not be collected.")
        return [Case(*each) for each in json.loads(catalog.read_text())]


def first_cases(cases: Iterable[Case]) -> list[Case]:
    """Return each function's first case in its earliest tier."""
    by_function = defaultdict(list)
    for case in cases:
        by_function[case.function].append(case)
    return [min(found, key=lambda case: TIERS.index(case.tier)) for found in by_function.values()]
