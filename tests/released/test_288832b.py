"""The data, the interface and a user's program of release 288832b work with this version."""

from pathlib import Path

import pytest

from tests.released.checks import ROOT, free_ports, run

RELEASE = Path(__file__).with_name("288832b")

pytestmark = pytest.mark.timeout(900)  # longer than the checks' own deadlines, which give better messages


@pytest.mark.parametrize(
    ("archive", "restart"),
    [
        ("prepares", "machine"),
        *(
            pytest.param(archive, "machine", marks=pytest.mark.slow)
            for archive in ("split", "mid-split", "regions", "cluster-backup", "cluster-latest", "exports")
        ),
        *(pytest.param(archive, "process", marks=pytest.mark.slow) for archive in ("mid-split", "prepares")),
    ],
)
def test_released_data_is_read_in_full(archive, restart):
    options = ["--same-boot"] if restart == "process" else []
    assert f"{archive}: everything is there" in run(RELEASE / "check_archives.py", ROOT, archive, *options)


@pytest.mark.slow
def test_released_interface_is_kept():
    assert "Everything is there" in run(RELEASE / "check_names.py", ROOT, "--port", free_ports(4))


@pytest.mark.slow
def test_released_program_runs():
    assert "........ " in run(RELEASE / "program.py")
