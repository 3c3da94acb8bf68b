"""The files beside deploy/compose.yaml, started and used."""

import os
import subprocess
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import BotoCoreError, ClientError

from tests.compose.engine import Project, docker
from tests.compose.ledger import TABLE, connect, create
from tests.support.programs import needs
from tests.support.waiting import eventually
from trizone.__main__ import main

pytestmark = [
    pytest.mark.skipif(
        "DOCKER_HOST" not in os.environ, reason="as root, run tools/system-packages full; make test-compose"
    ),
    needs("docker"),
    pytest.mark.slow,
    pytest.mark.timeout(300),
]


@pytest.fixture
def project(request: pytest.FixtureRequest) -> Iterator[Project]:
    """The compose file that the test names, up; it leaves nothing behind."""
    project = Project(f"deploy/compose.{request.param}.yaml")
    project.end()
    try:
        project("up", "--build", "--detach", "--wait", "--wait-timeout", "180")
        yield project
    finally:
        project.end()


def _client(project: Project, router: str, port: int, region: str = "us-east-1") -> Any:
    file = project("exec", "-T", router, "cat", "/cluster/admin.toml")
    (credentials,) = tomllib.loads(file)["users"]["admin"]["keys"].items()
    return connect(f"http://127.0.0.1:{port}", credentials, region=region)


@pytest.mark.parametrize("project", ["small"], indirect=True)
def test_the_small_cluster_serves(project: Project) -> None:
    client = _client(project, "router", 8000)
    create(client)
    client.put_item(TableName=TABLE, Item={"id": {"S": "a"}})
    assert client.get_item(TableName=TABLE, Key={"id": {"S": "a"}}, ConsistentRead=True)["Item"] == {"id": {"S": "a"}}


def test_the_encrypted_cluster_stores_no_plain_value(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    keys = tmp_path / "keys/encryption.keys"
    assert main(["key", "create", "--file", str(keys)]) == 0
    subprocess.run(["chown", "-R", "10001", keys.parent], check=True)
    monkeypatch.setenv("TRIZONE_KEYS", str(keys.parent))
    monkeypatch.setenv("TRIZONE_VOLUME_IS_ENCRYPTED", "true")
    project = Project("deploy/compose.yaml", "deploy/compose.encrypted.yaml")
    item = {"id": {"S": "a"}, "note": {"S": "marker-of-a-value"}}
    project.end()
    try:
        project("up", "--build", "--detach", "--wait", "--wait-timeout", "180")
        client = _client(project, "router", 8000)
        create(client)
        client.put_item(TableName=TABLE, Item=item)
        assert client.get_item(TableName=TABLE, Key={"id": {"S": "a"}}, ConsistentRead=True)["Item"] == item
        for zone in "abc":
            search = "grep -rl marker-of-a-value /data; find /data -name encrypted -printf '%f '"
            found = docker("exec", project.container(f"storagenode-{zone}"), "sh", "-c", search).split()
            assert found == ["encrypted"] * len(project.containers(f"storagenode-{zone}"))
    finally:
        project.end()


@pytest.mark.parametrize("project", ["regions"], indirect=True)
def test_two_regions_share_a_table(project: Project) -> None:
    here = _client(project, "us-router", 8001)
    there = _client(project, "eu-router", 8002, "eu-central-1")
    here.create_table(
        TableName=TABLE,
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
    )
    here.get_waiter("table_exists").wait(TableName=TABLE, WaiterConfig={"Delay": 1})
    here.update_table(TableName=TABLE, ReplicaUpdates=[{"Create": {"RegionName": "eu-central-1"}}])

    def active() -> bool:
        replicas = here.describe_table(TableName=TABLE)["Table"].get("Replicas", [])
        return [replica["ReplicaStatus"] for replica in replicas if replica["RegionName"] == "eu-central-1"] == [
            "ACTIVE"
        ]

    eventually(active, timeout=60, step=0.2)
    here.put_item(TableName=TABLE, Item={"id": {"S": "from here"}})
    there.put_item(TableName=TABLE, Item={"id": {"S": "from there"}})
    assert eventually(lambda: _has(there, "from here") and _has(here, "from there"), timeout=60, step=0.2)


@pytest.mark.parametrize("project", ["regions"], indirect=True)
def test_three_regions_share_a_strongly_consistent_table(project: Project) -> None:
    regions = {"us": "us-east-1", "eu": "eu-central-1", "ap": "ap-northeast-1"}
    here, *others = (_client(project, f"{name}-router", 8001 + at, regions[name]) for at, name in enumerate(regions))
    here.create_table(
        TableName=TABLE,
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    here.get_waiter("table_exists").wait(TableName=TABLE, WaiterConfig={"Delay": 1})
    updates = [{"Create": {"RegionName": regions[name]}} for name in ("eu", "ap")]
    here.update_table(TableName=TABLE, MultiRegionConsistency="STRONG", ReplicaUpdates=updates)
    for client in (here, *others):
        client.get_waiter("table_exists").wait(TableName=TABLE, WaiterConfig={"Delay": 1})
    here.put_item(TableName=TABLE, Item={"id": {"S": "from here"}})
    assert [_has(client, "from here") for client in others] == [True, True]


def _has(client: Any, name: str) -> bool:
    try:
        return "Item" in client.get_item(TableName=TABLE, Key={"id": {"S": name}}, ConsistentRead=True)
    except BotoCoreError, ClientError:
        return False
