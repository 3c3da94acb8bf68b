"""Finds the tests of the tiers that depend on the commit, and prints how they were chosen."""

from tests.support.sources import ROOT
from tests.tiers.catalog import collect, first_cases
from tests.tiers.changes import read_changes
from tests.tiers.costs import read_costs
from tests.tiers.plans import REAL_TIME
from tests.tiers.rotation import SLICES, mirroring, new_tests, rotating_files, slice_for


def select_rotating(wanted_slice: str | None, since: str) -> list[str]:
    """Return the wanted slice, or else the commit's with the mirrors of the changes. Long files come first."""
    changes = read_changes(ROOT, since)
    number = wanted_slice or str(slice_for(changes.commit))
    files = rotating_files(collect("tests"), read_costs())
    chosen = [file for file in files if number in ("all", str(file.slice))]
    print(f"tools/test rotation --slice {number}: {len(chosen)} of the {len(files)} files in {SLICES} slices")
    if not wanted_slice:
        for file in mirroring([file for file in files if file not in chosen], changes):
            print(f"Close to the changes, from slice {file.slice}: {file.path}")
            chosen.append(file)
    return [test for file in sorted(chosen, key=lambda file: -file.cost_s) for test in file.tests]


def select_new(since: str) -> list[str]:
    """Return the new tests that CI repeats."""
    changes = read_changes(ROOT, since)
    files = sorted({file for file, _ in changes.new_tests if "/test_" in file and file.startswith(REAL_TIME)})
    return new_tests(first_cases(collect(*files)), changes) if files else []
