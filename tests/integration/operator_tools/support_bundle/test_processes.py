"""`trizone support-bundle` on real processes with TLS, signatures and encryption: whole, half dead, and older."""

import json
import os
import signal
import subprocess
import time
from contextlib import contextmanager, suppress

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.integration.operator_tools.support_bundle.bundles import collected
from tests.support.launching import called, finished, is_alive, pids_of, running, trizone_command
from tests.support.waiting import eventually
from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.process_report import VERSION
from trizone.toolkit.local.ports import choose

pytestmark = pytest.mark.rotating

NODES = {"us-east-1a-1", "us-east-1b-1", "us-east-1c-1"}
ROUTERS = {"router-1", "router-2"}
ADMIN_KEY, ADMIN_SECRET = "TRIZEXAMPLEEXAMPLE01", "planted-admin-secret"
SECRET_SETTINGS = {
    "join_token": "planted-join-token",
    "s3_access_key_id": "planted-s3-key",
    "s3_secret_access_key": "planted-s3-secret",
    "trigger_access_key_id": "planted-trigger-key",
    "trigger_secret_access_key": "planted-trigger-secret",
}
PARTITION_KEY, SORT_KEY, VALUE, NUMBER = "planted-partition-key", "planted-sort-key", "planted-value", "8675309.4242"


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    """The data directory of a running cluster that has served, refused and split at the planted item."""
    folder = tmp_path_factory.mktemp("bundle")
    data = folder / "data"
    (folder / "users.toml").write_text(f'[users.root]\nadmin = true\nkeys = {{ {ADMIN_KEY} = "{ADMIN_SECRET}" }}\n')
    (folder / "users.toml").chmod(0o600)
    settings = {
        **SECRET_SETTINGS,
        "page_origins": "https://ada:planted-password@example.com",
        "capture_values": "true",
        "slow_request_seconds": "0.000001",
    }
    with running(
        *("--port", "0", "--data", str(data), "--routers", "2", "--tls", "--auth", "enforce", "--encrypt"),
        *("--credentials", str(folder / "users.toml"), "--key-file", str(folder / "access.key")),
        *("--encryption-key-file", str(folder / "tables.keys")),
        *(f"--set={name}={value}" for name, value in settings.items()),
    ) as up:
        plant_item(up.endpoint(), data)
        yield data


def plant_item(endpoint, data):
    client = boto3.client(
        "dynamodb",
        endpoint_url=endpoint,
        region_name="us-east-1",
        aws_access_key_id=ADMIN_KEY,
        aws_secret_access_key=ADMIN_SECRET,
        verify=str(data / "certs/ca.pem"),
    )
    client.create_table(
        TableName="orders",
        KeySchema=[{"AttributeName": "PK", "KeyType": "HASH"}, {"AttributeName": "SK", "KeyType": "RANGE"}],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("PK", "SK")],
        BillingMode="PAY_PER_REQUEST",
    )
    item = {"PK": {"S": PARTITION_KEY}, "SK": {"S": SORT_KEY}, "note": {"S": VALUE}, "total": {"N": NUMBER}}
    client.put_item(TableName="orders", Item=item)
    for refused in ({"tags": {"SS": [VALUE, VALUE]}}, {"total": {"N": VALUE}}):  # these errors quote the value
        with pytest.raises(ClientError, match=VALUE):
            client.put_item(TableName="orders", Item=item | refused)
    client.execute_statement(Statement=f"SELECT * FROM orders WHERE PK = '{PARTITION_KEY}' AND note = '{VALUE}'")
    split = called("partition", "split", "orders", "--at", PARTITION_KEY, "--at", SORT_KEY, "--data", str(data))
    assert split.returncode == 0, split.stderr


@pytest.fixture
def as_admin(data, monkeypatch):
    """An admin, who uses an endpoint as if it were on another machine."""
    monkeypatch.setattr("trizone.toolkit.local.discovery.find_directory", lambda *_: None)
    variables = {"ACCESS_KEY_ID": ADMIN_KEY, "SECRET_ACCESS_KEY": ADMIN_SECRET, "REGION": "us-east-1"}
    for name, value in {**variables, "CA_BUNDLE": str(data / "certs/ca.pem")}.items():
        monkeypatch.setenv(f"AWS_{name}", value)


def secrets_of(data):
    """The planted secrets, and the longest word of each file with key material."""
    files = (data.parent / "access.key", data.parent / "tables.keys", *data.glob("certs/*-key.pem"))
    material = [max(file.read_text().split(), key=len) for file in files]
    return (ADMIN_SECRET, "planted-password", *SECRET_SETTINGS.values(), *material)


def target(data, kind):
    if kind == "endpoint":
        return "--endpoint", json.loads((data / "run.json").read_text())["endpoint"]
    return ("--data", str(data)) if kind == "data" else ("--config", str(data / f"config/{kind}.toml"))


@pytest.mark.usefixtures("as_admin")
@pytest.mark.parametrize("kind", ["data", "endpoint", "router-1", "us-east-1a-1", "auto-admin"])
def test_everything_is_there_but_secrets_and_items(data, tmp_path, kind):
    bundle = collected(tmp_path, *target(data, kind))
    assert bundle.missing == {}
    assert len(bundle.answered()) == 6
    assert bundle.summary["feature_levels"] == {"us-east-1": SUPPORTED_LEVEL}
    for name, process in bundle.processes.items():
        assert (process["version"], process["supported_feature_level"]) == (VERSION, SUPPORTED_LEVEL)
        assert f"trizone_{process['role']}_".encode() in bundle.files[f"us-east-1/{name}/metrics.txt"]
        assert bundle.json(f"us-east-1/{name}/settings.json")["join_token"] == "(hidden)"
    assert all(bundle.json(f"us-east-1/{name}/settings.json")["name"] == name for name in NODES | ROUTERS)
    requests = bundle.json("us-east-1/requests.json")
    assert [each["operation"] for each in requests if each.get("error") == "ValidationException"] == ["PutItem"] * 2
    assert "ExecuteStatement" in {each["operation"] for each in requests}
    audited = [each for records in bundle.json("us-east-1/audit.json").values() for each in records]
    assert ("CreateTable", "root") in {(each["operation"], each["user"]) for each in audited}
    assert bundle.reveals("orders", PARTITION_KEY, SORT_KEY, VALUE, NUMBER, *secrets_of(data)) == ["orders"]


@pytest.mark.usefixtures("as_admin")
def test_without_an_admins_key_the_routers_give_only_what_is_open(data, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "planted-wrong-secret")
    monkeypatch.setenv("AWS_SESSION_TOKEN", "planted-session-token")
    bundle = collected(tmp_path, *target(data, "us-east-1a-1"), code=1)
    assert {source for source, _ in bundle.missing} == {"us-east-1", *ROUTERS}
    assert "us-east-1/requests.json" not in bundle.files
    assert "an admin's key" in bundle.missing["router-1", "version and settings"]
    assert [path for path in bundle.files if "router-1" in path] == ["us-east-1/router-1/metrics.txt"]
    assert not bundle.reveals("planted")


def test_a_routers_settings_supply_the_admins_key_unless_the_environment_has_one(data, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "unknown")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "unknown")
    monkeypatch.setenv("AWS_SESSION_TOKEN", "unknown")
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    assert ("router-2", "version and settings") in collected(tmp_path, *target(data, "router-1"), code=1).missing
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    bundle = collected(tmp_path, *target(data, "router-1"))
    assert bundle.missing == {}
    assert not bundle.reveals(ADMIN_SECRET)


@pytest.mark.usefixtures("as_admin")
def test_a_router_is_reached_at_the_address_that_it_advertises(data, tmp_path):
    port = choose({"router": ("listen",)}, {})["router"]["listen"]
    settings = {
        "TRIZONE_NAME": "added",
        "TRIZONE_LISTEN": f"127.0.0.1:{port}",
        "TRIZONE_OWN_LISTEN": "127.0.0.1:0",
        "TRIZONE_METRICS_LISTEN": "127.0.0.1:0",
        "TRIZONE_ROUTER_ADVERTISE": f"localhost:{port}",
        "TRIZONE_ADVERTISE": "127.0.0.1:1",  # a storage node's
    }

    def addresses():
        status = json.loads(called("status", "--json", *target(data, "router-1")).stdout)
        return [each["address"] for each in status["processes"] if each["name"] == "added"]

    with subprocess.Popen(trizone_command("router", *target(data, "router-1")), env=os.environ | settings) as router:
        try:
            assert eventually(addresses, step=0.5) == [f"localhost:{port}"]
            eventually(lambda: "added" in collected(tmp_path, *target(data, "router-1"), code=None).answered())
        finally:
            router.terminate()
    eventually(lambda: not addresses(), step=0.5)


@contextmanager
def broken(data, killed, frozen):
    """Freeze the launcher too, or it would restart the dead."""
    pids, launcher = pids_of(data), json.loads((data / "run.json").read_text())["launcher"]
    stopped = [launcher, *(pids[name] for name in frozen)]
    try:
        for pid in stopped:
            os.kill(pid, signal.SIGSTOP)
        for name in killed:
            os.kill(pids[name], signal.SIGKILL)
        eventually(lambda: not any(is_alive(pids[name]) for name in killed))
        yield
    finally:
        for pid in stopped:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


@pytest.mark.usefixtures("as_admin")
def test_a_half_dead_cluster_gives_the_rest_in_time(data, tmp_path):
    with broken(data, killed=["auto-admin", "router-2", "us-east-1a-1"], frozen=["us-east-1b-1"]):
        bundles = {}
        for kind in ("data", "endpoint", "router-1"):
            started = time.monotonic()
            bundles[kind] = collected(tmp_path, *target(data, kind), "--timeout", "12", code=1)
            assert time.monotonic() - started < 12 + 3
    for bundle in bundles.values():
        assert bundle.answered() == {"router-1", "us-east-1c-1"}
        assert {("us-east-1a-1", "metrics"), ("us-east-1b-1", "metrics"), ("us-east-1", "events")} < set(bundle.missing)
        assert [table["name"] for table in bundle.json("us-east-1/status.json")["tables"]] == ["orders"]
        assert "us-east-1/requests.json" in bundle.files
        assert b"unavailable: Table orders has no majority" in bundle.files["summary.txt"]
        assert not bundle.reveals("planted", *secrets_of(data))
    assert bundles["data"].missing["us-east-1b-1", "metrics"] == "It did not answer within 3 s."
    assert bundles["data"].missing["router-2", "metrics"] == "Connection refused."
    assert bundles["data"].json("us-east-1/auto-admin/settings.json")["replace_after"] == 300
    assert ("us-east-1", "list of routers") in bundles["router-1"].missing


@pytest.mark.slow
def test_a_frozen_router_hides_no_other(tmp_path):
    data = tmp_path / "data"
    with running("--port", "0", "--data", str(data), "--routers", "2") as up:
        up.endpoint()
        with broken(data, killed=[], frozen=["router-1"]):
            bundle = collected(tmp_path, *target(data, "router-2"), "--timeout", "20", code=1)
    assert bundle.processes.keys() - bundle.answered() == {"router-1"}
    assert "us-east-1/requests.json" in bundle.files
    assert "router-1" in bundle.missing["us-east-1", "requests"]


def test_a_frozen_cluster_still_gives_a_file(tmp_path):
    data = tmp_path / "data"
    with running("--port", "0", "--data", str(data), "--routers", "1") as up:
        up.endpoint()
        with broken(data, killed=[], frozen=pids_of(data)):
            bundle = collected(tmp_path, "--data", str(data), "--timeout", "1", code=1, run=finished)
    assert bundle.missing["us-east-1", "status and events"] == "It did not answer within 0.5 s."
    assert set(bundle.processes) == {"auto-admin", "router-1", *NODES}


@pytest.mark.slow
def test_each_region_has_its_folder_with_its_replicator(tmp_path):
    data = tmp_path / "data"
    regions = ("--regions", "us-east-1,eu-west-1", "--set", "regions_token=planted-regions-token")
    with running("--port", "0", "--data", str(data), *regions) as up:
        up.line_with("Trizone is ready")
        bundle = collected(tmp_path, "--data", str(data))
    assert bundle.missing == {}
    for region in ("us-east-1", "eu-west-1"):
        settings = bundle.json(f"{region}/replicator/settings.json")
        assert (settings["region"], settings["regions_token"]) == (region, "(hidden)")
