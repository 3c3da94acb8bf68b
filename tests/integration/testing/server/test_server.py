"""`trizone up --single-process`: commands, resets, isolation and guards."""

import asyncio
import json
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
import pytest
from botocore.config import Config

from tests.support.endpoint import Http, connect, key, new_table
from tests.support.launching import called, finished, running
from tests.support.waiting import eventually
from trizone.__main__ import main, parser
from trizone.api.http.messages import HttpRequest
from trizone.cluster.monitoring.log_lines import AUDIT_LOGGER
from trizone.dynamo.errors import ApiError
from trizone.faults import Faults
from trizone.testing.check.recording.monitor import Monitor
from trizone.testing.server import front, tenant, tenants
from trizone.testing.server.addressing import Owner
from trizone.testing.server.options import ServerOptions

SINGLE = ("--single-process", "--port", "0")
ONCE = Config(retries={"total_max_attempts": 1}, max_pool_connections=100)


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("inputs")
    resource = {"Type": "AWS::DynamoDB::Table", "Properties": new_table("orders", "id:S")}
    (folder / "stack.json").write_text(json.dumps({"Resources": {"Orders": resource}}))
    (folder / "orders.csv").write_text("id\nseeded\n")
    return "--stack", str(folder / "stack.json"), "--seed", str(folder / "orders.csv")


@pytest.fixture(scope="module")
def shared(inputs):
    with running(*SINGLE, *inputs) as up:
        yield up.endpoint()


@pytest.fixture(scope="module")
def isolated(inputs):
    with running(*SINGLE, "--isolate", *inputs) as up:
        yield up.endpoint()


def client_of(url, access_key="any", region="us-east-1"):
    keys = {"aws_access_key_id": access_key, "aws_secret_access_key": "any"}
    return boto3.client("dynamodb", region, endpoint_url=url, config=ONCE, **keys)


def ids(client):
    return sorted(item["id"]["S"] for item in client.scan(TableName="orders", ConsistentRead=True)["Items"])


def put(url, path, body=b"", **headers):
    return Http(url).request("PUT", path, body, headers)


def test_a_reset_returns_to_the_seed_or_to_nothing_and_keeps_connections(shared):
    client = client_of(shared)
    client.put_item(TableName="orders", Item=key(id="later"))
    client.create_table(**new_table("protected", "id:S", DeletionProtectionEnabled=True))
    assert ids(client_of(shared, "other", "eu-west-2")) == ["later", "seeded"]
    Faults(shared).kill("us-east-1a-1")
    assert main(["reset", "--empty", "--endpoint", shared]) == 0
    assert (client.list_tables()["TableNames"], Faults(shared).list()) == ([], [])
    assert put(shared, "/trizone/reset").status == 200
    assert ids(client) == ["seeded"]


def test_a_wrong_clock_shows_in_the_status_until_a_reset(shared):
    def is_shown():
        return "90.0 s behind" in called("status", "--endpoint", shared).stdout

    Faults(shared).wrong_clock("router", -90)
    eventually(is_shown)
    put(shared, "/trizone/reset")
    assert not is_shown()


def test_a_reset_answers_the_requests_in_flight(shared):
    slow, client = Faults(shared).slow(60), client_of(shared)
    with ThreadPoolExecutor(100) as pool:
        item = key(id="large", text="x" * 350_000)
        calls = [pool.submit(client.put_item, TableName="orders", Item=item) for _ in range(100)]
        eventually(lambda: slow.hits)
        put(shared, "/trizone/reset")
        errors = {call.exception().response["Error"]["Code"] for call in calls if call.exception(20)}
    assert errors == {"ServiceUnavailable"}
    put(shared, "/trizone/reset")


def test_keys_and_regions_have_their_own_tables_clocks_and_resets(isolated):
    one, abroad = client_of(isolated, "one"), client_of(isolated, "one", "eu-west-2")
    two = client_of(f"{isolated}/key/111122223333", "one")
    for name, client in {"a": one, "b": abroad, "c": two}.items():
        client.put_item(TableName="orders", Item=key(id=name))
        assert ids(client) == [name, "seeded"]
    assert ":eu-west-2:" in abroad.describe_table(TableName="orders")["Table"]["TableArn"]
    assert ":us-east-1:111122223333:" in two.describe_table(TableName="orders")["Table"]["TableArn"]
    assert main(["clock", "advance", "2d", "--key", "one", "--endpoint", isolated]) == 0
    made = [each.create_table(**new_table("new", "id:S"))["TableDescription"] for each in (two, abroad)]
    assert (made[1]["CreationDateTime"] - made[0]["CreationDateTime"]).days == 2
    assert put(isolated, "/key/111122223333/trizone/faults", b'{"kind": "internal-error", "next": 1}').status == 200
    assert put(isolated, "/key/one/trizone/reset").status == 200
    assert ids(one) == ids(abroad) == ["seeded"]
    with pytest.raises(two.exceptions.InternalServerError):
        ids(two)
    assert ids(two) == ["c", "seeded"]


async def test_only_so_many_requests_wait_for_a_start(monkeypatch):
    monkeypatch.setattr(tenant, "HELD_MAX", 2)
    clusters, answers = tenants.Tenants(ServerOptions()), asyncio.Queue()
    for _ in range(3):
        clusters.of(Owner("", "")).handle(HttpRequest(b"GET", b"/", {}, b""), answers.put_nowait)
    assert [(await answers.get()).status for _ in range(3)] == [503, 200, 200]
    await clusters.reset("", None)


async def test_a_large_body_keeps_its_room_while_it_waits_in_the_monitor_of_a_check():
    clusters, monitor, answers, released = (
        tenants.Tenants(ServerOptions()),
        Monitor(is_for_pytest=True),
        asyncio.Queue(),
        [],
    )

    def send(operation, body, **more):
        headers = {b"x-amz-target": b"DynamoDB_20120810." + operation}
        request = HttpRequest(b"POST", b"/", headers, json.dumps(body).encode(), **more)
        monitor.handle(clusters.of(Owner("", "")), request, answers.put_nowait)

    send(b"CreateTable", new_table("orders", "id:S"))
    await answers.get()
    monitor.begin({}, reads_items=True)
    item = {"id": {"S": "a"}, "text": {"S": "x" * 100_000}}
    async with monitor._cluster(clusters.of(Owner("", "")), 0).turn(is_alone=True):  # as for a disturbed request
        send(b"PutItem", {"TableName": "orders", "Item": item}, release=lambda: released.append(answers.qsize()))
        send(b"ListTables", {})
        await answers.get()
        assert released == []
    assert ((await answers.get()).status, released, len(await monitor.end())) == (200, [0], 1)
    await clusters.reset("", None)


async def test_a_table_that_is_created_just_behind_a_reset_goes_with_the_next():
    clusters, answers = tenants.Tenants(ServerOptions()), asyncio.Queue()
    routed = clusters.of(Owner("", ""))
    await routed.services()
    await clusters.reset("", None)
    headers, body = {b"x-amz-target": b"DynamoDB_20120810.CreateTable"}, json.dumps(new_table("orders", "id:S"))
    routed.handle(HttpRequest(b"POST", b"/", headers, body.encode()), answers.put_nowait)
    assert (await answers.get()).status == 200
    await clusters.reset("", None)
    assert await clusters.of(Owner("", "")).tables() == {}
    await clusters.close()


async def test_only_so_many_resets_and_advances_wait(monkeypatch):
    monkeypatch.setattr(front, "CHANGES_MAX", 2)
    server, answers = front.Front(ServerOptions()), asyncio.Queue()
    for _ in ("first", "again"):
        for _ in range(3):
            server._handle(HttpRequest(b"PUT", b"/trizone/clock", {}, b'{"seconds": 1}'), answers.put_nowait)
        assert [(await answers.get()).status for _ in range(3)] == [503, 200, 200]
    await server.close()


async def test_the_clusters_are_bounded_and_a_reset_frees_their_places(monkeypatch):
    monkeypatch.setattr(tenants, "CLUSTERS_MAX", 1)
    clusters = tenants.Tenants(ServerOptions(isolates="keys"))
    clusters.of(Owner("one", ""))
    with pytest.raises(ApiError, match="at most 1 pairs"):
        clusters.of(Owner("two", ""))
    await clusters.reset("one", None)
    assert (await clusters.of(Owner("two", "local")).services()).router.region == "local"
    await clusters.reset("", None)


@pytest.mark.parametrize(
    ("method", "path", "body", "headers", "message"),
    [
        ("PUT", "/trizone/reset", b"", {"Origin": "http://localhost"}, "Web pages cannot"),
        ("POST", "/key/kept/trizone/reset", b"", {"Origin": "http://localhost"}, "Web pages cannot"),
        ("PUT", "/trizone/clock", b'{"seconds": 1}', {"Sec-Fetch-Site": "same-origin"}, "Web pages cannot"),
        ("GET", "/trizone/reset", None, {}, "Use PUT"),
        ("PUT", "/trizone/reset?key=other", b"", {}, "Use PUT"),
        ("PUT", "/trizone/reset", b'{"key": "other"}', {}, "unknown field"),
        ("PUT", "/trizone/clock", b'{"seconds": -1}', {}, "only forward"),
        ("PUT", "/trizone/clock", b'{"seconds": 1e300}', {}, "50 years"),
        ("PUT", "/trizone/clock", b"\xff", {}, "not valid"),
        pytest.param("PUT", "/trizone/reset", b" " * 65_535 + b"{}", {}, "65,536 bytes", id="large reset"),
        pytest.param("POST", "/trizone/clock", b" " * 65_537, {}, "65,536 bytes", id="large clock"),
        pytest.param("PUT", "/trizone/faults", b" " * 65_537, {}, "65,536 bytes", id="large fault"),
        ("GET", "/region/../", None, {}, "not the name of a region"),
    ],
)
def test_a_wrong_request_changes_nothing(isolated, method, path, body, headers, message):
    (client := client_of(isolated, "kept")).put_item(TableName="orders", Item=key(id="kept"))
    answer = Http(isolated).request(method, path, body, headers)
    assert (answer.status, message in answer.body.decode()) == (400, True)
    assert "kept" in ids(client)


def test_status_and_stop_work_and_a_server_without_faults_cannot_be_reset(capsys):
    with running(*SINGLE, "--set", "faults=off", "--root-status", "400") as up:
        connect(url := up.endpoint()).create_table(**new_table("orders", "id:S"))
        data = up.line_with("status --data").split()[-1]
        assert Http(url).request("GET", "/", None, {}).status == 400
        for words in (["reset"], ["clock", "advance", "1"], ["fault", "add", "throttle"]):
            assert main([*words, "--data", data]) != 0
            assert "allows no faults" in capsys.readouterr().err
        assert main(["status", "--json", "--data", data]) == 0
        status = json.loads(capsys.readouterr().out)
        assert (len(status["partitions"]), {each["pid"] for each in status["processes"]}) == (3, {up.process.pid})
        assert main(["stop", "--endpoint", url]) == 0
        assert (up.process.wait(10), os.path.exists(data)) == (0, False)


def test_no_other_server_has_the_routes(trizone, capsys):
    (client := connect(trizone)).create_table(**new_table("kept", "id:S"))
    for words in (["reset"], ["clock", "advance", "1"]):
        assert main([*words, "--endpoint", trizone]) == 1
        assert "is not a test server" in capsys.readouterr().err
    assert client.list_tables()["TableNames"] == ["kept"]


@pytest.mark.parametrize(
    "words", ["--data d", "--auth enforce", "--set auth=enforce", "--tls", "--regions a,b", "--routers 2", "--dax"]
)
def test_options_that_need_processes_are_refused(words, capsys):
    assert main(["up", *SINGLE, *words.split()]) == 2
    assert "single" in capsys.readouterr().err


def test_an_empty_key_does_not_mean_all_keys(capsys):
    with pytest.raises(SystemExit):
        parser("reset").parse_args(["reset", "--key", ""])
    assert "is not an access key" in capsys.readouterr().err


@pytest.mark.slow
def test_a_bad_seed_or_another_address_ends_the_start(tmp_path):
    (tmp_path / "orders.json").write_text("{")
    for words, cause in ((("--seed", str(tmp_path)), "orders.json"), (("--host", "0.0.0.0"), "checks no signatures")):
        done = finished("up", *SINGLE, *words)
        assert (done.returncode > 0, cause in done.stderr, "Traceback" in done.stderr) == (True, True, False)


@pytest.mark.slow
def test_the_console_starts_and_ends_with_the_server():
    with running(*SINGLE, "--console") as up:
        console = Http(up.line_with("The console is at").split()[-1])
        assert console.request("GET", "/", None, {}).status == 200
        (child,) = Path(f"/proc/{up.process.pid}/task/{up.process.pid}/children").read_text().split()
        assert (up.stop(), Path(f"/proc/{child}").exists()) == (0, False)


async def test_resets_and_advances_of_the_clock_are_audited(caplog):
    caplog.set_level("INFO", AUDIT_LOGGER)
    server, answers = front.Front(ServerOptions()), asyncio.Queue()
    expected = []
    try:
        for path, operation, outcome in (("reset", "Reset", "ok"), ("clock", "AdvanceClock", "ValidationException")):
            server._handle(HttpRequest(b"PUT", f"/trizone/{path}".encode(), {}, b"{}"), answers.put_nowait)
            expected.append((operation, outcome, (await answers.get()).request_id))
    finally:
        await server.close()
    lines = [each for each in caplog.records if each.name == AUDIT_LOGGER]
    assert [(each.operation, each.outcome, each.request_id) for each in lines] == expected
