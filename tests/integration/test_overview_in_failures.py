"""The value and colour of every tile of the overview, while real processes die and Prometheus watches."""

import json
import os
import shutil
import signal
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.integration.monitoring import TABLE, client_of, discover, load, make_table, scraping, targets_of
from tests.support.launching import pids_of, running, status_of
from tests.support.programs import needs
from tests.support.waiting import eventually
from tools.dashboards.__main__ import FOLDER
from tools.dashboards.viewer import DashboardViewer
from trizone.faults import Faults

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(400),
    needs("prometheus"),
]

OVERVIEW = json.loads((FOLDER / "trizone-overview.json").read_text())
REGION = "us-east-1"
A1, A2, B1, B2 = (f"{REGION}{each}" for each in ("a-1", "a-2", "b-1", "b-2"))
UNKNOWN = {"": ("unknown", "gray")}
WAIT_S = 70
POLL_S = 0.5


def zones(*running_nodes):
    colors = ("red", "orange", "green")
    counts = zip("abc", running_nodes, strict=True)
    return {f"{REGION}{zone} ({2 - count} down)": (count, colors[count]) for zone, count in counts}


def nodes(count, color):
    return {f"{count} of 6": (pytest.approx(count / 6), color)}


def down(*names):
    return dict.fromkeys(names, ("down", "red"))


HEALTHY = {
    "Clients are served": {"": ("ready, idle", "green")},
    "Availability": {"": (1, "green")},
    "Partitions without a serving leader": {"": (0, "green")},
    "Firing alerts": {"": ("none", "blue")},
    "Storage nodes": nodes(6, "green"),
    "Storage nodes up": zones(2, 2, 2),
    "Routers up": {"": (2, "green")},
    "Auto-admin": {"": ("leads", "green")},
    "Processes that are down": {"": ("none", "green")},
    "Degraded partitions": {"": (0, "green")},
    "Partitions that get a new replica": {"": (0, "blue")},
    "Replicas that do not work": {"": (0, "green")},
    "Impaired nodes": {"": ("none", "green")},
    "Broken links": {"": ("none", "green")},
}


def tiles_at(prometheus):
    """All tiles, named without their region, and without the address of a router or auto-admin."""
    viewer = DashboardViewer(f"http://{prometheus}", time.time())
    return {
        panel["title"]: {
            name.removeprefix(REGION).lstrip(": ").partition(" at ")[0]: tuple(tile)
            for name, tile in viewer.tiles(panel).items()
        }
        for panel in OVERVIEW["panels"]
        if panel["type"] == "stat"
    }


class WatchedCluster:
    """Has two Prometheus servers. One keeps its targets, and the other loses dead ones, as with Compose's DNS."""

    def __init__(self, folder, launcher, servers):
        self.data, self.servers = folder / "cluster", servers
        self._discovery, self._launcher = folder / "discovering", launcher
        self.processes = status_of(self.data)["processes"]
        self._dead = set()

    def shows(self, differences):
        expected = HEALTHY | differences
        for server in self.servers:
            deadline = time.monotonic() + WAIT_S
            while True:
                shown = tiles_at(server)
                ((free, color),) = shown.pop("Disk free").values()
                if shown == expected or time.monotonic() > deadline:
                    break
                time.sleep(POLL_S)
            assert shown == expected
            assert free == pytest.approx(shutil.disk_usage(self.data).free, rel=0.2)
            assert color == ("green" if free >= 5e9 else "orange" if free >= 1e9 else "red")

    @contextmanager
    def without_restarts(self):
        self._launcher.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._launcher.send_signal(signal.SIGCONT)
        self._dead.clear()
        self._discover()

    def kill(self, *names):
        for name in names:
            os.kill(pids_of(self.data)[name], signal.SIGKILL)
        self._dead.update(names)
        self._discover()

    def _discover(self):
        targets = {each["role"]: [] for each in self.processes}
        for process in self.processes:
            if process["name"] not in self._dead:
                targets[process["role"]].append(process["metrics"])
        discover(self._discovery, targets)

    def marks(self, server):
        viewer = DashboardViewer(f"http://{server}", time.time())
        return {
            source["name"]: {
                tuple(each.labels.get(tag) for tag in source["tagKeys"].split(",")) for each in viewer.series(source)
            }
            for source in OVERVIEW["annotations"]["list"]
        }

    def latest_items(self):
        panels = json.loads((FOLDER / "trizone-table.json").read_text())["panels"]
        (target,) = next(each["targets"] for each in panels if each["title"] == "Items")
        found = DashboardViewer(f"http://{self.servers[0]}", time.time(), seconds=0).series(target)
        return [value for each in found if each.name == f"{REGION} {TABLE}" for value in each.points.values()]


def lose_nodes(cluster, items):
    partitions = status_of(cluster.data)["partitions"]
    replicas = Counter(replica["node"] for each in partitions for replica in each["replicas"])
    all_degraded = {"Degraded partitions": {"": (len(partitions), "orange")}}
    cluster.kill(A1)
    cluster.shows(
        {
            "Storage nodes": nodes(5, "orange"),
            "Storage nodes up": zones(1, 2, 2),
            "Processes that are down": down(A1),
            "Degraded partitions": {"": (replicas[A1], "orange")},
        }
    )
    cluster.kill(A2)
    cluster.shows(
        {
            "Storage nodes": nodes(4, "orange"),
            "Storage nodes up": zones(0, 2, 2),
            "Processes that are down": down(A1, A2),
            **all_degraded,
        }
    )
    cluster.kill(B1, B2)
    cluster.shows(
        {
            "Clients are served": {"": ("no leaders", "red")},
            "Availability": {"": (0, "red")},
            "Partitions without a serving leader": {"": (len(partitions), "red")},
            "Firing alerts": {"TrizonePartitionWithoutLeader": ("page", "red")},
            "Storage nodes": nodes(2, "red"),
            "Storage nodes up": zones(0, 0, 2),
            "Processes that are down": down(A1, A2, B1, B2),
            "Replicas that do not work": {"leaderless": (len(partitions), "orange")},
            **all_degraded,
        }
    )
    assert cluster.latest_items() == [items]


def is_stalled(prometheus):
    time.sleep(POLL_S)
    return DashboardViewer(f"http://{prometheus}", time.time(), 0).series({"expr": "region:trizone_stalled:info"})


def lose_routers(cluster):
    routers = [each["name"] for each in cluster.processes if each["role"] == "router"]
    cluster.kill(*routers)
    cluster.shows(
        {
            "Clients are served": {"": ("no router", "red")},
            "Availability": {"": (0, "red")},
            "Routers up": {"": (0, "red")},
            "Processes that are down": down(*routers),
        }
    )


def lose_auto_admin(cluster):
    first, *others = (each["name"] for each in cluster.processes if each["role"] == "autoadmin")
    cluster.kill(first)
    cluster.shows({"Auto-admin": {"": ("member down", "orange")}, "Processes that are down": down("auto-admin")})
    cluster.kill(*others)
    blind = {
        "Auto-admin": {"": ("no leader", "red")},
        "Processes that are down": down("auto-admin"),
        "Degraded partitions": UNKNOWN,
        "Partitions that get a new replica": UNKNOWN,
    }
    cluster.shows(blind)
    cluster.kill(B1)
    cluster.shows(
        {
            **blind,
            "Storage nodes": nodes(5, "orange"),
            "Storage nodes up": zones(2, 1, 2),
            "Processes that are down": down("auto-admin", B1),
        }
    )


def test_every_tile_tells_the_truth(tmp_path):
    data = tmp_path / "cluster"
    size = ("--nodes-per-zone=2", "--routers=2", "--auto-admins=3", "--set=log_segment_bytes=4194304")
    with running("--port=0", f"--data={data}", *size) as up:
        client = client_of(up.endpoint())
        make_table(client)
        targets = targets_of(data)
        with scraping(tmp_path / "static", targets) as static, scraping(tmp_path / "discovering", targets) as other:
            cluster = WatchedCluster(tmp_path, up.process, (static, other))
            with load(client):
                cluster.shows({"Clients are served": {"": ("yes", "green")}})
            Faults(client.meta.endpoint_url, ("any", "any")).add("throttle", table=TABLE, seconds=0.1)
            items = client.scan(TableName=TABLE, Select="COUNT", ConsistentRead=True)["Count"]
            cluster.shows({})
            with ThreadPoolExecutor() as pool, cluster.without_restarts():
                lose_nodes(cluster, items)
                write = pool.submit(client.put_item, TableName=TABLE, Item={"pk": {"S": "waits"}})
                eventually(lambda: is_stalled(static), timeout=WAIT_S)
            write.result()
            for lose in (lose_routers, lose_auto_admin):
                cluster.shows({})
                with cluster.without_restarts():
                    lose(cluster)
            for marks in map(cluster.marks, cluster.servers):
                assert marks["Injected fault"] == {(REGION, "throttle", TABLE)}
                assert marks["Down"] >= {(REGION, name) for name in (A1, A2, B1, B2)}


def test_without_any_data_every_tile_is_unknown(tmp_path):
    with scraping(tmp_path, {}) as prometheus:
        assert tiles_at(prometheus) == dict.fromkeys((*HEALTHY, "Disk free"), UNKNOWN)
