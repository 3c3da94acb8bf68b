"""Each release's data is whole after a kill during its lift to the floor, a second start, and a third."""

import shlex
import sys
from pathlib import Path

import pytest

from tests.released.checks import ROOT, run

HERE = Path(__file__).parent
CHECKS = {
    "49acb17": ("check_data.py", HERE / "49acb17/data/killed.tar.xz", HERE / "49acb17/data/killed.json.xz"),
    "288832b": ("check_archives.py", "mid-split"),
    "81e4d903": ("check_stored.py", "killed"),
    "9000b285": ("check_kept.py", "killed"),
    "edb68f94": ("check_saved.py", "loading"),
    "94c48c3d": ("check_held.py", "killed"),
    "edc96e61": ("check_large.py", "killed"),
}

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.mark.skipif(sys.platform != "linux", reason="finds the processes in /proc")
@pytest.mark.parametrize("release", list(CHECKS)[::-1])
def test_released_data_survives_a_kill_during_the_lift(release, tmp_path):
    (programs := tmp_path / ".venv/bin").mkdir(parents=True)
    marker = tmp_path / "was killed"
    stand_in = ["env", f"PYTHONPATH={ROOT}", sys.executable, "-m", "tests.released.interrupted_lift", str(marker)]
    (programs / "trizone").write_text(f'#!/bin/sh\nexec {shlex.join(stand_in)} "$@"\n')
    (programs / "trizone").chmod(0o755)
    script, *arguments = CHECKS[release]
    assert "everything is there" in run(HERE / release / script, tmp_path, *arguments)
    assert marker.exists()
