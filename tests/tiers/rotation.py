"""Chooses the tests that CI runs for one commit, besides those that it always runs.

The rotation has every rotating case, and one case of each function whose cases are all slow. Those of one file stay
together, because they may share a cluster. Nothing here depends on the machine or the time, so a commit has the same
tests everywhere.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from tests.tiers.catalog import Case, first_cases
from tests.tiers.changes import Changes
from tests.tiers.exceptions import reason_for
from tests.tiers.plans import CLUSTERS, INDEPENDENT

SLICES = 32
"""With so many, a slice costs about 250 recorded seconds, which two cores share."""
CHANGES_SHARE_S = 60
"""What the files that mirror the changes may cost together."""
UNMEASURED_TEST_S = 15
ALWAYS, ROTATING = "always", "rotating"


class RotatingFile(NamedTuple):
    """The rotating tests of one file."""

    path: str
    tests: tuple[str, ...]
    cost_s: float
    slice: int


def group_of(case: Case) -> str | None:
    """Say when CI runs the function with this first case, or why it never does. None means that it is forgotten."""
    has_stage = case.file.startswith(tuple(f"{suite}/" for suite in (*CLUSTERS, *INDEPENDENT)))
    if has_stage and case.tier in ("standard", "extended"):
        return ALWAYS
    if reason := reason_for(case.function):
        return reason
    return ROTATING if has_stage and case.tier in ("rotating", "slow") else None


def rotating_files(cases: Sequence[Case], costs_s: Mapping[str, float]) -> list[RotatingFile]:
    """Give each file its slice. Only a change of the recorded costs or of `SLICES` moves a file to another one."""
    tests_by_file = defaultdict(list)
    firsts = set(first_cases(cases))
    for case in cases:
        if (case in firsts or case.tier == "rotating") and group_of(case) == ROTATING:
            tests_by_file[case.file].append(case.test)
    slices = _balanced_slices(costs_s)
    files = []
    for path, tests in tests_by_file.items():
        cost_s = costs_s.get(path, UNMEASURED_TEST_S * len(tests))
        files.append(RotatingFile(path, tuple(tests), cost_s, slices.get(path, slice_for(path))))
    return files


def _balanced_slices(costs_s: Mapping[str, float]) -> dict[str, int]:
    """Put each file, beginning with the most expensive, into the slice that costs least so far."""
    totals_s = dict.fromkeys(range(1, SLICES + 1), 0.0)
    slices = {}
    for path in sorted(costs_s, key=lambda path: (-costs_s[path], path)):
        slices[path] = min(totals_s, key=totals_s.get)
        totals_s[slices[path]] += costs_s[path]
    return slices


def slice_for(name: str) -> int:
    """Return the slice that a commit or an unmeasured file falls on."""
    return _hash(name) % SLICES + 1


def mirroring(files: Iterable[RotatingFile], changes: Changes) -> list[RotatingFile]:
    """Return the files closest to the changes that fit into their share. The commit breaks ties."""
    closeness = {file: _closeness(file, changes) for file in files}
    chosen, left_s = [], CHANGES_SHARE_S
    for file in sorted(closeness, key=lambda file: (closeness[file], _hash(changes.commit + file.path)), reverse=True):
        if any(closeness[file]) and file.cost_s <= left_s:
            chosen.append(file)
            left_s -= file.cost_s
    return chosen


def _closeness(file: RotatingFile, changes: Changes) -> tuple[bool, bool, bool]:
    """Return whether the file has a new test, has changed, and is named after a changed folder."""
    path = PurePosixPath(file.path)
    subjects = {*path.parent.parts[2:], path.stem.removeprefix("test_")}
    folders = {name for each in changes.files if not each.endswith(".md") for name in each.split("/")[:-1]}
    return any(_is_new(test, changes) for test in file.tests), file.path in changes.files, bool(subjects & folders)


def new_tests(cases: Iterable[Case], changes: Changes) -> list[str]:
    """Return the new tests that CI always runs, with their files in an order that the commit draws."""
    new = [case for case in cases if _is_new(case.test, changes) and group_of(case) == ALWAYS]
    new.sort(key=lambda case: _hash(changes.commit + case.file))
    return [case.test for case in new]


def _is_new(test: str, changes: Changes) -> bool:
    file, *_, name = test.partition("[")[0].split("::")
    return (file, name) in changes.new_tests


def _hash(text: str) -> int:
    return int.from_bytes(hashlib.sha256(text.encode()).digest())
