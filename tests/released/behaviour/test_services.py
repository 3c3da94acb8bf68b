"""The last release's tests of streams, backups and security pass with this version."""

import pytest

from tests.released.behaviour.comparison import TIMEOUT_S, assert_kept

pytestmark = [pytest.mark.slow, pytest.mark.timeout(TIMEOUT_S)]


def test_streams_expiry_and_local_indexes_work_as_before(release):
    assert_kept(
        release.run_tests(
            "integration/api/test_streams.py",
            "integration/api/test_deleted_streams.py",
            "integration/api/test_time_to_live.py",
            "integration/api/test_local_indexes.py",
        )
    )


def test_backups_work_as_before(release):
    assert_kept(release.run_tests("integration/backups/test_backups.py"))


def test_signatures_and_audit_lines_are_as_before(release):
    assert_kept(release.run_tests("integration/api/test_authentication.py", "integration/api/test_audit_lines.py"))
