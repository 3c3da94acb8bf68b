"""`trizone logs` and `trizone stop` on a data directory that the test prepares."""

import subprocess

import pytest

from trizone.__main__ import main
from trizone.operator_tools.launcher import background
from trizone.operator_tools.launcher.logs import LogReader
from trizone.toolkit.local.data_directory import ClusterFile, DataDirectory, RunFile


@pytest.fixture
def directory(tmp_path):
    directory = DataDirectory(tmp_path)
    directory.lock()
    directory.write_cluster(ClusterFile("c", "us-east-1", ["a"], 1))
    yield directory
    directory.unlock()


def test_logs_are_merged_by_time_and_tracebacks_stay_together(directory, capsys):
    (directory.logs / "router-1.log.1").write_text("2026-01-01T00:00:00.000Z zero\n2026-01-01T00:00:01.000Z one\n")
    (directory.logs / "router-1.log").write_text("2026-01-01T00:00:03.000Z three\nTraceback \x1b[2J\n")
    (directory.logs / "node.log").write_text('{"time":"2026-01-01T00:00:02.000Z", two\n2026-01-01T00:00:04.000Z four\n')
    assert main(["logs", "-n", "5", "--data", str(directory)]) == 0
    endings = [line.split()[-1] for line in capsys.readouterr().out.splitlines()]
    assert endings == ["one", "two", "three", r"\x1b[2J", "four"]
    assert main(["logs", "ruoter-1", "--data", str(directory)]) == 2
    assert "Did you mean router-1?" in capsys.readouterr().err


def test_following_loses_no_line_to_a_rotation_or_a_partial_write(tmp_path):
    path = tmp_path / "node.log"
    path.write_text("the first line\nsec")
    reader = LogReader("node", path)
    assert [line.text for line in reader.read()] == ["the first line"]
    (tmp_path / "node.log.1").write_text("the first line\nsecond\n")
    path.write_text("third\n")
    assert [line.text for line in reader.read()] == ["second", "third"]


def test_stop_spares_a_process_that_only_has_the_launcher_s_id(directory, monkeypatch):
    monkeypatch.setattr(background, "LOCK_TIMEOUT_S", 0)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as bystander:
        directory.write_run(RunFile("http://127.0.0.1:1", bystander.pid))
        assert main(["stop", "--data", str(directory)]) == 1
    assert bystander.returncode == 0
