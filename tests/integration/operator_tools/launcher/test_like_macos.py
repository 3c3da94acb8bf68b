"""`trizone up` and the fixtures, in processes that lack Linux's calls (tests/support/like_macos)."""

import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import boto3
import pytest

from tests.support import like_macos
from tests.support.launching import finished, is_alive, pids_of, running
from tests.support.waiting import eventually

pytestmark = pytest.mark.extended

NODE = "us-east-1a-1"
TABLE = {
    "TableName": "orders",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
}
ITEM = {"id": {"S": "kept"}}
USERS_TEST = f"""
import os, resource, sys

def test_orders(trizone_cluster, trizone_client):
    assert sys.platform == "darwin" and not os.path.exists("/proc/self") and not hasattr(os, "fdatasync")
    assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] > 256
    trizone_client.create_table(**{TABLE})
    trizone_client.put_item(TableName="orders", Item={ITEM})
    trizone_cluster.restart("{NODE}")
    assert trizone_client.scan(TableName="orders", ConsistentRead=True)["Items"] == [{ITEM}]
    trizone_cluster.reset()
    assert trizone_client.list_tables()["TableNames"] == []
"""


@pytest.fixture(autouse=True)
def _like_macos(tmp_path, monkeypatch):
    temporary = tmp_path / ("long" * 30)
    temporary.mkdir()
    monkeypatch.setenv("TMPDIR", str(temporary))
    monkeypatch.setenv("PYTHONPATH", str(Path(like_macos.__file__).parent), prepend=os.pathsep)
    monkeypatch.setenv("LIKE_MACOS_SYNCS", str(tmp_path / "syncs"))


def client_of(endpoint):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client("dynamodb", endpoint_url=endpoint, region_name="us-east-1", **keys)


def succeed(*arguments):
    result = finished(*arguments)
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.mark.rotating
def test_the_fixtures_work(tmp_path):
    (tmp_path / "test_orders.py").write_text(USERS_TEST)
    result = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.slow
def test_a_cluster_survives_faults_its_launchers_death_and_a_reboot(tmp_path, monkeypatch):
    data = tmp_path / "data"
    data.mkdir()
    (data / ".DS_Store").touch()
    with running("--data", str(data), "--port", "0") as up:
        endpoint = up.endpoint()
        port, client = endpoint.rpartition(":")[2], client_of(endpoint)
        client.create_table(**TABLE)
        eventually(lambda: client.describe_table(TableName="orders")["Table"]["TableStatus"] == "ACTIVE")
        client.put_item(TableName="orders", Item=ITEM)
        synced = set(map(int, (tmp_path / "syncs").read_text().split()))
        assert {path.stat().st_ino for path in [data / "cluster.json", *data.rglob("*.segment")]} <= synced
        assert "is taken" in finished("up", "--ephemeral", "--port", port).stderr

        succeed("fault", "add", "kill", "--node", NODE, "--port", port)
        up.line_with("was killed by a fault")
        succeed("fault", "clear", "--port", port)
        pids = eventually(lambda: NODE in (found := pids_of(data)) and found)
        assert str(pids[NODE]) in succeed("status", "--json", "--port", port)

        os.kill(pids[NODE], signal.SIGSTOP)
        up.stop(signal.SIGKILL)
        try:
            eventually(lambda: not any(map(is_alive, pids.values())))
        finally:
            for pid in filter(is_alive, pids.values()):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)

    monkeypatch.setenv("LIKE_MACOS_BOOT", "second boot")
    for folder in [path for path in data.rglob("*") if path.is_dir()]:
        (folder / ".DS_Store").touch()
    for _ in ("after the crash", "after a stop"):
        try:
            succeed("up", "--detach", "--data", str(data), "--port", port)
            assert client_of(endpoint).scan(TableName="orders", ConsistentRead=True)["Items"] == [ITEM]
            pids = pids_of(data)
            succeed("stop", "--port", port)
            assert not any(map(is_alive, pids.values()))
        finally:
            finished("stop", "--data", str(data))
    assert {path.read_text() for path in data.rglob("boot")} == {"second boot"}


@pytest.mark.parametrize("use", ["import trizone.__main__", "import trizone.pytest_plugin; trizone.Cluster"])
def test_windows_is_told_what_to_use(use, monkeypatch):
    monkeypatch.delenv("PYTHONPATH")
    program = f"import pytest, sys; sys.platform = 'win32'; sys.modules['fcntl'] = None; {use}"
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60)
    assert result.stderr.endswith("use its container image, or install it in WSL.\n")
