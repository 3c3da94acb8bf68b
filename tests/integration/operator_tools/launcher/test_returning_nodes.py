"""`trizone up` gets over nodes that are killed again and again, or that return after a recovery gave them up."""

import os
import shutil
import signal

import pytest

from tests.integration.operator_tools.launcher.calls import connect, create_table, found, put
from tests.support.launching import called, pids_of, running
from tests.support.waiting import eventually
from trizone.storagenode.storage.stop_files import UNSTEADY_MAX

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]
SURVIVOR, *LOST = NODES = [f"us-east-1{zone}-1" for zone in "abc"]


@pytest.mark.parametrize("number", [signal.SIGSYS, signal.SIGKILL])
def test_nodes_that_are_all_killed_again_and_again_keep_their_stores(tmp_path, number):
    def logs_say(text):
        return min((tmp_path / f"logs/{name}.log").read_text().count(text) for name in NODES)

    with running("--data", str(tmp_path), "--port", "0") as up:
        client = connect(up.endpoint())
        create_table(client)
        put(client, "old")
        while not logs_say("again and again"):
            starts = logs_say("starts with")
            assert starts < 4 * UNSTEADY_MAX
            for name in NODES:
                os.kill(pids_of(tmp_path)[name], number)
            eventually(lambda starts=starts: logs_say("starts with") > starts, "all nodes start again", timeout=60)
        assert logs_say("its stores are checked, and kept")
        assert found(client, "old")


def test_one_start_is_enough_for_nodes_that_a_recovery_has_given_up(tmp_path):
    data = tmp_path / "data"
    options = "--data", str(data), "--port", "0"
    with running(*options) as up:
        client = connect(up.endpoint())
        create_table(client)
        put(client, "old")
        eventually(lambda: called("status", "--check", *options[:2]).returncode == 0, "it is healthy", step=0.5)
        for name in LOST:
            os.kill(pids_of(data)[name], signal.SIGSTOP)
        recovery = called("cluster", "recover", *LOST, "--unsafe", *options[:2])
        assert recovery.returncode == 0, recovery.stderr
        shutil.copy(data / "run.json", tmp_path)
        for name in LOST:
            (data / f"config/{name}.toml").write_text("unreadable")  # so that it does not return yet
            os.kill(pids_of(data)[name], signal.SIGKILL)
    shutil.copy(tmp_path / "run.json", data)  # as a launcher that was killed leaves it
    with running(*options) as up:
        assert found(connect(up.endpoint()), "old")
        eventually(lambda: all((data / f"nodes/{name}/set-aside-1").is_dir() for name in LOST), "they start anew")
        assert called("status", "--check", "--wait", "120", *options[:2]).stdout == "healthy\n"
        assert not [line for line in up.lines if "--accept-loss" in line or "tried again" in line]
