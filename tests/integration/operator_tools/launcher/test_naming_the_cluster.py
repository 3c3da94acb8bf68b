"""Every command takes its cluster in the same ways, and a router runs only what is safe for it to run."""

import http.client
import http.server
import json
import threading
from types import SimpleNamespace

import pytest

from tests.support.endpoint import connect as boto3_client
from tests.support.launching import running
from tests.support.throttled import create, item
from trizone import Cluster
from trizone.__main__ import main
from trizone.cluster.clients.commands import DetachTable, ManageNodes, Throttling
from trizone.errors import AccessError, RefusedError, SetupError, UnreachableError
from trizone.scenario.experiment import Experiment
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import SettingsFiles, parse_endpoint

pytestmark = pytest.mark.rotating

WAYS = ("data", "port", "endpoint", "config", "config of a node", "remote")
USERS = """
[users.root]
admin = true
keys = { ROOTROOTROOTROOT = "secret" }
[users.app]
keys = { APPAPPAPPAPPAPPA = "secret" }
"""
NODE = "us-east-1a-1"
ROOT, APP = "ROOTROOTROOTROOT", "APPAPPAPPAPPAPPA"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("named")
    (folder / "users.toml").write_text(USERS)
    (folder / "users.toml").chmod(0o600)
    access = ("--auth", "warn", "--credentials", f"{folder}/users.toml", "--key-file", f"{folder}/key")
    with running("--data", f"{folder}/data", "--port", "0", *access, "--set", "log_segment_bytes=1048576") as up:
        url = up.endpoint()
        yield SimpleNamespace(url=url, data=folder / "data", client=boto3_client(url))


@pytest.fixture
def trizone(capsys, monkeypatch):
    for name, value in {"ACCESS_KEY_ID": ROOT, "SECRET_ACCESS_KEY": "secret", "REGION": "us-east-1"}.items():
        monkeypatch.setenv(f"AWS_{name}", value)

    def run(*arguments, code=0):
        capsys.readouterr()
        ended, printed = main(list(map(str, arguments))), capsys.readouterr()
        assert ended == code, (arguments, printed)
        return printed.out + printed.err

    return run


def options_of(way, cluster, monkeypatch):
    if way == "remote":
        monkeypatch.setattr("trizone.toolkit.local.discovery.find_directory", lambda *_: None)
        monkeypatch.setattr("trizone.cli.control.launchers_at", lambda *_: set())
    return {
        "data": ("--data", cluster.data),
        "port": ("--port", parse_endpoint(cluster.url).port),
        "config": ("--config", cluster.data / "config/router-1.toml"),
        "config of a node": ("--config", cluster.data / f"config/{NODE}.toml"),
    }.get(way, ("--endpoint", cluster.url))


@pytest.mark.parametrize("way", WAYS)
def test_commands_work_in_every_way(way, cluster, trizone, monkeypatch, tmp_path):
    options, table = options_of(way, cluster, monkeypatch), create(cluster.client, {"BillingMode": "PAY_PER_REQUEST"})
    cluster.client.put_item(TableName=table, Item=item())
    for stream in ({"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}, {"StreamEnabled": False}):
        cluster.client.update_table(TableName=table, StreamSpecification=stream)
    for command, expected in (
        ("status", NODE),
        ("tables", table),
        ("throttling dynamodb", "Throttling: dynamodb"),
        (f"table throttle {table} off", "Throttling is off"),
        (f"table discard-stream {table}", f"of table {table} is discarded"),
        ("throttling off", f"Table {table}: off"),
        (f"partition split {table} --at m", "has split into"),
        ("jobs --all", table),
        (f"table hot {table} --json", "partition_keys"),
        (f"table export {table} {tmp_path}/out", "1 item"),
        (f"table import {tmp_path}/out --name {table}-copy", "1 row"),
        (f"fault add conflict --table {table}", "is set"),
        ("fault list", "conflict"),
        ("fault clear", "Cleared 1 fault"),
        ("node list", NODE),
        (f"node undrain {NODE}", f"Node {NODE} is live"),
        ("archive verify", "no backups"),
    ):
        assert expected in trizone(*command.split(), *options)
    for command, expected in (
        (f"table discard-stream {table}", "has no stream"),
        ("table throttle missing on", "There is no table 'missing'.\n"),
        ("partition split missing", "There is no table or global index missing.\n"),
        (f"partition split {table} --at a --at b --at c", "The key must consist of p"),
        ("node drain nobody", "nobody"),
    ):
        assert expected in trizone(*command.split(), *options, code=1)


@pytest.mark.parametrize("way", WAYS)
def test_commands_that_keep_running_find_a_router_in_every_way(way, cluster, trizone, monkeypatch):
    def interrupt(_):
        raise KeyboardInterrupt

    options = options_of(way, cluster, monkeypatch)
    monkeypatch.setattr("trizone.cli.requests.time", SimpleNamespace(sleep=interrupt))
    assert "Watching requests" in trizone("requests", *options, code=130)
    pytest.importorskip("nicegui")
    monkeypatch.setattr("trizone.console.server.serve", lambda listener, *_: listener.close())
    assert "(for http://127.0.0.1:" in trizone("console", "--console-port", 0, *options)


@pytest.mark.parametrize("way", WAYS[:4])
def test_commands_that_need_files_work_where_they_find_them(way, cluster, trizone, monkeypatch):
    options = options_of(way, cluster, monkeypatch)
    assert "AWS_SECRET_ACCESS_KEY" in trizone("user", "create", way, *options)
    assert way in trizone("user", "list", *options)
    assert "backup" in trizone("cluster", "backup", "--list", *options).lower()
    assert "router" in trizone("logs", "router", *options)


@pytest.mark.parametrize(
    ("command", "advice"),
    [
        ("user list", "or a router's settings with --config"),
        ("user create eve --admin", "or a router's settings with --config"),
        ("cluster backup", "or a router's settings with --config"),
        ("cluster restore", "or a router's settings with --config"),
        ("regions compare things", "name a replicator's settings with --config"),
        ("logs", "name its data directory with --data"),
        ("stop", "name its data directory with --data"),
    ],
)
def test_a_remote_endpoint_is_refused_with_what_to_pass_instead(command, advice, cluster, trizone, monkeypatch):
    assert advice in trizone(*command.split(), *options_of("remote", cluster, monkeypatch), code=1)


def test_logs_refuses_settings_that_up_did_not_write(trizone, tmp_path):
    assert "with --data" in trizone("logs", "--config", tmp_path / "router.toml", code=1)


@pytest.mark.parametrize(("key", "secret"), [("", ""), (ROOT, "wrong"), (APP, "secret")])
def test_under_warn_nodes_still_need_an_admins_signature(key, secret, cluster):
    variables = {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_REGION": "us-east-1"}
    client = connect(parse_endpoint(cluster.url), variables)
    assert client.run(Throttling())[0] == "off"
    with pytest.raises(AccessError, match="needs an admin's signature"):
        client.run(ManageNodes("drain", NODE))
    with pytest.raises(AccessError, match="needs an admin's signature"):
        client.run(DetachTable("things", unsafe=True))
    assert {node.state for node in connect(cluster.data).run(ManageNodes())[0]} == {"live"}


def test_without_auth_a_router_switches_throttling_but_manages_no_nodes(trizone):
    with Cluster() as cluster:
        assert "dynamodb" in trizone("throttling", "dynamodb", "--endpoint", cluster.endpoint)
        for command in (("list",), ("drain", NODE)):
            assert "with --config or --data" in trizone("node", *command, "--endpoint", cluster.endpoint, code=1)


def test_under_enforce_commands_are_for_admins(trizone, monkeypatch):
    with Cluster(credentials=(ROOT, "secret")) as cluster:
        assert NODE in trizone("node", "list", "--endpoint", cluster.endpoint)
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
        assert "refused the request" in trizone("throttling", "dynamodb", "--endpoint", cluster.endpoint, code=1)


@pytest.mark.parametrize(
    ("name", "body", "headers", "status", "text"),
    [
        ("Throttling", "{}", {}, 200, "off"),
        ("Throttling", "{}", {"origin": "http://localhost:3000"}, 400, "Web pages cannot"),
        ("Throttling", "{}", {"sec-fetch-site": "same-origin"}, 400, "Web pages cannot"),
        ("Throttling", '{"mode": "other"}', {}, 400, "not valid"),
        ("SplitPartition", json.dumps({"table": "abc", "partition": 2**64}), {}, 400, "not valid"),
        ("SplitPartition", '{"table": "abc", "at": ' + "[" * 60_000, {}, 400, "not valid"),
        ("SplitPartition", " " * 70_000, {}, 400, "at most"),
        ("PutUser", "{}", {}, 404, ""),
        ("AdminCommand", "{}", {}, 404, ""),
    ],
    ids=lambda value: str(value)[:20],
)
def test_the_route_takes_only_valid_commands_of_programs(name, body, headers, status, text, cluster):
    connection = http.client.HTTPConnection(parse_endpoint(cluster.url).address, timeout=30)
    connection.request("PUT", f"/trizone/commands/{name}", body, headers)
    answer = connection.getresponse()
    assert (answer.status, text in answer.read().decode()) == (status, True)
    connection.close()


def test_a_server_without_the_route_is_named_as_no_router(trizone):
    class Other(http.server.BaseHTTPRequestHandler):
        def do_PUT(self):
            self.rfile.read(int(self.headers["content-length"]))
            self.send_error(404)

    with http.server.HTTPServer(("127.0.0.1", 0), Other) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert "not a Trizone router" in trizone(
            "throttling", "--endpoint", f"http://127.0.0.1:{server.server_port}", code=1
        )


def test_errors_have_types(cluster, tmp_path):
    with pytest.raises(SetupError, match="There is no cluster"):
        connect(tmp_path).status()
    with pytest.raises(SetupError, match=r"missing\.toml"):
        connect(SettingsFiles([f"{tmp_path}/missing.toml"])).run(ManageNodes())
    with pytest.raises(RefusedError, match="nobody"):
        connect(cluster.data).run(ManageNodes("drain", "nobody"))
    with Cluster() as stopped:
        endpoint = parse_endpoint(stopped.endpoint)
    with pytest.raises(UnreachableError, match="No Trizone router answers"):
        connect(endpoint).status()


def test_settings_whose_address_leads_to_another_cluster_are_refused(cluster, trizone, tmp_path):
    settings = tmp_path / "router.toml"
    address = parse_endpoint(cluster.url).address
    settings.write_text(f'cluster_id = "other"\nlisten = "{address}"\nauto_admins = ["{address}"]\n')
    assert "not a router of cluster other" in trizone("fault", "add", "conflict", "--config", settings, code=1)
    assert "conflict" not in trizone("fault", "list", "--data", cluster.data)


def test_a_command_whose_answer_is_lost_says_so_and_is_sent_once(trizone):
    class Silent(http.server.BaseHTTPRequestHandler):
        def do_PUT(self):
            received.append(self.rfile.read(int(self.headers["content-length"])))

    received = []
    with http.server.HTTPServer(("127.0.0.1", 0), Silent) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        said = trizone("partition", "split", "abc", "--endpoint", f"http://127.0.0.1:{server.server_port}", code=1)
        server.shutdown()
    assert ("whether it took effect" in said, len(received)) == (True, 1)


def test_another_services_variable_does_not_change_the_kind_of_the_settings(cluster, trizone, monkeypatch, tmp_path):
    own, shared = connect(cluster.data).router_settings, tmp_path / "cluster.toml"
    shared.write_text(f"cluster_id = {own.cluster_id!r}\njoin_token = {own.join_token!r}\n")
    monkeypatch.setenv("TRIZONE_AUTO_ADMINS", ",".join(own.auto_admins))
    monkeypatch.setenv("TRIZONE_DATA", str(tmp_path))
    assert NODE in trizone("node", "list", "--config", shared)


def test_an_export_from_a_web_server_says_what_is_wrong(trizone, tmp_path):
    class Pages(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.rfile.read(int(self.headers.get("content-length", 0)))
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n<html>")

        do_POST = do_GET  # noqa: N815

    with http.server.HTTPServer(("127.0.0.1", 0), Pages) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        said = trizone("table", "export", "abc", tmp_path / "out", "--port", server.server_port, code=1)
        server.shutdown()
    assert "does not answer as DynamoDB does" in said


def test_a_scenario_at_a_web_server_advises_no_option_that_it_lacks():
    with http.server.HTTPServer(("127.0.0.1", 0), http.server.BaseHTTPRequestHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        with pytest.raises(UnreachableError, match="HTTP status 501; name a router's endpoint"):
            Experiment(parse_endpoint(f"http://127.0.0.1:{server.server_port}")).__enter__()
        server.shutdown()
