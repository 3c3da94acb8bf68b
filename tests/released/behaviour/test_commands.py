"""The last release's examples, and its tests of the command line, pass with this version."""

import pytest

from tests.released.behaviour.comparison import TIMEOUT_S, assert_kept

pytestmark = [pytest.mark.slow, pytest.mark.timeout(TIMEOUT_S)]


def test_the_examples_run_as_before(release):
    assert_kept(release.run_tests("integration/test_examples.py", "integration/vectors/test_docs.py"))


def test_the_launcher_works_as_before(release):
    assert_kept(
        release.run_tests(
            "integration/operator_tools/launcher/test_launcher.py",
            "integration/operator_tools/launcher/test_ephemeral.py",
        )
    )


def test_table_commands_work_as_before(release):
    assert_kept(
        release.run_tests("integration/vectors/test_commands.py", "integration/data_tools/design/test_check.py")
    )
