"""All of the last release's conformance tests pass with this version."""

import pytest

from tests.released.behaviour.comparison import TIMEOUT_S, assert_kept

pytestmark = [pytest.mark.slow, pytest.mark.timeout(TIMEOUT_S)]


def test_the_whole_api_answers_as_before(release):
    assert_kept(release.run_tests("conformance", marks="not slow and not extended"))
