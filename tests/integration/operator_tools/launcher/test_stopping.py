"""`trizone stop` after Ctrl-Z, and after the data directory was deleted, moved or replaced."""

import os
import shutil
import signal

import pytest

from tests.support.launching import called, finished, is_alive, pids_of, running
from trizone.toolkit.local.data_directory import DataDirectory

REGIONS = ("--regions", "us-east-1,eu-west-1")


def port_of(up):
    return up.endpoint().rpartition(":")[2]


def suspend(pid):
    os.kill(pid, signal.SIGSTOP)


def stop(*options):
    stopped = called("stop", *map(str, options))
    assert (stopped.returncode, stopped.stdout) == (0, "Trizone has stopped.\n"), stopped.stderr


def test_a_suspended_server_is_stopped_by_its_port():
    with running("--single-process", "--port", "0") as up:
        port = port_of(up)
        suspend(up.process.pid)
        stop("--port", port)
        assert up.process.wait(10) == 0


@pytest.mark.rotating
def test_a_cluster_whose_folder_was_deleted_is_stopped_by_its_port(tmp_path):
    data = tmp_path / "data"
    with running("--data", str(data), "--port", "0") as up:
        port = port_of(up)
        pids = pids_of(data)
        suspend(up.process.pid)  # or it might end by itself first
        shutil.rmtree(data)
        stop("--port", port)
        assert up.process.wait(10) == 0
    assert not any(map(is_alive, pids.values()))
    assert not data.exists()


@pytest.mark.slow
def test_suspended_children_need_no_killing(tmp_path):
    with running("--data", str(tmp_path), "--port", "0") as up:
        up.endpoint()
        for pid in (*pids_of(tmp_path).values(), up.process.pid):
            suspend(pid)
        stop("--data", tmp_path)
    assert "did not stop" not in (tmp_path / "logs" / "launcher.log").read_text()


@pytest.mark.slow
@pytest.mark.parametrize(("name", "options"), [("data", REGIONS), ("moved", ())], ids=["regions", "new name"])
def test_a_detached_cluster_whose_folder_was_moved_is_stopped_by_either_name(tmp_path, name, options):
    data = tmp_path / "data"
    assert finished("up", "--detach", "--data", str(data), "--port", "0", *options, timeout=90).returncode == 0
    launcher = DataDirectory(data / "eu-west-1" if options else data).run_file().launcher
    try:
        suspend(launcher)
        data.rename(tmp_path / "moved")
        stop("--data", tmp_path / name)
        assert not is_alive(launcher)
    finally:
        if is_alive(launcher):
            os.kill(launcher, signal.SIGKILL)


@pytest.mark.slow
def test_a_cluster_ends_without_its_folder_and_spares_the_next_one_there(tmp_path):
    data = tmp_path / "data"
    with running("--data", str(data), "--port", "0") as first:
        first.endpoint()
        suspend(first.process.pid)
        shutil.rmtree(data)
        with running("--data", str(data), "--port", "0") as second:
            second.endpoint()
            os.kill(first.process.pid, signal.SIGCONT)
            first.line_with("was deleted or moved, so Trizone stopped")
            assert first.process.wait(10) == 1
            assert DataDirectory(data).run_file().launcher == second.process.pid
            assert "stopped" not in (data / "logs" / "launcher.log").read_text()
