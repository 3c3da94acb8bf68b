"""The check judges the last release's programs as that did, and accepts that release's reports as baselines."""

import pytest

from tests.released.behaviour.comparison import TIMEOUT_S, assert_kept

pytestmark = [pytest.mark.slow, pytest.mark.timeout(TIMEOUT_S)]


def test_each_kind_of_bug_is_judged_as_before(release):
    assert_kept(release.run_check("tests/support/checked", "shop_tests.py", "-k", "not mapping"))


def test_races_are_judged_as_before(release):
    assert_kept(
        release.run_check("tests/support/checked", "races_tests.py", "--trizone-only=race", "--trizone-fail-on-race")
    )
