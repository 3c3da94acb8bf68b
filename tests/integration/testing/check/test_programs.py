"""Faulty and correct programs of every style: each bug is confirmed at its line, and nothing else is."""

import pytest

from tests.support.checked.running import check, marked

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


def test_exactly_the_marked_lines_are_found(tmp_path):
    checked = check(tmp_path, "shop_tests.py", "-k", "not mapping")
    assert checked.findings() == marked("batches.py", "pages.py", "writes.py", "reads.py", "handlers.py"), (
        checked.output
    )
    assert checked.findings(confirmed=False) == set(), checked.output
    assert checked.code == 1
    assert "the first page is read for ever" in checked.output


def test_a_mapping_of_the_tests_own_cluster_delivers_twice(tmp_path):
    checked = check(tmp_path, "shop_tests.py", "-k", "mapping or two_events")
    assert checked.findings() == marked("handlers.py"), checked.output


def test_a_test_that_spins_is_stopped_and_reported(tmp_path):
    checked = check(tmp_path, "endless_tests.py")
    assert {file for file, _, _ in checked.findings()} == {"endless.py", "batches.py"}, checked.output
    assert checked.output.count("did not end, and was stopped") == 2
