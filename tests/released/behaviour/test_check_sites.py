"""Behind wrappers and weak tests, the check names the last release's sites, and accepts its baselines."""

import pytest

from tests.released.behaviour.comparison import TIMEOUT_S, assert_kept

pytestmark = [pytest.mark.slow, pytest.mark.timeout(TIMEOUT_S)]


def test_wrappers_are_judged_as_before(release):
    assert_kept(release.run_check("tests/support/checked", "wrappers_tests.py"))


def test_weakly_tested_code_is_judged_as_before(release):
    assert_kept(release.run_check("tests/support/checked", "weakly_tested_tests.py"))
