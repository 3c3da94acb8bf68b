"""`trizone up --tls`: everything is served as without, and nobody gets in who has no certificate of the cluster."""

import asyncio
import os
import socket
import ssl
import subprocess
import tomllib
import urllib.request
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.config import Config

from tests.integration.operator_tools.launcher.calls import create_table, found, put
from tests.support.certificates import Authority
from tests.support.launching import READY, Up, called, running, status_of, trizone_command
from tests.support.throttled import create, item, units
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import TransportError
from trizone.cluster.security.own_credentials import Security
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.operator_access import certificate_settings, operator_security
from trizone.toolkit.local.certificate_folder import renew_certificates
from trizone.toolkit.local.certificates import new_certificate, now, read_authority, write_pair
from trizone.toolkit.local.data_directory import DataDirectory

pytestmark = pytest.mark.extended

CALLS = ("Node/Status", "Node/Catalog", "Peer/Snapshot", "Admin/CreateTable", "Admin/Status", "No/Such")
STREAMS = ("Storage/Requests", "Peer/Replicate", "Node/Session", "Admin/Watch", "Member/Step")


@pytest.fixture(scope="module")
def data(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The data directory of the cluster that the tests share."""
    return tmp_path_factory.mktemp("tls") / "data"


@pytest.fixture(scope="module")
def up(data: Path) -> Iterator[Up]:
    """A cluster with certificates."""
    with running("--port", "0", "--data", str(data), "--tls") as up:
        assert up.line_with(READY).startswith(f"{READY}https://127.0.0.1:")
        yield up


@pytest.fixture(scope="module")
def client(up: Up, data: Path) -> Any:
    """A client that believes the cluster's authority, and a table."""
    assert up.process.poll() is None
    client = boto3.client(
        "dynamodb",
        endpoint_url=status_of(data)["endpoint"],
        region_name="us-east-1",
        aws_access_key_id="any",
        aws_secret_access_key="any",
        verify=str(data / "certs" / "ca.pem"),
    )
    create_table(client)
    return client


def _internal_addresses(data: Path) -> list[str]:
    return [process["address"] for process in status_of(data)["processes"] if process["role"] != "router"]


def _serves(client: Any, what: str) -> bool:
    put(client, what)
    return found(client, what)


def test_it_serves_and_is_shown(client: Any, data: Path) -> None:
    assert _serves(client, "with certificates")
    partitions = status_of(data)["partitions"]
    assert {replica["role"] for partition in partitions for replica in partition["replicas"]} == {"leader", "follower"}
    listed = called("user", "list", "--data", str(data))
    assert listed.returncode == 0, listed.stderr


def test_throttling_hot_keys_and_jobs_work_with_certificates(client, data, capsys, monkeypatch):
    def trizone(*arguments):
        assert main([*arguments, "--data", str(data)]) == 0
        return capsys.readouterr().out

    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "any")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "any")
    table = create(client, units(100, 100))
    assert trizone("throttling", "dynamodb") == "Throttling: dynamodb\n"
    assert trizone("table", "throttle", table, "on") == f"Throttling is on for table {table}.\n"
    assert trizone("throttling", "off") == f"Throttling: off\nTable {table}: on\n"
    client.put_item(TableName=table, Item=item(kilobytes=1))
    eventually(lambda: "p=hot" in trizone("table", "hot", table))
    assert trizone("jobs", "--json").strip() == "[]"


def test_a_backup_is_taken_and_restored_with_certificates(client):
    table, stored = create(client, units(100, 100)), item(kilobytes=1)
    client.put_item(TableName=table, Item=stored)
    backup = client.create_backup(TableName=table, BackupName="mine")["BackupDetails"]["BackupArn"]
    client.restore_table_from_backup(BackupArn=backup, TargetTableName="restored")
    eventually(lambda: client.describe_table(TableName="restored")["Table"]["TableStatus"] == "ACTIVE")
    assert client.scan(TableName="restored", ConsistentRead=True)["Items"] == [stored]


def test_foreign_certificates_get_nothing_at_any_internal_port(client: Any, data: Path, tmp_path: Path) -> None:
    cluster = DataDirectory(data).cluster()
    assert cluster is not None
    foreign = Authority(tmp_path / "foreign", cluster.cluster_id)

    async def attack(transport: GrpcTransport) -> None:
        try:
            for address in _internal_addresses(data):
                for method in CALLS:
                    with pytest.raises(TransportError):
                        await transport.call(address, method, b"\xff" * 1_000, 5)
                for method in STREAMS:
                    with pytest.raises(TransportError):
                        await transport.open_stream(address, method)
        finally:
            await transport.close()

    asyncio.run(attack(GrpcTransport()))
    asyncio.run(attack(foreign.transport("storagenode")))
    assert _serves(client, "after foreign clients")


def test_garbage_at_every_internal_port_breaks_nothing(client: Any, data: Path) -> None:
    for address in _internal_addresses(data):
        host, _, port = address.rpartition(":")
        for garbage in (os.urandom(5_000), b"GET / HTTP/1.1\r\n\r\n", b"\x16\x03\x01\x02\x00" + bytes(512)):
            with socket.create_connection((host, int(port)), timeout=5) as connection:
                connection.sendall(garbage)
        assert _without_certificate(host, int(port)) == b""
    assert _serves(client, "after garbage")


def _without_certificate(host: str, port: int) -> bytes:
    """What a client hears that speaks TLS but shows no certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    heard = b""
    try:
        with socket.create_connection((host, port), timeout=5) as plain, context.wrap_socket(plain) as secure:
            secure.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")
            while chunk := secure.recv(1_000):
                heard += chunk
    except OSError:
        pass
    return heard


def test_protobuf_garbage_of_a_member_breaks_nothing(client: Any, data: Path) -> None:
    cluster = DataDirectory(data).cluster()
    assert cluster is not None
    security = operator_security(ClusterClient(data, {}).settings)
    assert isinstance(security, Security)

    async def send() -> None:
        transport = GrpcTransport(security)
        try:
            for address in _internal_addresses(data):
                for method in CALLS:
                    for garbage in (b"\xff" * 100, os.urandom(300)):
                        try:
                            await transport.call(address, method, garbage, 5)
                        except TransportError:
                            continue
        finally:
            await transport.close()

    asyncio.run(send())
    assert _serves(client, "after garbage of a member")


def test_a_node_without_certificate_of_the_cluster_cannot_join(client: Any, data: Path, tmp_path: Path) -> None:
    cluster = DataDirectory(data).cluster()
    assert cluster is not None
    known = tomllib.loads((data / "config" / "us-east-1a-1.toml").read_text())
    foreign = Authority(tmp_path / "foreign", cluster.cluster_id).files("storagenode")
    settings = tmp_path / "foreign.toml"
    settings.write_text(
        f'cluster_id = "{cluster.cluster_id}"\nname = "foreign"\nzone = "us-east-1a"\ndata = "{tmp_path}/node"\n'
        f'auto_admins = ["{known["auto_admins"][0]}"]\ntls_certificate = "{foreign.certificate}"\n'
        f'tls_key = "{foreign.key}"\ntls_authorities = "{foreign.authorities}"\n'
    )
    with (tmp_path / "log").open("wb") as log:
        node = subprocess.Popen(trizone_command("storagenode", "--config", str(settings)), stderr=log)
    try:
        eventually(lambda: b"cannot be called: no TLS handshake" in (tmp_path / "log").read_bytes())
    finally:
        node.terminate()
        assert node.wait(20) == 0
    (auto_admin,) = (process for process in status_of(data)["processes"] if process["role"] == "autoadmin")
    with urllib.request.urlopen(f"http://{auto_admin['metrics']}/metrics") as metrics:
        assert b"\ntrizone_autoadmin_nodes_live 3" in metrics.read()
    assert _serves(client, "after a foreign node wanted to join")


@pytest.mark.slow
def test_every_certificate_announces_its_end_and_is_renewed_without_a_failed_request(client, data):
    folder, cluster = data / "certs", ClusterClient(data, {})
    once = Config(retries={"total_max_attempts": 1})
    unretried = boto3.Session("any", "any", region_name="us-east-1").client(
        "dynamodb", endpoint_url=client.meta.endpoint_url, verify=str(folder / "ca.pem"), config=once
    )

    def expiring():
        assert _serves(unretried, "while certificates change")
        return sorted(each.use for each in cluster.status().expiring_certificates)

    assert expiring() == []
    renew_certificates(folder, [], now() - timedelta(days=360))
    renew_certificates(folder, ["ca"], now() - timedelta(days=3_640))
    processes = cluster.status().processes
    roles = ["operator", *(each.role for each in processes)]
    eventually(lambda: expiring() == sorted(roles + ["authority"] * len(roles) + ["https"] * roles.count("router")))
    assert "The https certificate of router-1" in called("status", "--data", str(data)).stdout
    for each in processes:
        with urllib.request.urlopen(f"http://{each.metrics}/metrics") as metrics:
            assert f'expiry_timestamp_seconds{{file="{folder}/{each.role}.pem"' in metrics.read().decode()

    assert main(["certs", "renew", "--directory", str(folder)]) == 0
    eventually(lambda: expiring() == [])


@pytest.mark.usefixtures("up")
def test_without_the_operators_certificate_a_routers_reads_the_status_and_changes_nothing(data):
    kept = (data / "certs/operator.pem").rename(data / "certs/operator.kept")
    try:
        assert not ClusterClient(data, {}).status().silent
        assert "operator.pem, which commands need" in called("throttling", "off", "--data", str(data)).stderr
    finally:
        kept.rename(data / "certs/operator.pem")


@pytest.mark.slow
@pytest.mark.usefixtures("up")
def test_a_replicators_certificate_is_in_the_status_until_its_renewal(data, tmp_path):
    folder, cluster = data / "certs", ClusterClient(data, {})
    authority, cluster_id = read_authority(folder)
    write_pair(
        folder, "replicator", new_certificate(authority, cluster_id, "replicator", "r", (), now() - timedelta(360))
    )
    settings = {"cluster_id": cluster_id, "listen": "127.0.0.1:0", "auto_admins": list(cluster.settings.auto_admins)}
    settings |= certificate_settings(folder, "replicator")
    (file := tmp_path / "replicator.toml").write_text("".join(f"{key} = {each!r}\n" for key, each in settings.items()))
    with subprocess.Popen(trizone_command("replicator", "--config", str(file))) as replicator:
        try:
            eventually(
                lambda: [each.use for each in cluster.status().expiring_certificates] == ["replicator"], step=0.5
            )
            renew_certificates(folder, ["replicator"], now())
            eventually(lambda: not cluster.status().expiring_certificates, timeout=60, step=0.5)
        finally:
            replicator.terminate()
