"""The data and a user's program of release edc96e61 work with this version."""

from pathlib import Path

import pytest

from tests.released.checks import ROOT, run

RELEASE = Path(__file__).with_name("edc96e61")

# The timeout is longer than the checks' own deadlines, which give better messages.
pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize(
    "check",
    [
        *("killed", "power-cut", "encrypted", "strong"),
        *("zone-away", "two-nodes", "two-nodes-power-cut"),
        *("archive-backup", "archive-partial", "archive-time"),
    ],
)
def test_released_data_is_read_in_full(check):
    assert f"{check}: everything is there" in run(RELEASE / "check_large.py", ROOT, check)


def test_released_program_runs():
    assert "..... " in run(RELEASE / "program.py")
