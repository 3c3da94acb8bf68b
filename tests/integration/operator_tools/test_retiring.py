"""On servers, `status --check` misses each stopped router and replicator until `cluster retire` names it."""

import json
import subprocess
from contextlib import ExitStack

import pytest

from tests.support.launching import called, trizone_command
from tests.support.waiting import eventually
from trizone.cluster.catalog.convert import record_from_wire
from trizone.cluster.catalog.records import merge_records
from trizone.cluster.catalog.roster import ROSTER, ROSTERS
from trizone.cluster.wire.common_pb2 import CatalogUpdate
from trizone.errors import UnreachableError
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import SettingsFiles
from trizone.toolkit.local.ports import choose

pytestmark = pytest.mark.extended


class Servers:
    """Processes that are started one by one, each from the cluster's settings file and one of its own."""

    def __init__(self, folder, stack):
        self.folder, self.stack, self.processes = folder, stack, {}
        self.admin = f"127.0.0.1:{choose({'admin': ('listen',)}, {})['admin']['listen']}"
        self.shared = self.write("cluster", cluster_id="a-cluster")
        self.target = "--config", self.shared, "--config", self.write("operator", auto_admins=[self.admin])

    def write(self, stem, **settings):
        path = self.folder / f"{stem}.toml"
        path.write_text("".join(f"{name} = {json.dumps(value)}\n" for name, value in settings.items()))
        return str(path)

    def start(self, key, role, **settings):
        command = trizone_command(role, "--config", self.shared, "--config", self.write(key, **settings))
        process = self.processes[key] = self.stack.enter_context(subprocess.Popen(command))
        self.stack.callback(process.kill)

    def start_admin(self):
        archive = (self.folder / "archive").as_uri()
        self.start("admin", "autoadmin", listen=self.admin, data=str(self.folder / "admin"), archive=archive)

    def join(self, key, role, **settings):
        self.start(key, role, listen="127.0.0.1:0", auto_admins=[self.admin], **settings)

    def stop(self, key):
        self.processes[key].terminate()
        self.processes[key].wait()

    def missed(self):
        """Return the subjects of the findings that a retirement would end."""
        causes = json.loads(called("status", "--check", "--json", *self.target).stdout)["causes"]
        return sorted(each["subject"] for each in causes if "trizone cluster retire" in each.get("remedy", ""))

    def retire(self, *names):
        return called("cluster", "retire", *names, *self.target)


def test_stopped_routers_and_replicators_are_missed_until_they_are_retired(tmp_path):
    with ExitStack() as stack:
        servers = Servers(tmp_path, stack)
        servers.start_admin()
        servers.join("node", "storagenode", name="a-1", zone="a", data=str(tmp_path / "node"))
        servers.join("first", "router")
        servers.join("second", "router")
        servers.join("replicator", "replicator", name="bridge")
        eventually(lambda: roster(servers) == {"router/router": 2, "replicator/bridge": 1}, timeout=60, step=0.5)
        assert servers.missed() == []
        refused = servers.retire("bridge")
        assert (refused.returncode, "Stop a process before you retire it." in refused.stderr) == (1, True)

        for key in ("second", "replicator", "admin"):
            servers.stop(key)
        servers.start_admin()
        eventually(lambda: servers.missed() == ["bridge", "router"], timeout=60)
        assert servers.retire("bridge", "misspelled").returncode == 1
        servers.join("replicator", "replicator", name="bridge")
        eventually(lambda: servers.missed() == ["router"], timeout=60)

        assert servers.retire("router").returncode == 0
        eventually(lambda: roster(servers) == {"router/router": 1, "replicator/bridge": 1}, timeout=60, step=0.5)
        assert servers.missed() == []


def roster(servers):
    """Return the roster in the catalog, or None while there is none or no process answers."""
    try:
        survey = connect(SettingsFiles(list(servers.target[1::2]))).survey()
    except UnreachableError:
        return None
    records = merge_records({}, map(record_from_wire, CatalogUpdate.FromString(survey.catalog).records))
    return ROSTERS.get(records, ROSTER)
