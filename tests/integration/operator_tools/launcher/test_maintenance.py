"""An operator shrinks a cluster, grows it again on the old folders, and holds and finishes an upgrade."""

import json
import os
import signal

import pytest

from tests.integration.backups.sites import Site
from tests.integration.operator_tools.launcher.calls import create_table, found, put
from tests.support.launching import pids_of
from tests.support.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]

RUNNING, DEAD = "us-east-1a-2", "us-east-1b-2"


def test_decommissioned_nodes_stay_out_until_they_are_started_again(tmp_path, capsys):
    site, data = Site(tmp_path, capsys), tmp_path / "data"

    def ids():
        return {node["name"]: node["id"] for node in json.loads(site.command("node", "list", "--json"))}

    with site.cluster("data", "--nodes-per-zone=2", "--routers=1", "--set=rejoin_after_removal=true") as client:
        create_table(client)
        put(client, "kept")
        site.command("node", "can-stop", RUNNING, "us-east-1a-1", "--wait=60")
        assert "no node left" in site.command("node", "decommission", RUNNING, "us-east-1a-1", code=1)
        before, pids = ids(), pids_of(data)
        os.kill(pids[DEAD], signal.SIGSTOP)
        try:
            assert f"{DEAD} does not answer" in site.command("node", "can-stop", RUNNING, "us-east-1a-1", code=1)
            assert "rebuilt from others" in site.command("node", "decommission", RUNNING, DEAD)
            assert "removed before" in site.command("node", "decommission", RUNNING)
            assert ids().keys() == before.keys() - {RUNNING, DEAD}
        finally:
            os.kill(pids[DEAD], signal.SIGKILL)
        os.kill(pids[RUNNING], signal.SIGKILL)  # the launcher starts both again
        eventually(lambda: ids().keys() == before.keys())
        assert {name for name, id_ in ids().items() if id_ != before[name]} == {RUNNING, DEAD}
        set_aside = {json.loads(each.read_text())["node"] for each in data.rglob("set-aside-1/identity.json")}
        assert set_aside == {before[RUNNING], before[DEAD]}
        site.command("node", "can-stop", "us-east-1c-1", "--wait=60")
        site.command("node", "decommission", "us-east-1a-1", "us-east-1b-1")
        assert found(client, "kept")


def test_a_hold_outlasts_the_setting_and_ends_without_a_restart(tmp_path, capsys):
    site = Site(tmp_path, capsys)
    with site.cluster("data", "--routers=1", "--set=feature_level_max=55"):
        assert "feature_level_max = 55" in site.command("cluster", "upgrade", "finish", code=1)
        site.command("cluster", "upgrade", "hold", "--endpoint", site.endpoint, alone=True)
    with site.cluster("data", "--routers=1", "--unset=feature_level_max"):
        assert "Upgrades are held" in site.command("status")
        (state,) = json.loads(site.command("cluster", "upgrade", "finish", "--json"))
        assert state["feature_level"] == state["newest_level"] > 55
