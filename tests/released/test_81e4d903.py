"""The data of release 81e4d903 works with this version."""

from pathlib import Path

import pytest

from tests.released.checks import ROOT, run

RELEASE = Path(__file__).with_name("81e4d903")

pytestmark = pytest.mark.timeout(900)  # longer than the checks' own deadlines, which give better messages


@pytest.mark.slow
@pytest.mark.parametrize(
    "check", ["stopped", "killed", "killed --same-boot", "strong", "cluster-backup", "cluster-time"]
)
def test_released_data_is_read_in_full(check):
    assert "everything is there" in run(RELEASE / "check_stored.py", ROOT, *check.split())
