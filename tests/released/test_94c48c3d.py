"""The data of release 94c48c3d works with this version."""

from pathlib import Path

import pytest

from tests.released.checks import ROOT, run

RELEASE = Path(__file__).with_name("94c48c3d")

# The timeout is longer than the checks' own deadlines, which give better messages.
pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize(
    "check",
    [
        *("killed", "killed-replayed", "scheduled-backup", "archive-time"),
        *("recovered", "recovered-replayed", "original"),
        *("refilled", "refilled-replayed", "went-back"),
    ],
)
def test_released_data_is_read_in_full(check):
    assert f"{check}: everything is there" in run(RELEASE / "check_held.py", ROOT, check)
