"""Tests wait through `tests/support/waiting.py`, and have no such helpers of their own."""

import re

import pytest

from tests.support.sources import ROOT, python_files

EXEMPT = re.compile(r"tests/(support/waiting\.py|tidy/test_waiting\.py|tiers/|released/\w+/)")
"""The test runner waits for nothing, and the programs of past releases must run by themselves."""
OWN_LOOPS = {
    "tests/integration/cache/test_starting.py": "it produces load",
    "tests/simulation/checkers/liveness.py": "the deadline must interrupt a probe",
    "tests/simulation/faults/storm.py": "no virtual time may pass",
    "tests/simulation/storage/test_deleted_tables.py": "it needs the last answer",
}
HELPER = re.compile(r"def _?(until|eventually\w*|wait_until|poll_until)\(|(until|eventually) = partial\(|\.until\(")


def files_with(is_found):
    paths = [path for path in python_files("tests") if not EXEMPT.match(path)]
    return {path for path in paths if is_found((ROOT / path).read_text("utf-8"))}


def test_no_test_has_its_own_helper_for_waiting():
    assert not files_with(HELPER.search), "use `eventually` or `until` from tests/support/waiting.py"


def test_no_test_silences_the_lint_rule_against_polling_loops():
    assert files_with(lambda text: "ASYNC110" in text) == set(OWN_LOOPS), "use tests/support/waiting.py"


@pytest.mark.parametrize(
    "code", ["async def until(it):", "def _eventually(it):", "until = partial(", "world.until(it)"]
)
def test_each_kind_of_helper_is_recognized(code):
    assert HELPER.search(code)
