"""The data of release 49acb17 works with this version."""

from pathlib import Path

import pytest

from tests.released.checks import ROOT, run

RELEASE = Path(__file__).with_name("49acb17")

pytestmark = pytest.mark.timeout(600)  # longer than the checks' own deadlines, which give better messages


@pytest.mark.slow
@pytest.mark.parametrize(
    ("archive", "restart"),
    [
        ("killed", "machine"),
        ("regions", "machine"),
        ("killed", "process"),
        ("stopped", "machine"),
        ("small", "machine"),
        ("small", "process"),
        ("moved", "machine"),
        ("moved", "process"),
    ],
)
def test_released_data_is_read_in_full(archive, restart):
    files = [RELEASE / "data" / f"{archive}.{kind}.xz" for kind in ("tar", "json")]
    options = ["--same-boot"] if restart == "process" else []
    assert "everything is there" in run(RELEASE / "check_data.py", ROOT, *files, *options)
