"""`make drill` on a machine without Docker."""

import pytest

from tests.support.drills import DrillCommand, fetch, printed_address
from trizone.cluster.system.processes import is_running
from trizone.toolkit.local.data_directory import DataDirectory

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


def test_without_docker_a_drill_passes_after_an_interrupted_one(tmp_path):
    drill = DrillCommand(tmp_path / "my drill", PATH=str(tmp_path), TRIZONE_FAULTS="off", AWS_REGION="elsewhere")
    try:
        with drill.killed_after("does not answer"):
            interrupted = DataDirectory(drill.folder / "drill-cluster" / "us-east-1").run_file()
        output = drill.pass_with_two_regions()
        assert "Docker is not installed, so the drill runs on local processes" in output
        assert interrupted
        assert not is_running(interrupted.launcher)
    finally:
        drill.make("drill-stop")
    with pytest.raises(OSError, match="refused"):
        fetch(printed_address(output, "Endpoint us-east-1"))
    assert sorted(each.name for each in drill.folder.iterdir()) == [
        "drill-report.html",
        "drill-report.json",
        "drill.lock",
    ]
