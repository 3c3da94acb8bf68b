"""The built-in workload on a running cluster: what it finds, what it refuses, and what it leaves alone."""

import asyncio
import json
import re
import signal
import sys

import pytest

from tests.integration.faults.programs import KEYS, definition, put
from tests.support.launching import ROOT, called
from trizone import Cluster
from trizone.dynamo.expressions import update
from trizone.dynamo.indexes import IndexProjection
from trizone.router.apis.dynamodb import get_item, put_item, transact_write_items
from trizone.router.core.plan import Immediate, Work
from trizone.scenario import experiment, table_reading
from trizone.scenario.definition import shipped
from trizone.scenario.timeline import FaultTimeline
from trizone.scenario.workload import driver, tables
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended

ONE_LOST_REPLY = """
seconds = 2
fault = [{ kind = "lost-reply", next = 1 }]
expect = { nothing_lost = true, nothing_applied_twice = true }
"""


@pytest.fixture
def run(trizone_cluster, tmp_path, monkeypatch):
    """Runs the command with a scenario's text, and returns its result with the JSON as `report`."""
    for name, value in zip(("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "REGION"), (*KEYS, "us-east-1"), strict=True):
        monkeypatch.setenv(f"AWS_{name}", value)
    monkeypatch.setattr(signal, "signal", lambda *_: None)
    monkeypatch.chdir(tmp_path)

    def run(text, *program):
        (tmp_path / "mine.toml").write_text(text)
        options = ("--endpoint", trizone_cluster.endpoint, "--json", "json")
        result = called("scenario", "run", "mine.toml", *options, *program)
        if result.returncode != 2:
            result.report = json.loads((tmp_path / "json").read_text())
            result.unmet = {each["name"]: each for each in result.report["checks"] if not each["passed"]}
        return result

    return run


def workload_tables(client):
    return [name for name in client.list_tables()["TableNames"] if name.startswith("trizone-scenario")]


def wrap(monkeypatch, owner, name, wrapper):
    original = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments, **options: wrapper(original, *arguments, **options))


def lost_writes(monkeypatch):
    """The router acknowledges a put that it never sends."""

    def plan(original, body, context):
        return Immediate(b"{}") if body["Item"]["id"] == {"S": "item-0"} else original(body, context)

    wrap(monkeypatch, put_item, "_plan", plan)


def doubled_writes(monkeypatch):
    """A leader applies the update of a counter twice."""

    def apply(original, tree, item, values):
        once = original(tree, item, values)
        return original(tree, once.item, values) if "counter" in item.get("id", {}).get("S", "") else once

    wrap(monkeypatch, update, "apply_update", apply)


def strong_reads(monkeypatch):
    """The router serves a strong read as an eventually consistent one."""

    def call(original, table, row, get, *others):
        get.consistent = False
        return original(table, row, get, *others)

    wrap(monkeypatch, get_item, "Call", call)
    return 'fault = [{ kind = "stale-reads", lag = 5 }]'


def transactions(monkeypatch):
    """The coordinator forgets the first action."""
    wrap(monkeypatch, transact_write_items, "_members", lambda original, actions, known: original(actions[1:], known))


def indexes(monkeypatch):
    """The index leaves an item out."""

    def entry(original, self, key, item, body, size):
        return None if b'"item-0"' in body else original(self, key, item, body, size)

    wrap(monkeypatch, IndexProjection, "entry", entry)
    monkeypatch.setattr(driver, "AUDIT_TIMEOUT_S", 1)


def write_pause(monkeypatch):
    """The router sits on each put."""

    def single(_, call, reply):
        async def late():
            await asyncio.sleep(1.5)
            return reply(await contexts[-1].executor.call(call))

        return Work(late)

    contexts = []
    wrap(
        monkeypatch,
        put_item,
        "_plan",
        lambda original, body, context: contexts.append(context) or original(body, context),
    )
    wrap(monkeypatch, put_item, "Single", single)
    return "expect.write_pause_under = 1.4"


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("plant", "proof"),
    [
        (lost_writes, "put item-0 "),
        (doubled_writes, "add counter-0 1: done"),
        (strong_reads, "get register-0"),
        (transactions, "the accounts h"),
        (indexes, "put item-0 "),
        (write_pause, "waited from"),
    ],
)
def test_a_planted_fault_of_the_product_fails_its_check_and_no_other(run, monkeypatch, tmp_path, plant, proof):
    result = run(f"seconds = 1.5\n{plant(monkeypatch) or ''}")
    assert (result.returncode, list(result.unmet)) == (1, [plant.__name__]), result
    assert proof in result.unmet[plant.__name__]["proofs"][0]
    assert proof in (tmp_path / "mine-report.html").read_text()


@pytest.mark.rotating
@pytest.mark.parametrize(("what", "verdict"), [("items", "failed"), ("table", "undecided")])
def test_a_deletion_behind_its_back_is_no_pass(run, client, monkeypatch, what, verdict):
    def finish(original, self):
        original(self)
        _, table = workload_tables(client)
        if what == "table":
            client.delete_table(TableName=table)
        else:
            client.delete_item(TableName=table, Key={"id": {"S": "item-0"}})

    wrap(monkeypatch, driver.BuiltInWorkload, "finish", finish)
    result = run("seconds = 0.5")
    assert (result.returncode, result.unmet["lost_writes"]["result"]) == (1, verdict)


@pytest.mark.rotating
def test_uncertain_writes_pass_and_other_tables_and_faults_are_left_alone(run, no_retries, table, faults, monkeypatch):
    other = faults.throttle(table=table, operation="Scan")
    wrap(monkeypatch, FaultTimeline, "_poll", lambda original, self: (put(no_retries, table), original(self)))
    result = run(
        'seconds = 2\nfault = [{ kind = "internal-error", next = 2 }, { kind = "lost-reply", attempts = "first" }, '
        '{ kind = "split-shards", table = "@workload" }, { kind = "stale-index", lag = 600 }]\n'
        "expect.write_pause_under = 60"  # the clients and the cluster share one process, which may be starved
    )
    assert result.returncode == 0, result
    assert result.report["errors"]["ServiceUnavailable"] > 0
    assert ([each.id for each in faults.list()], workload_tables(no_retries)) == ([other.id], [])


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("settings.retry_seconds = 1", "has settings"),
        ('fault = [{ kind = "throttle", table = "@workload", index = "x" }]', "fits none"),
        ('fault = [{ kind = "cut-region", at = 50 }]', "several regions"),
        ('fault = [{ kind = "kill", node = "x", at = 50 }]', "no node 'x'"),
        ('fault = [{ kind = "throttle", table = "missing", at = 50 }]', "no table 'missing'"),
        ('fault = [{ kind = "cut-zone", zone = "us-east-1a" }, { kind = "kill", node = "us-east-1b-1" }]', "recover"),
    ],
)
def test_what_the_cluster_cannot_do_is_refused_before_the_run(run, client, text, problem):
    result = run(f"seconds = 60\n{text}")
    assert (result.returncode, "begins" in result.stderr, workload_tables(client)) == (2, False, [])
    assert problem in result.stderr


def test_a_degraded_cluster_is_refused(run, faults, monkeypatch):
    monkeypatch.setattr(experiment, "SETTLING_TIMEOUT_S", 0)
    with faults.kill("us-east-1c-1"):
        assert "degraded: Node us-east-1c-1 does not answer" in run("seconds = 1").stderr


def test_another_fault_for_all_tables_is_not_blamed_on_the_product(run, faults):
    with faults.stale_index(lag=600):
        result = run("seconds = 1")
    assert (result.returncode, "degraded by fault" in result.stderr) == (2, True)


def test_a_table_that_the_cluster_refuses_is_no_verdict(run, monkeypatch):
    monkeypatch.setattr(tables, "INDEX", "?")
    result = run("seconds = 1")
    assert (result.returncode, "indexName" in result.stderr) == (2, True)


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("options", "bytes_max", "unmet"),
    [
        ((), 1_000, {}),
        (("--naive",), 1_000, {"doubled_writes": "failed"}),
        ((), 1, {"lost_writes": "undecided", "doubled_writes": "undecided"}),
    ],
)
def test_a_program_is_judged_on_the_table_of_its_last_run(run, client, monkeypatch, options, bytes_max, unmet):
    monkeypatch.setattr(table_reading, "START_BYTES_MAX", bytes_max)
    client.create_table(
        TableName="orders",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    )
    try:
        client.put_item(TableName="orders", Item={"id": {"S": "count"}, "orders": {"N": "500"}})
        result = run(ONE_LOST_REPLY, "--", sys.executable, str(ROOT / "examples/order_writer.py"), *options)
    finally:
        client.delete_table(TableName="orders")
    assert {name: each["result"] for name, each in result.unmet.items()} == unmet, result


@pytest.mark.rotating
def test_only_the_tagged_tables_of_an_ended_run_are_leftovers(run, client, trizone_cluster):
    with experiment.Experiment(parse_endpoint(trizone_cluster.endpoint)) as living:
        left, untagged, copy, used = (
            f"trizone-scenario-{each}-items" for each in ("0" * 12, "1" * 12, "2" * 12, living.lease.name)
        )
        client.create_table(**definition(untagged))
        for name, tagged_as in ((left, left), (copy, left), (used, used)):
            client.create_table(
                **definition(name, Tags=[{"Key": "trizone-scenario", "Value": f"us-east-1/{tagged_as}"}])
            )
        run("seconds = 0.1")
    kept = workload_tables(client)
    for name in kept:
        client.delete_table(TableName=name)
    assert set(kept) == {untagged, copy, used}


@pytest.mark.slow
def test_a_second_zone_is_struck_only_after_the_first_has_recovered(run):
    kills = '{ kind = "kill", table = "@workload", seconds = 3 }, { kind = "cut-zone", zone = "us-east-1b", at = 0.1 }'
    report = run(f"seconds = 3\nfault = [{kills}]").report
    first, second = report["faults"]
    assert first["began"] + 3 <= first["ended"] < second["began"] < second["ended"] - 2
    assert {each["kind"] for each in report["events"]} >= {"down", "leader", "recovery"}


@pytest.mark.slow
@pytest.mark.parametrize("name", shipped())
def test_the_workload_survives_each_shipped_scenario(run, name):
    result = run(shipped()[name].read_text())
    assert result.unmet.keys() <= {"write_pause", "read_pause"}, result  # those depend on idle cores


@pytest.mark.slow
@pytest.mark.usefixtures("run")
@pytest.mark.parametrize("name", ["zone-outage", "wrong-clocks"])
def test_a_shipped_scenario_strikes_zones_of_other_names_but_a_copy_means_what_it_says(name, tmp_path):
    (tmp_path / "copy.toml").write_text(shipped()[name].read_text())
    with Cluster(region="eu-west-1", lazy_partitions=False) as cluster:
        copied = called("scenario", "run", "copy.toml", "--endpoint", cluster.endpoint)
        called("scenario", "run", name, "--endpoint", cluster.endpoint, "--json", "json")
    assert (copied.returncode, "us-east-1a" in copied.stderr) == (2, True)
    report = json.loads((tmp_path / "json").read_text())
    assert set(re.findall(r"\w+-\w+-1[abc]", str(report["faults"]))) == {"eu-west-1a", "eu-west-1b"}
    assert [each["passed"] for each in report["checks"] if each["name"] == "faults"] == [True]
