"""The data of release edb68f94 works with this version."""

from pathlib import Path

import pytest

from tests.released.checks import ROOT, run

RELEASE = Path(__file__).with_name("edb68f94")

# The timeout is longer than the checks' own deadlines, which give better messages.
pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.parametrize(
    "check", ["loading", "loading-replayed", "clocks", "clocks-replayed", "cluster-time", "doubtful-time"]
)
def test_released_data_is_read_in_full(check):
    assert f"{check}: everything is there" in run(RELEASE / "check_saved.py", ROOT, check)
