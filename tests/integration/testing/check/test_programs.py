"""Faulty and correct programs of every style: each bug is confirmed at its line, and nothing else is."""

import shlex

import pytest

from tests.support.checked.running import check, marked

pytestmark = [pytest.mark.extended, pytest.mark.timeout(600)]
SIGNALLING = """
import itertools, signal, pages, writes
from shop_tests import NAMES, empty, filled
runs = itertools.count(1)
signal.signal(signal.SIGINT, signal.default_int_handler)

def test_listing(filled):
    assert pages.list_one_page() == NAMES

def test_counting(filled):
    writes.count_by_adding()
    if next(runs) == {run}:
        signal.raise_signal(signal.{signal})
"""


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", ["wrappers", "weakly_tested"])
def test_bugs_are_found_behind_wrappers_and_weak_tests(tmp_path, name):
    checked = check(tmp_path, f"{name}_tests.py")
    assert checked.findings() == marked(f"{name}.py"), checked.output
    assert checked.findings(confirmed=False) == marked(f"{name}.py", verb="suspects"), checked.output


@pytest.mark.rotating
def test_races_are_found_unless_something_guards_them_and_fail_no_check(tmp_path):
    checked = check(tmp_path, "races_tests.py", "--trizone-only=race")
    assert checked.findings() == marked("races.py"), checked.output
    assert checked.findings(confirmed=False) == marked("races.py", verb="suspects"), checked.output
    assert (checked.code, checked.report["not_exercised"]) == (0, [])
    steps = [step.split()[0::2][:2] for step in checked.report["findings"][0]["steps"]]
    assert steps == [["A", "GetItem"], ["B", "GetItem"], ["B", "PutItem"], ["A", "PutItem"]]


@pytest.mark.slow
def test_a_race_with_another_tests_write_is_repeated_and_can_fail_the_check(tmp_path):
    first = check(tmp_path, "races_tests.py", "-k", "rename_unless or add_atomically", "--trizone-only=race")
    (found,) = first.report["findings"]
    repeated = check(tmp_path, *shlex.split(found["repeat"])[2:], "--trizone-fail-on-race")
    assert (repeated.code, repeated.report["findings"]) == (1, [found]), repeated.output


@pytest.mark.slow
@pytest.mark.parametrize(("signal", "run", "found"), [("SIGINT", 2, 1), ("SIGTERM", 2, 1), ("SIGTERM", 1, 0)])
def test_a_signal_leaves_a_report(tmp_path, signal, run, found):
    (tmp_path / "test_it.py").write_text(SIGNALLING.format(signal=signal, run=run))
    checked = check(tmp_path, "test_it.py")
    assert (checked.code, checked.report["complete"], len(checked.findings())) == (2, False, found), checked.output


@pytest.mark.slow
def test_exactly_the_marked_lines_are_found(tmp_path):
    checked = check(tmp_path, "shop_tests.py", "-k", "not mapping")
    assert checked.findings() == marked("batches.py", "pages.py", "writes.py", "reads.py", "handlers.py"), (
        checked.output
    )
    assert checked.findings(confirmed=False) == set(), checked.output
    assert checked.code == 1
    assert "the first page is read for ever" in checked.output


@pytest.mark.slow
def test_a_mapping_of_the_tests_own_cluster_delivers_twice(tmp_path):
    checked = check(tmp_path, "shop_tests.py", "-k", "mapping or two_events")
    assert checked.findings() == marked("handlers.py"), checked.output


@pytest.mark.slow
def test_a_test_that_spins_is_stopped_and_reported(tmp_path):
    checked = check(tmp_path, "endless_tests.py")
    assert {file for file, _, _ in checked.findings()} == {"endless.py", "batches.py"}, checked.output
    assert checked.output.count("did not end, and was stopped") == 2
