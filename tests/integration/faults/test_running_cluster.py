"""Faults in the processes of `trizone up`, with two routers and signatures enforced."""

import asyncio
import json
import os
import signal
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.request import urlopen

import boto3
import pytest

from tests.integration.faults.programs import NO_RETRIES, create_table, definition, ids, put
from tests.support.launching import finished, is_alive, running
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.faults import FaultError, Faults
from trizone.operator_tools.launcher.readiness import http_get
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import parse_endpoint
from trizone.toolkit.local.data_directory import DataDirectory

pytestmark = pytest.mark.rotating

ADMIN, USER = ("TRIZEXAMPLEEXAMPLE01", "the admin's secret"), ("TRIZEXAMPLEEXAMPLE02", "the user's secret")
NODE = "us-east-1a-1"
SMALL = ("--port", "0", "--set", "log_segment_bytes=1048576")


@pytest.fixture(scope="module", params=[(), pytest.param(("--auto-admins", "3", "--tls"), marks=pytest.mark.slow)])
def data(tmp_path_factory, request):
    folder = tmp_path_factory.mktemp("faults")
    users = folder / "users.toml"
    users.write_text('[users.root]\nadmin = true\nkeys.{} = "{}"\n[users.app]\nkeys.{} = "{}"\n'.format(*ADMIN, *USER))
    users.chmod(0o600)
    auth = ("--auth", "enforce", "--credentials", str(users), "--key-file", str(folder / "key"))
    with running("--data", str(folder / "data"), "--routers", "2", *SMALL, *auth, *request.param) as up:
        up.endpoint()
        yield folder / "data"
        assert up.stop() == 0


@pytest.fixture
def fault(data, monkeypatch, capsys):
    """Runs `trizone fault`, and returns its output."""
    for name, value in zip(("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "REGION"), (*ADMIN, "us-east-1"), strict=True):
        monkeypatch.setenv(f"AWS_{name}", value)
    monkeypatch.setenv("AWS_CA_BUNDLE", str(data / "certs/ca.pem"))

    def run(line, code=0):
        assert main(["fault", *line.split(), "--data", str(data)]) == code
        return "".join(capsys.readouterr())

    yield run
    run("clear")


def processes(data):
    return {each.name: each for each in DataDirectory(data).run_file().processes}


def endpoint(data, router=1):
    return f"http{'s' * (data / 'certs').exists()}://{processes(data)[f'router-{router}'].address}"


def client_of(data, router=1):
    keys = {"aws_access_key_id": ADMIN[0], "aws_secret_access_key": ADMIN[1]}
    return boto3.client("dynamodb", "us-east-1", endpoint_url=endpoint(data, router), config=NO_RETRIES, **keys)


def test_two_routers_fail_exactly_the_next_requests_and_count_them(data, fault):
    clients = [client_of(data, 1), client_of(data, 2)]
    table = create_table(clients[0])
    fault(f"add throttle --table {table} --next 7")
    with ThreadPoolExecutor(8) as pool:
        results = [pool.submit(put, clients[number % 2], table, chr(65 + number)) for number in range(24)]
    assert (sum(bool(each.exception()) for each in results), len(ids(clients[1], table))) == (7, 17)
    pages = [urlopen(f"http://{processes(data)[f'router-{n}'].metrics}/metrics").read().decode() for n in (1, 2)]
    lines = [line for line in "".join(pages).splitlines() if "ThrottlingException" in line]
    assert sum(float(line.split()[-1]) for line in lines) == 7


def test_two_routers_agree_on_a_table_that_takes_time(data, fault):
    first, second = client_of(data, 1), client_of(data, 2)
    fault("add slow-table --table slowly --delay 600")
    first.create_table(**definition("slowly"))
    assert second.describe_table(TableName="slowly")["Table"]["TableStatus"] == "CREATING"
    with pytest.raises(second.exceptions.ResourceNotFoundException):
        put(second, "slowly")
    fault("clear")
    put(second, "slowly")
    fault("add slow-table --operation DeleteTable --delay 600")
    second.delete_table(TableName="slowly")
    assert first.describe_table(TableName="slowly")["Table"]["TableStatus"] == "DELETING"


def test_a_fault_from_the_command_line_ends_after_ten_minutes(fault):
    fault("add slow --delay 2")
    fault("add conflict --forever")
    limited, endless = json.loads(fault("list --json"))
    assert (500 < limited["seconds_left"] <= 600, endless["seconds_left"]) == (True, None)
    assert "slow delay=2 seconds=600" in fault("list")
    assert fault(f"clear {limited['id']}") == fault("clear") == "Cleared 1 fault.\n"
    assert fault("list") == "No fault is set.\n"
    assert fault("add kill --node a", code=1).startswith("There is no node 'a'; the nodes are us-east-1a-1, ")


def test_only_admins_use_faults(data, fault):
    for credentials, problem in ((USER, "not an admin"), ((ADMIN[0], "wrong"), "signature"), (("", ""), "Token")):
        faults = Faults(endpoint(data), credentials)
        for call in (faults.throttle, faults.list, faults.clear):
            with pytest.raises(FaultError, match=problem):
                call()
    assert fault("list") == "No fault is set.\n"


def test_nodes_are_frozen_killed_and_restarted(data, fault):
    client, pid = client_of(data), processes(data)[NODE].pid
    table = create_table(client)
    fault(f"add freeze --node {NODE}")
    eventually(lambda: "(stopped)" in Path(f"/proc/{pid}/status").read_text())
    put(client, table, "a")
    fault(f"add kill --node {NODE}")
    put(client, table, "b")
    assert (is_alive(pid), processes(data)[NODE].pid) == (False, None)
    fault(f"add restart --node {NODE}")
    fault("add cut-zone --zone us-east-1b")
    put(client, table, "c")
    assert ids(client, table) == "abc"


def leaders(data, name):
    return Counter(each.leader for each in connect(data).status().partitions if each.table == name)


@pytest.mark.parametrize("kind", ["kill", pytest.param("freeze", marks=pytest.mark.slow)])
def test_the_leader_of_a_table_is_stopped_and_replaced(data, fault, kind):
    table = create_table(client := client_of(data))
    put(client, table, "a")
    before = eventually(lambda: None not in (found := leaders(data, table)) and found)
    node = fault(f"add {kind} --table {table}").partition("node=")[2].split()[0]
    assert before[node] == max(before.values())
    assert (processes(data)[node].pid is None) == (kind == "kill")
    put(client, table, "b")
    assert (ids(client, table), node in leaders(data, table)) == ("ab", False)


def are_leaders_level(data):
    """Leaders are balanced over all partitions, the ledger's included, and not within a table."""
    counts = Counter(each.leader for each in connect(data).status().partitions)
    return None not in counts and len(counts) == 3 and max(counts.values()) - min(counts.values()) <= 1


@pytest.mark.slow
def test_a_key_or_an_index_chooses_among_spread_leaders(tmp_path):
    with running("--data", str(tmp_path), *SMALL, "--leaders", "spread") as up:
        faults = Faults(url := up.endpoint())
        client = boto3.client(
            "dynamodb", "us-east-1", endpoint_url=url, aws_access_key_id="a", aws_secret_access_key="a"
        )
        key = [{"AttributeName": "id", "KeyType": "HASH"}]
        client.create_table(
            TableName="spread",
            BillingMode="PAY_PER_REQUEST",
            KeySchema=key,
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            GlobalSecondaryIndexes=[{"IndexName": "global", "KeySchema": key, "Projection": {"ProjectionType": "ALL"}}],
        )
        client.get_waiter("table_exists").wait(TableName="spread", WaiterConfig={"Delay": 1})
        eventually(lambda: len(leaders(tmp_path, "spread").keys() - {None}) == 3)
        put(client, "spread", "a")
        holder = eventually(
            lambda: next((p for p in connect(tmp_path).status().partitions if p.table == "spread" and p.items), None)
        )
        with faults.kill(table="spread", key={"id": "a"}) as killed:
            assert killed.node == holder.leader
        eventually(lambda: are_leaders_level(tmp_path), timeout=60)
        before = leaders(tmp_path, "spread/global")
        with faults.kill(table="spread", index="global") as killed:
            assert before[killed.node] == max(before.values())
        for options, problem in (
            ({}, "needs a node or a table."),
            ({"node": NODE, "table": "spread"}, "not both"),
            ({"table": "spread", "index": "global", "key": {"id": "a"}}, "a key or an index"),
            ({"table": "spread", "index": "other"}, "no index 'other'"),
            ({"table": "spred"}, "no table 'spred'"),
        ):
            with pytest.raises(FaultError, match=problem):
                faults.kill(**options)
        assert faults.list() == []


@pytest.mark.slow
def test_faults_end_with_their_auto_admin(data, fault):
    table = create_table(client_of(data))
    fault(f"add kill --node {NODE}")
    fault("add internal-error")
    _, pid = min((each.address, each.pid) for each in processes(data).values() if each.role == "autoadmin")
    os.kill(pid, signal.SIGKILL)
    eventually(lambda: processes(data)[NODE].pid and main(["fault", "list", "--data", str(data)]) == 0)
    assert put(client_of(data), table) == 0
    eventually(lambda: all(asyncio.run(http_get(each.metrics, "/metrics")) for each in processes(data).values()))


@pytest.mark.slow
def test_faults_can_be_turned_off(tmp_path):
    with (
        running("--data", str(tmp_path), *SMALL, "--set", "faults=off") as up,
        pytest.raises(FaultError, match="allows no"),
    ):
        Faults(up.endpoint()).throttle()


@pytest.mark.parametrize("name", [NODE, "router-2", "auto-admin"])
def test_only_the_process_with_a_wrong_clock_exports_an_offset(data, fault, name):
    def offset(process):
        lines = urlopen(f"http://{process.metrics}/metrics").read().decode().splitlines()
        return [round(float(line.split()[-1])) for line in lines if line.startswith("trizone_clock_offset_seconds")]

    def wrong():
        return {each.name: found for each in processes(data).values() if (found := offset(each)) != [0]}

    eventually(lambda: not wrong())
    fault(f"add wrong-clock --process {processes(data)[name].address} --offset -7200")
    assert wrong() == {name: [-7200]}


def metric_of(process, name):
    lines = urlopen(f"http://{process.metrics}/metrics").read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(name))


def test_a_node_measures_its_slow_disk_and_a_hung_one_goes_on_when_the_fault_expires(data, fault):
    def flushing_s():
        return metric_of(processes(data)[NODE], "trizone_storagenode_flush_seconds_sum")

    client = client_of(data)
    table = create_table(client)
    before_s = flushing_s()
    fault(f"add slow-disk --node {NODE} --delay 0.3")
    put(client, table)
    eventually(lambda: flushing_s() - before_s >= 0.3)
    fault("clear")
    before_s = flushing_s()
    fault(f"add slow-disk --node {NODE} --seconds 1.5")
    put(client, table)
    eventually(lambda: flushing_s() - before_s >= 0.5)
    assert fault("list") == "No fault is set.\n"


def test_a_slow_node_answers_late(data, fault):
    def answer_s():
        began = time.monotonic()
        urlopen(f"http://{processes(data)[NODE].metrics}/readyz").read()
        return time.monotonic() - began

    fault(f"add slow-node --node {NODE} --share 0.2 --period 1")
    eventually(lambda: answer_s() > 0.5)


def test_a_cut_link_affects_only_the_named_router(data, fault):
    def silent_for(router):
        return connect(parse_endpoint(endpoint(data, router))).status().silent

    assert "Several processes are called 'router'" in fault(f"add cut-link --process router --peer {NODE}", code=1)
    assert "needs a storage node at one end" in fault("add cut-link --process router-1 --peer router-2", code=1)
    fault(f"add cut-link --process router-2 --peer {NODE}")
    eventually(lambda: (silent_for(1), silent_for(2)) == (set(), {processes(data)[NODE].address}))


def test_a_starved_node_with_a_hung_disk_stops_cleanly(data, fault):
    client, pid = client_of(data), processes(data)[NODE].pid
    table = create_table(client)
    fault(f"add slow-disk --node {NODE}")
    put(client, table)
    fault(f"add slow-node --node {NODE}")
    os.kill(pid, signal.SIGTERM)
    eventually(lambda: not is_alive(pid))
    eventually(lambda: "last run: clean" in (data / "logs" / f"{NODE}.log").read_text())


@pytest.mark.slow
@pytest.mark.usefixtures("fault")
@pytest.mark.parametrize("name", ["wrong-clocks", "sick-node"])
def test_a_shipped_scenario_chooses_one_of_two_routers(data, tmp_path, name):
    outputs = ("--report", str(tmp_path / "html"), "--json", str(tmp_path / "json"))
    result = finished("scenario", "run", name, "--endpoint", endpoint(data), *outputs, timeout=200)
    assert result.returncode != 2, result
    report = json.loads((tmp_path / "json").read_text())
    assert "process=router-1 at " in str(report["faults"])
    assert {each["name"] for each in report["checks"] if not each["passed"]} <= {"write_pause", "read_pause"}
