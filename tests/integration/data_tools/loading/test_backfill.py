"""`trizone table backfill` against a cluster, with conflicts, faults and interruptions."""

import json
import os
import subprocess
import sys
import threading
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from types import SimpleNamespace

import boto3
import botocore.config
import pytest

from tests.support.doc_commands import blocks, commands, lines, page
from tests.support.endpoint import new_table, random_name
from tests.support.launching import running, trizone_command
from tests.support.samples.backfills import CENTS, files, in_cents, key, numbers_in, priced_table, put, surroundings
from tests.support.throttled import error_of, units
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.__main__ import main
from trizone.data_tools.backfill.passes import BackfillStop
from trizone.data_tools.backfill.run import READS, WRITES, BackfillOptions, TableBackfill
from trizone.data_tools.backfill.templates import TemplateTransform
from trizone.dynamo.backoff import Backoff
from trizone.toolkit.client.endpoint_client import EndpointClient
from trizone.toolkit.client.identity import identity_for
from trizone.toolkit.client.target import parse_endpoint


@pytest.fixture(autouse=True)
def own_surroundings(monkeypatch, tmp_path):
    yield from surroundings(monkeypatch, tmp_path)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    return cluster.client()


def words(cluster, table, *options):
    change = () if "--set" in options else ("--transform", "cents.py:convert", "--overwrite")
    return ["table", "backfill", table, *change, "--write-units", "5000", "--endpoint", cluster.endpoint, *options]


@pytest.fixture
def backfill(cluster, monkeypatch):
    """`before` runs at each call of the function after the sample, between the read of the item and its write."""

    def run(table, *options, before=lambda _: None):
        saved = Path(f"{table}.backfill.json")
        monkeypatch.setitem(sys.modules, "given", SimpleNamespace(before=lambda item: saved.exists() and before(item)))
        Path("cents.py").write_text(CENTS.replace("(item):", "(item):\n    __import__('given').before(item)"))
        return main(words(cluster, table, *options))

    return run


@pytest.mark.extended
def test_the_examples_of_the_docs(cluster, client, capsys):
    client.create_table(**new_table("shop", "PK:S", "SK:S"))
    table, text = cluster.resource().Table("shop"), page("docs/using/backfill.md")
    member = {"PK": "m", "SK": "PROFILE", "Spent": 10_000, "Mail": "m@example.com"}
    order = {"PK": "m", "SK": "ORDER#1", "Status": "OPEN", "CreatedAt": "2026-01-02"}
    for item in (member, order):
        table.put_item(Item=item)
    for block in blocks(text, "python"):
        Path(block.split()[1]).write_text(block)
    local = [each for line, inline in lines(text) for each in commands(line) if not inline and "--endpoint" not in each]
    assert [main([*each[1:], "--endpoint", cluster.endpoint]) for each in local] == [0] * 8
    assert table.scan(ConsistentRead=True)["Items"] == [
        order | {"Type": "Order", "OrderStatusDate": "OPEN#2026-01-02"},
        member | {"Type": "Member", "Tier": "diamond", "Email": "m@example.com"},
    ]
    assert "1 changed, 1 left for lack of an attribute" in capsys.readouterr().out
    assert files() == []


def test_a_dry_run_writes_nothing_and_predicts_the_units(client, backfill, capsys):
    index = {"IndexName": "by-price", "KeySchema": [{"AttributeName": "price", "KeyType": "HASH"}]}
    table = priced_table(
        client,
        60,
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "N"} for name in ("id", "price")],
        GlobalSecondaryIndexes=[index | {"Projection": {"ProjectionType": "KEYS_ONLY"}}],
    )
    assert backfill(table, "--dry-run") == 0
    shown = capsys.readouterr().out
    assert shown.count('version: absent -> {"N":"2"}') == 5
    assert "Read all 60 items: 60 to change" in shown
    assert "180 to write" in shown  # the item, and a removed and an added index entry
    assert backfill(table, "--dry-run", "--sample", "10") == 0
    assert "Read a sample of 1" in capsys.readouterr().out
    assert (set(numbers_in(client, table, "version").values()), files()) == ({0}, [])
    assert backfill(table) == 0
    assert "60 changed; 180 write units" in capsys.readouterr().out
    assert numbers_in(client, table) == in_cents(60)


def test_the_engine_prints_nothing_and_returns_its_counts(cluster, client, capsys):
    table, events = priced_table(client, 3), []
    client.put_item(TableName=table, Item=key(3) | {"price": {"L": []}})

    def engine():
        endpoint, stop = parse_endpoint(cluster.endpoint), BackfillStop()
        access = (endpoint, identity_for(endpoint, None, None, None, aws=False), (*READS, *WRITES), stop.sleep)
        own = held.enter_context(closing(EndpointClient(*access, signing_advice="", throttling_advice="")))
        return TableBackfill(
            own, stop, TemplateTransform(["a=${price}"]), BackfillOptions(table, 999, 999), events.append
        )

    with ExitStack() as held:
        planned, result = engine().dry_run(), engine().run()
    assert (planned.estimate.changes, len(planned.examples)) == (3, 4)
    assert (result.checkpoint.count("changed"), result.remaining, result.failed) == (3, 1, 1)
    assert [each.text[:7] for each in events if each.kind == "warning"] == ["Failed:", table[:7]]
    assert capsys.readouterr() == ("", "")


def test_writes_between_the_read_and_the_write_survive(client, backfill, capsys):
    table = priced_table(client, 4)
    meanwhile = {
        0: lambda: put(client, table, 0, price=7),
        1: lambda: client.delete_item(TableName=table, Key=key(1)),
        2: lambda: put(client, table, 2, price=3, other=9),
        3: lambda: put(client, table, 3, price=4, version=2),
    }
    assert backfill(table, before=lambda item: meanwhile.pop(item["id"], int)()) == 0
    assert numbers_in(client, table) == {0: 700, 2: 300, 3: 4}
    assert numbers_in(client, table, "other")[2] == 9
    assert "2 changed, 1 left as they are, 1 deleted meanwhile" in capsys.readouterr().out


def test_an_item_that_never_rests_fails(client, backfill, capsys, monkeypatch):
    monkeypatch.setattr("trizone.data_tools.backfill.paced_table.CONFLICT_BACKOFF", Backoff(0, 0))
    table = priced_table(client, 1)
    assert backfill(table, before=lambda item: put(client, table, 0, price=item["price"] + 1)) == 1
    assert "Each of 8 attempts" in capsys.readouterr().err


@pytest.mark.parametrize("fault", ["lost-reply", "internal-error", "conflict", "write-conflict", "throttle"])
@pytest.mark.parametrize(("operation", "count", "batch"), [("UpdateItem", 6, 1), ("BatchExecuteStatement", 21, 4)])
def test_each_item_is_changed_once_despite_a_fault(
    cluster, client, backfill, capsys, monkeypatch, fault, operation, count, batch
):
    monkeypatch.setattr("trizone.data_tools.backfill.paced_table.BATCH_CHANGES_MAX", batch)
    table = priced_table(client, count)
    with cluster.faults.add(fault, table=table, operation=operation, next=3) as handle:
        assert backfill(table, "--segments", "1") == 0
        assert handle.hits == 3
    assert numbers_in(client, table) == in_cents(count)
    assert f"{table}: {count} changed;" in capsys.readouterr().out


def test_items_in_the_old_form_behind_the_scan_give_exit_code_3(client, backfill, capsys):
    table = priced_table(client, 1)
    assert backfill(table, "--segments", "1", before=old_code(client, table)) == 3
    assert "1 still need the change" in capsys.readouterr().out


def old_code(client, table):
    """The first item that a scan finds is put back when the second is seen."""
    put(client, table, 1, price=2)
    first, second = numbers_in(client, table)

    def before(item):
        if item["id"] == second:
            put(client, table, first, price=1)

    return before


@pytest.mark.parametrize("options", [[], ["--dry-run"]])
def test_a_function_that_would_convert_twice_writes_nothing(cluster, client, capsys, options):
    table = priced_table(client, 20)
    Path("cents.py").write_text(CENTS.replace("== 2", "== 3"))
    assert main(words(cluster, table, *options)) == 2
    assert "must recognise converted items" in capsys.readouterr().err
    assert (set(numbers_in(client, table, "version").values()), files()) == ({0}, [])


@pytest.mark.extended
def test_failed_items_survive_a_resume_and_a_hopeless_run_stops(client, backfill, capsys):
    def fail(_):
        raise ValueError("\x1b[2J")

    table = priced_table(client, 130)
    assert backfill(table, before=fail) == 1
    shown = capsys.readouterr().err
    assert (shown.count("ValueError: \\x1b[2J"), "100 items failed and none was changed" in shown) == (5, True)
    listed = Path(f"{table}.backfill.failed.jsonl")
    listed.write_text(listed.read_text() + '{"Key": "cut by a kill')
    assert backfill(table) == 1
    assert "30 changed, 100 failed" in capsys.readouterr().out
    failed = [int(json.loads(line)["Key"]["id"]["N"]) for line in listed.read_text().splitlines()]
    assert sorted(failed) == sorted(id_ for id_, version in numbers_in(client, table, "version").items() if not version)
    assert backfill(table) == 0
    assert (numbers_in(client, table), files()) == (in_cents(130), [])


def test_a_corrected_transform_starts_over_if_nothing_was_changed(cluster, client):
    table = priced_table(client, 110)
    Path("bad.py").write_text("def f(item): raise KeyError")
    assert main(words(cluster, table, "--transform", "bad.py:f")) == 1
    assert Path(f"{table}.backfill.json").exists()
    assert (main(words(cluster, table)), numbers_in(client, table)) == (0, in_cents(110))


def test_an_item_that_fails_only_in_the_final_pass_is_listed(client, backfill):
    table = priced_table(client, 2)
    first, second = numbers_in(client, table)
    assert (
        backfill(table, "--segments", "1", before=lambda item: item["id"] == second and put(client, table, first)) == 1
    )
    assert json.loads(Path(f"{table}.backfill.failed.jsonl").read_text())["Key"] == key(first)


@pytest.mark.parametrize("options", [[], ["--dry-run"]])
def test_a_template_that_fits_no_item_fails(cluster, client, capsys, options):
    assert main(words(cluster, priced_table(client, 2), "--set", "a={price:.2f}", *options)) == 2
    assert "'price:.2f'" in capsys.readouterr().err


def test_a_restart_spares_a_file_that_is_no_checkpoint(cluster, client):
    assert main(words(cluster, priced_table(client, 1), "--checkpoint", "cents.py", "--restart")) == 2
    assert Path("cents.py").read_text() == CENTS


def test_a_session_token_stays_away_from_a_local_endpoint(cluster, client, monkeypatch):
    table, sent, request = priced_table(client, 1), set(), HTTPConnection.request
    for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SESSION_TOKEN"):
        monkeypatch.setenv(f"AWS_{name}", "dummy")
    monkeypatch.setattr(HTTPConnection, "request", lambda *given: sent.update(given[-1]) or request(*given))
    assert main([*words(cluster, table)[:-1], cluster.endpoint.removeprefix("http://")]) == 0
    assert sent & {"x-amz-date", "x-amz-security-token"} == {"x-amz-date"}


@pytest.mark.extended
def test_a_stopped_run_resumes_only_as_it_was(cluster, client, capsys):
    table = priced_table(client, 40)
    checkpoint, same = Path(f"{table}.backfill.json"), words(cluster, table)
    slowly = trizone_command(*same, "--write-units", "2", "--read-units", "100")
    with subprocess.Popen(slowly, stderr=subprocess.PIPE, text=True) as process:
        try:
            eventually(lambda: checkpoint.exists() and "changed" in checkpoint.read_text())
            assert main(same) == 2
            assert "Another backfill" in capsys.readouterr().err
        finally:
            process.terminate()
        assert "The same command resumes" in process.communicate()[1]
    assert process.returncode == 130
    saved = checkpoint.read_text()
    for options, text in ((["--set", "a=b"], "another transform"), (["--region", "eu-west-1"], "in us-east-1")):
        assert main(words(cluster, table, *options)) == 2
        assert text in capsys.readouterr().err
    assert main(same) == 0
    assert "Resuming" in capsys.readouterr().err
    assert numbers_in(client, table) == in_cents(40)
    client.delete_table(TableName=table)
    client.get_waiter("table_not_exists").wait(TableName=table, WaiterConfig={"Delay": 0.05})
    client.create_table(**new_table(table, "id:N"))
    for content, text in ((saved, "an earlier table"), (saved[:60], "is damaged")):
        checkpoint.write_text(content)
        assert main(same) == 2
        assert text in capsys.readouterr().err
    assert main([*same, "--restart"]) == 0


def test_nothing_is_written_without_a_checkpoint(client, backfill, capsys):
    table, places = priced_table(client, 1), ["absent/c.json", "."]
    if os.path.exists("/dev/full"):
        Path("full.new").symlink_to("/dev/full")
        places.append("full.json")
    for place in places:
        assert backfill(table, "--checkpoint", place) == 2
        assert f"The checkpoint {place} " in capsys.readouterr().err
    assert numbers_in(client, table) == {0: 1}


def test_a_table_that_is_missing_or_deleted_meanwhile(client, backfill, capsys):
    assert backfill("absent") == 1
    assert "has no table absent" in capsys.readouterr().err
    table = priced_table(client, 3)

    def delete(_):
        error_of(client.delete_table, TableName=table)
        eventually(lambda: error_of(client.describe_table, TableName=table))

    assert backfill(table, before=delete) == 1
    assert "not found" in capsys.readouterr().err


def test_the_environment_never_chooses_the_endpoint(cluster, client, monkeypatch, capsys):
    table = priced_table(client, 1)
    for name in ("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_DYNAMODB"):
        monkeypatch.setenv(name, cluster.endpoint)
    assert main(words(cluster, table)[:-2]) == 2
    assert main([*words(cluster, table)[:-2], "--aws"]) == 2
    assert "name the endpoint" in capsys.readouterr().err
    assert numbers_in(client, table) == {0: 1}


def test_large_items_with_binary_keys_need_no_sdk(cluster, client, monkeypatch, capsys):
    client.create_table(**new_table(table := random_name(), "p:B", "s:N"))
    for number, size in enumerate((400_000, 400_000, 409_590)):
        client.put_item(
            TableName=table, Item={"p": {"B": b"\0\xff"}, "s": {"N": f"-{number}.5"}, "v": {"S": "x" * size}}
        )
    monkeypatch.setitem(sys.modules, "botocore.session", None)
    assert main(words(cluster, table, "--set", "ü.#{x}={s}")) == 1
    assert "2 changed, 1 failed; 782 write units" in capsys.readouterr().out
    found = client.get_item(TableName=table, Key={"p": {"B": b"\0\xff"}, "s": {"N": "-1.5"}}, ConsistentRead=True)
    assert found["Item"]["ü.#{x}"] == {"N": "-1.5"}


@pytest.mark.slow
def test_a_strong_table():
    regions = ["us-east-2", "us-west-2"]
    with Cluster(other_regions=regions) as cluster:
        table = priced_table(client := cluster.client(), 0)
        updates = [{"Create": {"RegionName": each}} for each in regions]
        client.update_table(TableName=table, ReplicaUpdates=updates, MultiRegionConsistency="STRONG")
        eventually(lambda: client.describe_table(TableName=table)["Table"]["TableStatus"] == "ACTIVE")
        for number in range(30):
            put(client, table, number, price=number + 1)
        with cluster.faults.lost_reply(next=5):
            assert main(words(cluster, table, "--segments", "2")) == 0
        assert numbers_in(cluster.client(region=regions[0]), table) == in_cents(30)


@pytest.mark.slow
def test_tls_and_a_user_who_lacks_a_permission(monkeypatch, capsys):
    def user(name, *options):
        assert main(["user", "create", name, "--json", *options]) == 0
        made = json.loads(capsys.readouterr().out)
        return made["access_key"], made["secret"]

    def allow(*actions):
        statement = {"Effect": "Allow", "Action": [f"dynamodb:{each}" for each in actions], "Resource": "*"}
        Path("policy.json").write_text(json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
        assert main(["user", "policy", "put", "app", "only", "policy.json"]) == 0

    with running("--data", "data", "--port", "0", "--tls", "--auth", "enforce", "--region", "eu-west-1") as up:
        endpoint = up.endpoint()
        root, app = user("root", "--admin"), user("app")
        allow("DescribeTable", "Scan")
        client = boto3.client("dynamodb", "eu-west-1", None, True, "data/certs/ca.pem", endpoint, *root)
        table = priced_table(client, 10)
        command = ["table", "backfill", table, "--transform", "cents.py:convert", "--overwrite", "--write-units", "100"]
        assert main(command) == 1
        assert "Set AWS_ACCESS_KEY_ID" in capsys.readouterr().err
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", app[0])
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", app[1])
        assert main(["table", "describe", table]) == 1
        described, error = capsys.readouterr()
        assert (table in described, "lacks the time to live and the tags" in error) == (True, True)
        assert main([*command, "--dry-run"]) == 0
        assert main(command) == 1
        assert (capsys.readouterr().err.count("not authorized"), files()) == (1, [])
        allow("DescribeTable", "Scan", "GetItem", "UpdateItem")  # and not PartiQLUpdate, which batches need
        eventually(lambda: main([*command, "--segments", "1"]) == 0)
        assert (endpoint[:5], numbers_in(client, table)) == ("https", in_cents(10))


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "is_spared"), [(120, True), (2_000, False)])
def test_the_application_is_not_throttled_while_there_is_spare_capacity(limit, is_spared):
    """The table has 200 write units and 1 s of burst, and the application uses up to 40.

    Each change costs 10 units, so that a slow machine also exceeds the table's rate.
    """
    padded = "plain = convert\nconvert = lambda item: (new := plain(item)) and new | {'pad': 'x' * 10_000}\n"
    Path("cents.py").write_text(CENTS + padded)
    with Cluster(settings={"burst_seconds": 1}) as cluster:
        client = cluster.client(config=botocore.config.Config(retries={"total_max_attempts": 1}))
        table = priced_table(client, 150, BillingMode="PROVISIONED", **units(200, 200))
        cluster.set_throttling(table, "on")
        errors, done = [], threading.Event()

        def application():
            while not done.wait(1 / 40):
                errors.append(error_of(put, client, table, 0, price=100, version=2))
                errors.append(error_of(client.get_item, TableName=table, Key=key(1)))

        (thread := threading.Thread(target=application)).start()
        try:
            command = trizone_command(*words(cluster, table, "--write-units", str(limit), "--read-units", "100"))
            ended = subprocess.run(command, capture_output=True, text=True, timeout=80, check=False)
        finally:
            done.set()
            thread.join()
        assert (ended.returncode, "may throttle the application" in ended.stderr) == (0, not is_spared)
        assert len(errors) > 100
        assert any(errors) != is_spared
        cluster.set_throttling(table, "off")
        assert numbers_in(client, table) == in_cents(150)
