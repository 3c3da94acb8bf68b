"""The conformance tests against real processes, of which one storage node died before the first table existed."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.endpoint import connect, new_table
from tests.support.launching import finished, running, status_of
from tests.support.waiting import eventually

SUITE = Path(__file__).parents[1] / "conformance"


@pytest.mark.timeout(1200)
@pytest.mark.slow
def test_conformance_on_two_zones_and_three_replicas_after_the_return(tmp_path):
    data = tmp_path / "data"
    with running("--data", str(data), "--port", "0") as up:
        endpoint = up.endpoint()
        killed = finished("fault", "add", "kill", "--node", "us-east-1a-1", "--data", str(data))
        assert killed.returncode == 0, killed.stderr
        command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", SUITE, "--url", endpoint]
        tested = subprocess.run(command, cwd=SUITE.parents[1], capture_output=True, text=True, check=False)
        assert tested.returncode == 0, tested.stdout[-20_000:]
        connect(endpoint).create_table(**new_table("stays", "p:S"))

        def states():
            return {partition["state"] for partition in status_of(data)["partitions"]}

        assert "ok" not in states()
        assert finished("fault", "clear", "--data", str(data)).returncode == 0
        eventually(lambda: states() == {"ok"}, timeout=120)
