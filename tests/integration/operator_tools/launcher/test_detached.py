"""`trizone up --detach` and the commands that go with it, on real processes."""

import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import urllib.request
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import boto3
import pytest

from tests.integration.operator_tools.launcher.calls import connect, create_table
from tests.support.launching import READY, finished, is_alive, isolated, running, trizone_command
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.cluster.clients.commands import ManageNodes, SplitPartition, ThrottleTable
from trizone.errors import ClientError
from trizone.faults import FaultError, Faults
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.target import Endpoint, SettingsFiles
from trizone.toolkit.local.data_directory import DataDirectory
from trizone.toolkit.local.discovery import find_directory

LONG_NAME = "orders." + "x" * 248


def pasted(greeting, words):
    """Run the printed command that holds `words` in a shell, in another folder and without our PATH."""
    (line,) = [line for line in greeting.splitlines() if f" {words} " in line and "--data" in line]
    env = {"PATH": os.environ["PATH"]} if line.split()[0] == "trizone" else {}  # unless it is installed on the PATH
    return subprocess.run(["/bin/sh", "-c", line], cwd="/", env=env, capture_output=True, text=True, check=True).stdout


def variables(text):
    return dict(line.split("=", 1) for line in text.splitlines() if line.startswith("AWS_"))


@pytest.fixture(scope="module")
def cluster():
    started = finished("up", "--detach", "--port", "0", "--ephemeral", "--auth", "enforce", "--tls", timeout=90)
    assert started.returncode == 0, started.stderr
    url = started.stdout.removeprefix(READY).split()[0]
    port = int(url.rpartition(":")[2])
    try:
        data = find_directory("localhost", port)
        pids = {process.name: process.pid for process in DataDirectory(data).run_file().processes}
        keys = variables(pasted(started.stdout, "user create"))
        signing = {name.lower(): value for name, value in keys.items()}
        client = boto3.client("dynamodb", "us-east-1", endpoint_url=url, verify=f"{data}/certs/ca.pem", **signing)
        create_table(client, LONG_NAME)
        client.put_item(TableName=LONG_NAME, Item={"id": {"S": "one"}})
        yield SimpleNamespace(url=url, port=port, data=data, keys=keys, pids=pids)
    finally:
        pasted(started.stdout, "stop")
    assert not data.exists()
    assert not any(map(is_alive, pids.values()))
    assert find_directory("localhost", port) is None


@pytest.fixture
def trizone(capsys):
    def run(*arguments):
        assert main([str(argument) for argument in arguments]) == 0
        return capsys.readouterr().out

    return run


def test_status_by_port_or_endpoint_shows_one_whole_line_a_table(cluster, trizone):
    assert trizone("status", "--port", cluster.port).count(LONG_NAME) == 1
    assert trizone("status", cluster.url, "--details").count(LONG_NAME) == 3 + 3  # partitions and disks
    assert trizone("status", "--endpoint", cluster.url, "--table", LONG_NAME).count(LONG_NAME) == 3 + 3


@pytest.mark.parametrize("process", ["router-1", "auto-admin", "us-east-1b-1"])
def test_status_by_the_settings_of_any_process(cluster, trizone, process):
    def status():
        return json.loads(trizone("status", "--json", "--config", cluster.data / "config" / f"{process}.toml"))

    pids = {each.pid for each in DataDirectory(cluster.data).run_file().processes}
    assert eventually(lambda: {each["pid"] for each in status()["processes"]} == pids)
    assert eventually(lambda: [member["role"] for member in status()["auto_admins"]] == ["leader"])


def test_tables_shows_keys_and_counts(cluster, trizone):
    def tables():
        return [(t["name"], t["key"], t["items"]) for t in json.loads(trizone("tables", "--json", cluster.url))]

    assert eventually(lambda: tables() == [(LONG_NAME, {"id": "S"}, 1)])
    assert trizone("tables", cluster.url).splitlines()[1].split()[:4] == [LONG_NAME, "ACTIVE", "id", "(S)"]


def test_a_router_shows_the_status_to_admins_only(cluster, trizone, monkeypatch):
    def outcome(**environment):
        monkeypatch.setattr(os, "environ", environment)
        try:
            return ClusterClient(Endpoint("", "127.0.0.1", cluster.port), {}).status().tables[0].name
        except ClientError as error:
            return str(error)
        finally:
            monkeypatch.undo()

    trust = {"AWS_CA_BUNDLE": f"{cluster.data}/certs/ca.pem"}
    app = variables(trizone("user", "create", "app", "--port", cluster.port))
    assert "AWS_CA_BUNDLE" in outcome(**cluster.keys)
    assert "refused" in outcome(**trust)
    assert "signature" in outcome(**trust, **cluster.keys | {"AWS_SECRET_ACCESS_KEY": "wrong"})
    assert eventually(lambda: "not an admin" in outcome(**trust, **app))
    assert outcome(**trust, **cluster.keys) == LONG_NAME


def test_a_failed_detached_start_reports_its_error(cluster):
    second = finished("up", "--detach", "--ephemeral", "--port", str(cluster.port))
    assert (second.returncode, second.stdout) == (2, "")
    assert "is taken" in second.stderr


def test_logs_show_what_the_launcher_did_in_the_background(cluster, trizone):
    assert "router serves at" in trizone("logs", "router", "--port", cluster.port)
    os.kill(cluster.pids["us-east-1c-1"], signal.SIGKILL)
    assert eventually(lambda: "us-east-1c-1 was ended by SIGKILL" in trizone("logs", "--port", cluster.port))


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_cluster_is_ready_without_a_removed_node_and_takes_a_new_one_in_its_place(tmp_path, trizone):
    data, name = tmp_path / "data", "us-east-1c-2"
    options = ("--port", "0", "--data", str(data), "--nodes-per-zone", "2")
    with running(*options) as up:
        up.line_with(READY, 90)
        trizone("node", "drain", name, "--data", data)
        trizone("node", "remove", name, "--data", data)
    with running(*options) as up:
        assert "5 storage nodes" in up.line_with(READY, 90)
        up.line_with(f"{name} was removed from the cluster and stays stopped")
        assert name not in trizone("status", "--data", data)
        create_table(connect(ClusterClient(data, {}).status().endpoint))
    shutil.rmtree(data / "nodes" / name)
    with running(*options) as up:
        assert "6 storage nodes" in up.line_with(READY, 90)


@pytest.mark.slow
def test_regions_in_the_background_in_a_folder_with_an_awkward_name(tmp_path, trizone):
    data = tmp_path / "Ada's $data [1]"
    tokens = ("--set", f"join_token={'j' * 16}", "--set", f"regions_token={'r' * 16}")
    started = finished(
        "up", "-d", *tokens, "--regions", "us-east-1,eu-west-1", "--port", "0", "--data", str(data), timeout=90
    )
    following = subprocess.Popen(trizone_command("logs", "-f", "launcher", "--data", str(data)), stdout=subprocess.PIPE)
    try:
        assert "no global tables yet" in pasted(started.stdout, "regions status")
        url = started.stdout.removeprefix(READY).split()[0]
        assert len(json.loads(trizone("regions", "status", "--json", url))) == 2
        (router,) = [each for each in ClusterClient(data / "eu-west-1", {}).status().processes if each.role == "router"]
        (remote,) = json.loads(trizone("regions", "status", "--json", router.address))  # no launcher has this port
        assert (remote["region"], remote["peers"][0]["region"]) == ("eu-west-1", "us-east-1")
        assert trizone("status", "--data", data).count("no tables yet") == 2
    finally:
        pasted(started.stdout, "stop")
    assert following.communicate(timeout=30)[0].count(b"launcher stopped") == 2
    assert "is not running" in trizone("stop", "--data", data)


@pytest.mark.slow
def test_host_opens_the_endpoint_and_nothing_else(tmp_path):
    script = """ip address add 192.0.2.1/32 dev lo
        trizone up --detach --host 0.0.0.0 --auth enforce
        export $(trizone user create root --admin --port 8000)
        trizone status http://192.0.2.1:8000
        ss -Hltn > listening
        trizone stop
        trizone up --host 192.0.2.2"""
    ended = isolated(script, tmp_path)
    assert "endpoint http://192.0.2.1:8000" in ended.stdout, ended.stderr
    listening = {line.split()[3] for line in (tmp_path / "listening").read_text().splitlines()}
    assert {address for address in listening if "127.0.0.1" not in address} == {"0.0.0.0:8000"}
    assert "192.0.2.2 is not an address of this machine" in ended.stderr


def test_other_addresses_are_refused_without_authentication(tmp_path):
    ended = isolated("trizone up --host 0.0.0.0 || trizone container", tmp_path)
    assert ended.returncode == 2
    assert ended.stderr.count("--auth enforce") == 2
    assert not list(tmp_path.iterdir())


def test_a_privileged_port_is_not_called_taken(tmp_path):
    without = "setpriv --bounding-set -net_bind_service --inh-caps -net_bind_service"
    ended = isolated(f'{without} "$PYTHON" -m trizone up --port 80', tmp_path)
    assert ended.returncode == 2
    assert ended.stderr.startswith("Port 80 needs more permission")


@pytest.mark.slow
def test_the_disk_space_that_a_first_start_asks_for_is_enough(tmp_path):
    script = f"""mkdir disk; mount -t tmpfs -o size=100m none disk
        need=$(trizone up --data disk/data 2>&1 | sed -E 's/.*needs ([0-9]+) MiB.*/\\1/')
        mount -o remount,size=${{need}}m disk
        trizone up --detach --data disk/data
        AWS_EC2_METADATA_DISABLED=true "$PYTHON" '{Path(__file__).parents[4]}/examples/ecommerce.py' http://127.0.0.1:8000"""
    ended = isolated(script, tmp_path)
    assert ended.returncode == 0, ended.stderr


@pytest.mark.slow
def test_a_cluster_started_with_closed_streams_keeps_its_lock(tmp_path):
    up = trizone_command("up", "-d", "--port", "0", "--data", str(tmp_path), "--set", "log_segment_bytes=1048576")
    subprocess.run(["/bin/sh", "-c", 'exec "$@" <&- >&-', "sh", *up], check=True, timeout=90)
    directory = DataDirectory(tmp_path)
    launcher = directory.run_file().launcher
    try:
        assert directory.in_use()
    finally:
        os.kill(launcher, signal.SIGTERM)
    eventually(lambda: not directory.in_use(), timeout=60)


def test_the_log_explains_a_client_that_does_not_trust_the_authority(cluster):
    with socket.create_connection(("127.0.0.1", cluster.port)) as plain, pytest.raises(ssl.SSLCertVerificationError):
        ssl.create_default_context().wrap_socket(plain, server_hostname="127.0.0.1")
    expected = "a TLS handshake with 127.0.0.1 failed: the client does not trust the certificate"
    eventually(lambda: expected in finished("logs", "--data", str(cluster.data)).stdout, "the router logs it")
    (router,) = [each for each in DataDirectory(cluster.data).run_file().processes if each.role == "router"]
    with urllib.request.urlopen(f"http://{router.metrics}/metrics") as metrics:
        assert re.search(rb'^trizone_router_failed_handshakes_total{cause="untrusted"} [1-9]', metrics.read(), re.M)


def test_with_mutual_tls_a_router_runs_only_the_commands_of_its_role(cluster, monkeypatch):
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    variables = cluster.keys | {"AWS_CA_BUNDLE": f"{cluster.data}/certs/ca.pem"}
    remote = ClusterClient(Endpoint("", "127.0.0.1", cluster.port), variables)
    assert remote.run(ThrottleTable(LONG_NAME, "default")) is False
    assert len(remote.run(ManageNodes())[0]) == 3
    with pytest.raises(ClientError, match="needs the operator's certificate; name the cluster with --config"):
        remote.run(SplitPartition(LONG_NAME))
    with patch.dict(os.environ, variables), pytest.raises(FaultError, match="needs the operator's certificate, which"):
        Faults(cluster.url).split_shards(LONG_NAME)
    configured = ClusterClient(SettingsFiles([f"{cluster.data}/config/router-1.toml"]), cluster.keys)
    assert configured.router.hot_keys(LONG_NAME)
