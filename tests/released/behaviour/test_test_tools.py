"""The last release's tests of faults, fixtures and users' suites pass with this version."""

import pytest

from tests.released.behaviour.comparison import TIMEOUT_S, assert_kept

pytestmark = [pytest.mark.slow, pytest.mark.timeout(TIMEOUT_S)]


def test_faults_and_their_recipes_work_as_before(release):
    assert_kept(
        release.run_tests(
            "integration/faults/test_requests.py",
            "integration/faults/test_recipes.py",
            "integration/faults/test_slow_tables.py",
            "integration/faults/test_scenarios.py",
        )
    )


def test_fixtures_and_existing_suites_work_as_before(release):
    assert_kept(
        release.run_tests(
            "integration/testing/embedded/test_cluster_fixtures.py",
            "integration/testing/redirect/test_suites.py",
            "integration/testing/redirect/test_beside_moto.py",
            "integration/testing/redirect/test_escapes.py",
            "integration/testing/redirect/test_outside.py",
        )
    )
