"""A command that finds no cluster names one that runs, and `stack` takes the first of several regions."""

import json
import re
import signal
import socket

import pytest

from tests.support.endpoint import new_table
from tests.support.launching import called, running
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.operator_tools.launcher.regions import region_ports
from trizone.toolkit.local import discovery
from trizone.toolkit.local.discovery import RunningCluster, running_clusters

pytestmark = pytest.mark.extended


@pytest.fixture(autouse=True)
def empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_DYNAMODB"):
        monkeypatch.delenv(name, raising=False)


@pytest.mark.rotating
def test_a_running_cluster_is_named_and_left_alone(monkeypatch, capsys):
    with running("--single-process", "--port", "0") as up, socket.socket() as closed:
        port = int(up.endpoint().rpartition(":")[2])
        monkeypatch.setattr(discovery, "running_clusters", lambda: [it for it in running_clusters() if it.port == port])
        closed.bind(("127.0.0.1", 0))
        wrong = f"--port {closed.getsockname()[1]}"
        for line in ("tables", "stop", "stack list", "table delete abc", f"status {wrong}", f"fault list {wrong}"):
            assert main(line.split()) != 0
            assert capsys.readouterr().err.endswith(f"; use it with --port {port}.\n"), line
        assert main(["table", "describe", "abc", "--port", str(port)]) == 1
        assert capsys.readouterr().err == "There is no table abc.\n"
        up.stop(signal.SIGKILL)
        eventually(lambda: not discovery.running_clusters())


@pytest.mark.parametrize(
    ("variables", "end"),
    [
        ({}, "One of 2 local clusters runs in /a b; use it with --data '/a b'."),
        ({"": "http://localhost:2"}, "A cluster runs in /c; use it with --port 2."),
        ({"": "http://localhost:2", "_DYNAMODB": "http://me:secret@localhost:3"}, "--endpoint http://localhost:3."),
        ({"": "https://db.invalid"}, "--data '/a b'."),
        ({"": "http://[nonsense"}, "--data '/a b'."),
    ],
)
def test_the_sdks_local_endpoint_comes_first(variables, end, monkeypatch, capsys):
    clusters = [RunningCluster(1, "127.0.0.2", "/a b"), RunningCluster(2, "0.0.0.0", "/c")]
    monkeypatch.setattr(discovery, "running_clusters", lambda: clusters)
    monkeypatch.setattr(socket.socket, "connect", lambda *_: pytest.fail("it connected"))
    for suffix, value in variables.items():
        monkeypatch.setenv(f"AWS_ENDPOINT_URL{suffix}", value)
    assert main(["table", "delete", "abc"]) == 2  # a command that only reads would ask a server on loopback
    assert capsys.readouterr().err.endswith(f"{end}\n")


def test_the_first_region_is_that_of_the_last_start(tmp_path, capsys):
    for names in (["us-east-1", "eu-west-1"], ["eu-west-1", "us-east-1"]):
        region_ports(tmp_path / "data", names, 0)
        assert main(["stack", "list"]) == 2
        assert f"There is no cluster in {tmp_path}/data/{names[0]};" in capsys.readouterr().err


@pytest.mark.parametrize("kind", ["stack", "table"])
def test_a_deletion_never_chooses_a_region(kind, tmp_path, capsys):
    region_ports(tmp_path / "data", names := ["us-east-1", "eu-west-1"], 0)
    for name in names:
        (tmp_path / "data" / name).mkdir(exist_ok=True)
        (tmp_path / "data" / name / "cluster.json").touch()
    assert main([kind, "delete", "shop", "--delete-items"]) == 2
    assert "holds several regions; name one" in capsys.readouterr().err


@pytest.mark.slow
def test_a_stack_goes_to_the_first_region_unless_told_otherwise(tmp_path, capsys):
    def run(line):
        assert main([*line.split(), "--json"]) == 0
        return json.loads(capsys.readouterr().out)

    template = "Transform: AWS::Serverless-2016-10-31\nResources: {T: {Type: 'AWS::Serverless::SimpleTable'}}"
    (tmp_path / "t.yaml").write_text(template)
    with running("--regions", "us-east-1,eu-west-1", "--port", "0", "--set", "log_segment_bytes=1048576") as up:
        up.line_with("is ready", 90)
        table = run("stack deploy t.yaml --name first")["tables"]["T"]
        run("stack deploy t.yaml --name second --data data/eu-west-1")
        assert [each["name"] for each in run("stack list --data data/us-east-1")] == ["first"]
        assert ":us-east-1:" in run(f"table describe {table}")["Table"]["TableArn"]
        for line in (f"table delete {table}", "fault clear", "node drain us-east-1a-1", "user create someone"):
            assert main(line.split()) == 2
            assert "name one" in capsys.readouterr().err
        readers = (f"table hot {table}", f"table export {table} out", "requests --recent", "trigger failures")
        for line in (*readers, *(f"{noun} list" for noun in ("fault", "node", "user", "trigger"))):
            assert main(line.split()) == 0
            assert capsys.readouterr().err.startswith("Using the first region, us-east-1;")
        assert called("throttling", "dynamodb").stdout.count("region ") == 2
        for region in ("us-east-1", "eu-west-1"):
            assert called("throttling", "--data", f"data/{region}").stdout == "Throttling: dynamodb\n"


@pytest.mark.rotating
def test_messages_name_the_endpoint_and_the_fault_that_the_user_knows(trizone_cluster, tmp_path):
    trizone_cluster.client().create_table(**new_table("orders", "id:S"))
    trizone_cluster.client().put_item(TableName="orders", Item={"id": {"S": "1"}})
    (tmp_path / "items.csv").write_text("id\n1\n")
    copy = ("table", "copy", "orders", "--from", trizone_cluster.endpoint)
    with running("--tls", "--data", "data", "--port", "0") as up:
        endpoint = up.endpoint()
        assert called(*copy).returncode == 0
        for command in (copy, ("table", "import", "items.csv", "--name", "orders")):
            assert f"already has items at {endpoint}" in called(*command).stderr
        called("fault", "add", "kill", "--node", "us-east-1a-1", "--seconds", "300")
        shown = called("status").stdout
        assert re.search(r"us-east-1a-1 does not answer, because of fault 1 \(kill\), which ends in \d+ s", shown)
        assert ("decommission" in shown, "Look after" in shown) == (False, False)
    trizone_cluster.faults.throttle()
    assert "The injected fault 1 (throttle)" in called("status", trizone_cluster.endpoint).stdout


def test_beside_a_servers_settings_the_error_names_their_option(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert "--config" not in called("cluster", "backup", "--unschedule").stderr
    (tmp_path / "cluster.toml").touch()
    assert "--config cluster.toml" in called("cluster", "backup", "--unschedule").stderr
