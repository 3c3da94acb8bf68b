"""`trizone trigger`, as a user runs it."""

import asyncio
import json
import os
import signal
import sys
from contextlib import aclosing
from functools import partial
from types import SimpleNamespace

import pytest

from examples import order_counts
from tests.support.handlers import (
    create,
    is_gone,
    put,
    seen,
    trigger_run,
)
from tests.support.launching import finished, running
from tests.support.programs import needs
from tests.support.sources import ROOT
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.__main__ import main
from trizone.cluster.consumer.remote import RemoteHost
from trizone.toolkit.client import connect
from trizone.toolkit.client.mapping_host import HostConnection
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended

APP = """import os, time
def handler(event, context):
    for record in event["Records"]:
        id_ = record["dynamodb"]["Keys"]["id"]["S"]
        print("saw", id_, "with", os.environ["AWS_ACCESS_KEY_ID"], "in", os.getpid())
        time.sleep(99 * (id_ == "hang"))
        assert id_ != "bad", "no good"
    return {"count": len(event["Records"])}
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    (tmp_path / "app.py").write_text(APP)
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)


def command(cluster, capsys, *arguments):
    code = main(["trigger", *arguments, "--endpoint", cluster.endpoint])
    return code, "".join(capsys.readouterr())


def test_complaint_no_local_triggers_one_command_runs_a_handler_and_a_restart_replays_nothing(
    trizone_cluster, trizone_client, capsys, monkeypatch
):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "mine")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
    create(trizone_client, stream=False)
    with trigger_run(trizone_cluster.endpoint, "--enable-stream", "--batch-size", "7") as run:
        put(trizone_client, "a")
        pid = run.line_with("saw a with local").split()[-1]
        assert run.stop(signal.SIGINT) == 0
        assert is_gone(pid)
    put(trizone_client, "b")
    (mapping,) = json.loads(command(trizone_cluster, capsys, "list", "--json")[1])
    assert (mapping["BatchSize"], mapping["RecordsHandled"], mapping["OwnerIsAlive"]) == (7, 1, False)
    with trigger_run(trizone_cluster.endpoint) as run:
        run.line_with("saw b")
        assert seen(run) == ["b"]
        (again,) = json.loads(command(trizone_cluster, capsys, "list", "--json")[1])
        assert (again["UUID"], again["BatchSize"]) == (mapping["UUID"], 100)
        assert run.stop(signal.SIGTERM) == 0


@pytest.mark.rotating
def test_complaint_cannot_tell_whether_the_handler_ran(trizone_cluster, trizone_client, capsys, tmp_path):
    create(trizone_client)
    with trigger_run(trizone_cluster.endpoint, "--retries", "0") as run:
        put(trizone_client, "\x1b[2J")
        for text in ("Batch 1: 1 record of orders", r"INSERT id=\x1b[2J", r"| saw \x1b[2J", 'ms: {"count": 1}'):
            run.line_with(text)
        put(trizone_client, "bad")
        for text in ("ms: AssertionError: no good", 'app.py", line 7', "Dropped 1 record after 1 call"):
            run.line_with(text)
        (tmp_path / "app.py").write_text("def handler(:")
        put(trizone_client, "kept")
        run.line_with("cannot be loaded, so records wait: Runtime.UserCodeSyntaxError")
        (tmp_path / "app.py").write_text(APP.replace("saw", "now"))
        run.line_with("now kept")
        assert "UserCodeSyntaxError" in command(trizone_cluster, capsys, "list")[1]
        assert "RetryAttemptsExhausted" in command(trizone_cluster, capsys, "failures", "orders")[1]
        assert command(trizone_cluster, capsys, "delete", "orders")[0] == 0
        run.line_with("The mapping was deleted.")
        assert run.process.wait(20) == 1


@pytest.mark.slow
def test_the_example_stays_right_when_batches_come_twice(trizone_cluster, trizone_client, trizone_faults):
    order_counts.create_tables(trizone_client)
    fault = trizone_faults.duplicate_batch(table="orders")
    options = ("--folder", str(ROOT / "examples"), "--interpreter", sys.executable)
    with trigger_run(trizone_cluster.endpoint, *options, handler="order_counts.handler") as run:
        for customer, order in ("a1", "a2", "a2", "a3", "b1"):
            trizone_client.put_item(TableName="orders", Item={"PK": {"S": customer}, "SK": {"S": order}})
        trizone_client.delete_item(TableName="orders", Key={"PK": {"S": "a"}, "SK": {"S": "1"}})
        trizone_cluster.triggers.wait(30)
        run.line_with(f"Batch {2 * fault.hits} returned")
    items = trizone_client.scan(TableName="order_counts")["Items"]
    assert {each["PK"]["S"]: each["orders"]["N"] for each in items if "orders" in each} == {"a": "2", "b": "1"}


def test_a_killed_command_leaves_no_child(trizone_cluster, trizone_client):
    create(trizone_client)
    with trigger_run(trizone_cluster.endpoint) as run:
        put(trizone_client, "hang")
        pid = run.line_with("saw hang").split()[-1]
    eventually(lambda: is_gone(pid))


@pytest.mark.rotating
def test_a_running_commands_options_and_a_disabled_stream_are_left_alone(trizone_cluster, trizone_client, capsys):
    create(trizone_client, stream=False)
    with trigger_run(trizone_cluster.endpoint, "--enable-stream") as first:
        put(trizone_client, "a")
        first.line_with("saw a")
        second = command(trizone_cluster, capsys, "run", "orders", "--handler", "app.handler", "--retries", "0")
        assert "runs this mapping with other options" in second[1]
        trizone_client.update_table(TableName="orders", StreamSpecification={"StreamEnabled": False})
        first.line_with("has no stream any more")


@pytest.mark.slow
def test_it_says_why_nothing_is_delivered(trizone_cluster, trizone_client, trizone_faults, capsys):
    create(trizone_client)
    stream = trizone_client.describe_table(TableName="orders")["Table"]["LatestStreamArn"]
    trizone_cluster.client("lambda").create_event_source_mapping(
        EventSourceArn=stream, FunctionName="audit", StartingPosition="LATEST"
    )
    with trigger_run(trizone_cluster.endpoint) as run:
        put(trizone_client, "a")
        run.line_with("saw a")
        trizone_faults.disk_full()
        run.line_with("Delivery pauses")
        eventually(lambda: "the disks are full" in command(trizone_cluster, capsys, "list")[1])
        assert "lambda_endpoint is empty" in command(trizone_cluster, capsys, "list")[1]
        trizone_faults.clear()
        run.line_with("Delivering again")


def test_a_trigger_that_cannot_start_names_the_cause(trizone_cluster, trizone_client, capsys):
    create(trizone_client, stream=False)
    for table, problem in (("orders", "add --enable-stream"), ("absent", "not found")):
        code, said = command(trizone_cluster, capsys, "run", table, "--handler", "app.handler")
        assert (code, problem in said) == (1, True), said
    assert command(trizone_cluster, capsys, "delete", "orders")[0] == 1
    assert command(trizone_cluster, capsys, "list") == (0, "There is no trigger.\n")


async def test_long_polls_hold_up_no_client_and_end_when_the_router_stops(trizone_cluster, trizone_client):
    create(trizone_client)
    create(trizone_client, "others")
    uuid = trizone_cluster.triggers.add("orders", print)
    async with aclosing(HostConnection(parse_endpoint(trizone_cluster.endpoint), {})) as hosts:
        host = RemoteHost(partial(hosts.send, uuid))
        mapping, shard = await host.mapping(None), (await host.shards()).shards[0]
        polls = [host.mapping(mapping), *(host.wait(shard.id, shard.head, 10) for _ in range(300))]
        polling = [asyncio.ensure_future(each) for each in polls]
        serving = trizone_cluster._services.router.triggers._serving
        await asyncio.to_thread(eventually, lambda: len(serving) == len(polls))
        await asyncio.to_thread(put, trizone_client, "a", table="others")
        assert not any(each.done() for each in polling)
        await asyncio.to_thread(trizone_cluster.close)
        assert set(map(str, await asyncio.gather(*polling, return_exceptions=True))) == {str(polling[0].exception())}
        assert polling[0].exception().message == "The router is shutting down; try again"


@pytest.mark.slow
def test_it_follows_a_recreated_table_and_a_reset_cluster(trizone_cluster, trizone_client, capsys):
    create(trizone_client)
    with trigger_run(trizone_cluster.endpoint) as run:
        for remove in (partial(trizone_client.delete_table, TableName="orders"), trizone_cluster.reset):
            remove()
            run.line_with("The table orders is gone")
            create(trizone_client)
            put(trizone_client, "first")
            run.line_with("saw first")
            trizone_cluster.triggers.wait()
            assert len(json.loads(command(trizone_cluster, capsys, "list", "--json")[1])) == 1


@pytest.mark.slow
@needs("node")
def test_a_second_command_takes_over_a_mapping_of_the_api(trizone_cluster, trizone_client, tmp_path):
    (tmp_path / "index.mjs").write_text("export const handler = async (e) => console.log('got', e.Records.length)")
    create(trizone_client)
    stream = trizone_client.describe_table(TableName="orders")["Table"]["LatestStreamArn"]
    uuid = trizone_cluster.client("lambda").create_event_source_mapping(
        EventSourceArn=stream, FunctionName="audit", StartingPosition="LATEST"
    )["UUID"]
    with trigger_run(trizone_cluster.endpoint, "--function", "audit") as first:
        put(trizone_client, "a")
        first.line_with("saw a")
        with trigger_run(trizone_cluster.endpoint, "--mapping", uuid, handler="index.handler") as second:
            second.line_with(f":{first.process.pid}, owns the mapping")
            assert first.stop() == 0
            put(trizone_client, "b")
            second.line_with("| got 1")


@pytest.mark.rotating
def test_the_handler_gets_the_key_that_the_cluster_needs(capsys, monkeypatch):
    with Cluster(credentials=("admin", "secret")) as cluster:
        create(client := cluster.client())
        assert "an admin's key" in command(cluster, capsys, "run", "orders", "--handler", "app.handler")[1]
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "admin")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
        with trigger_run(cluster.endpoint) as run:
            put(client, "a")
            run.line_with("saw a with admin")


@pytest.mark.slow
def test_it_goes_on_over_https_after_a_restart_of_the_cluster(tmp_path):
    (tmp_path / "calls.py").write_text("import boto3\nhandler = lambda *_: boto3.client('dynamodb').list_tables()")
    data, item = tmp_path / "data", {"TableName": "orders", "Item": {"id": {"S": "a"}}}
    with running("--data", str(data), "--port", "0", "--tls") as up:
        endpoint = up.endpoint()
        with connect(data).api() as router:
            create(SimpleNamespace(create_table=partial(router.call, "CreateTable")))
        with trigger_run(endpoint, "--interpreter", sys.executable, handler="calls.handler") as run:
            up.stop()
            run.line_with("is unavailable; waiting")
            with running("--data", str(data), "--port", endpoint.rpartition(":")[2], "--tls") as again:
                again.endpoint()
                with connect(data).api() as router:
                    router.call("PutItem", **item)
                run.line_with('"TableNames": ["orders"]')


@pytest.mark.slow
def test_a_scenario_repeats_the_batches_of_a_program_that_runs_the_command(tmp_path):
    (tmp_path / "twice.toml").write_text('seconds = 60\n[[fault]]\nat = 0\nkind = "duplicate-batch"\n')
    program = f"""import boto3, os, sys
sys.path.append({str(ROOT)!r})
from tests.support.handlers import create, put, trigger_run
create(client := boto3.client("dynamodb"))
with trigger_run(os.environ["AWS_ENDPOINT_URL"]) as run:
    put(client, "a")
    run.line_with("saw a")
    run.line_with("saw a")
    print("it came twice")
"""
    done = finished("scenario", "run", "twice.toml", "--", sys.executable, "-c", program, timeout=90)
    assert "it came twice" in done.stdout, done.stdout + done.stderr
