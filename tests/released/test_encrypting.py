"""The nodes' data of older releases is encrypted in place, although the nodes are killed, and backups are restored."""

import json
import lzma
import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from bench.harness.calls import prepare
from bench.harness.server import running_cluster
from tests.released.checks import ROOT
from tests.support.launching import version_at
from tests.support.waiting import eventually

HERE = Path(__file__).parent
MARKER = b'{"S":"'
"""Every item has a string attribute, and nothing else on a node has this form."""
SECONDS = 180

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.fixture
def checks(monkeypatch):
    monkeypatch.setattr(sys, "path", [str(HERE / "288832b"), *sys.path])
    import check_archives

    return check_archives


def plain_files(nodes):
    return [path for node in nodes for path in node.rglob("*") if path.is_file() and MARKER in path.read_bytes()]


def kill_while_encrypting(node):
    """The launcher starts it again."""
    eventually(lambda: any(node.glob("partitions.staged/*/data.mdb")), timeout=SECONDS, step=0.005)
    assert not (node / "encrypted").exists()
    processes = json.loads((node.parents[1] / "run.json").read_text())["processes"]
    (pid,) = (each["pid"] for each in processes if each["name"] == node.name)
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize(("release", "name"), [("49acb17", "small"), ("288832b", "split"), ("288832b", "mid-split")])
def test_released_data_is_encrypted_in_place(checks, release, name, tmp_path):
    base, data = checks.base, HERE / release / "data"
    expected = base.parsed(lzma.decompress((data / f"{name}.json.xz").read_bytes()).decode())
    base.unpack(data / f"{name}.tar.xz", tmp_path, same_boot=False)
    nodes = sorted(path.parent for path in tmp_path.glob("data/nodes/*/identity.json"))
    assert plain_files(nodes)
    cluster = base.Cluster(ROOT / ".venv/bin/trizone", tmp_path, list(expected["regions"]), expected["secrets"])
    encrypting = ["--encryption-key-file", str(tmp_path / "data-keys"), "--set", "log_keep_seconds=2"]
    with base.running(cluster, 0, [*expected["arguments"], *encrypting]):
        with ThreadPoolExecutor() as threads:  # either node may be first
            list(threads.map(kill_while_encrypting, nodes[:2]))
        eventually(lambda: all((node / "encrypted").exists() for node in nodes), timeout=SECONDS, step=0.005)
    assert not plain_files(nodes)
    with base.running(cluster, 0, [*expected["arguments"], *encrypting]):
        if release == "49acb17":
            assert not checks.settled(lambda: base.differences(expected, base.read_cluster(cluster, expected)), SECONDS)
        else:
            checks.run_commands(cluster, expected["commands"])
            assert not checks.settled(partial(checks.stored_differences, cluster, expected), SECONDS)


@pytest.mark.parametrize(
    ("release", "flags", "refusal"),
    [
        ("288832b", ["--encryption-key-file", "{folder}/keys"], "needs a release after 0.2.0"),
        ("94c48c3d", ["--set", "large_store_bytes=1"], "needs release 0.7.0"),
    ],
    ids=["encrypted", "deflated"],
)
def test_a_release_refuses_a_newer_folder_without_its_catalog_and_changes_nothing(tmp_path, release, flags, refusal):
    old = version_at(release, tmp_path / "old")
    with running_cluster(tmp_path / "data", [flag.format(folder=tmp_path) for flag in flags]) as (endpoint, _):
        prepare(endpoint.rstrip("/"), "table")
    node = next(tmp_path.glob("data/nodes/*/identity.json")).parent
    (node / "catalog").unlink()

    def files():
        return {path: hash(path.read_bytes()) for path in node.rglob("*") if path.is_file()}

    before, cluster_id = files(), json.loads((node / "identity.json").read_text())["cluster_id"].split()[0]
    command = [*old[:-1], "trizone.storagenode"]
    settings = {"data": str(node), "cluster_id": cluster_id, "zone": "a", "name": node.name}
    settings |= {"listen": "127.0.0.1:0", "metrics_listen": "127.0.0.1:0"}
    with socket.create_server(("127.0.0.1", 0)) as silent:
        settings["auto_admins"] = f"127.0.0.1:{silent.getsockname()[1]}"
        environment = os.environ | {f"TRIZONE_{name.upper()}": value for name, value in settings.items()}
        ended = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path, env=environment)
    assert (ended.returncode, refusal in ended.stderr) == (2, True), ended.stderr
    assert files() == before


@pytest.mark.parametrize("name", ["split", "cluster-backup", "cluster-latest"])
def test_released_backups_are_restored_in_an_encrypted_cluster(checks, name, tmp_path):
    base, data = checks.base, HERE / "288832b" / "data"
    expected = base.parsed(lzma.decompress((data / f"{name}.json.xz").read_bytes()).decode())
    base.unpack(data / f"{expected['archive']}.tar.xz", tmp_path, same_boot=False)
    cluster = base.Cluster(ROOT / ".venv/bin/trizone", tmp_path, list(expected["regions"]), expected["secrets"])
    with base.running(cluster, 0, [*expected["arguments"], "--encryption-key-file", str(tmp_path / "data-keys")]):
        checks.run_commands(cluster, expected["commands"])
        assert not checks.settled(partial(checks.stored_differences, cluster, expected), SECONDS)
        eventually(
            lambda: all(each["encryption"] != "off" for each in json.loads(cluster.command("tables", "--json"))),
            timeout=SECONDS,
            step=0.005,
        )
        dynamodb = cluster.client(checks.HOME)
        for restore in [each for each in expected["restores"] if not each["expires"]]:
            getattr(dynamodb, restore["operation"])(TargetTableName=restore["name"], **restore["parameters"])
            assert not checks.settled(partial(checks.restore_differences, dynamodb, restore), SECONDS)
