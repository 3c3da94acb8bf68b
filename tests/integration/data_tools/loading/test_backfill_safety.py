"""The guards and the undo of `trizone table backfill`, against a cluster."""

import io
import os
import resource
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.endpoint import new_table
from tests.support.launching import trizone_command
from tests.support.samples.backfills import files, in_cents, key, numbers_in, priced_table, put, surroundings
from tests.support.throttled import error_of
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.__main__ import main
from trizone.data_tools.backfill import described_table, run, undo_file
from trizone.data_tools.backfill.paced_table import PacedTable
from trizone.toolkit.client.endpoint_client import EndpointClient

pytestmark = pytest.mark.extended

UNDO = ("--undo-file", "undo.jsonl")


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


def words(cluster, action, table, *options):
    return ["table", action, table, "--write-units", "5000", "--endpoint", cluster.endpoint, *options]


@pytest.fixture
def change(cluster):
    return lambda table, *options: main(words(cluster, "backfill", table, "--segments", "1", *options))


@pytest.fixture
def overwrite(change):
    return lambda table, *options: change(table, "--overwrite", *options)


@pytest.fixture
def undo(cluster):
    return lambda table, *options: main(words(cluster, "undo-backfill", table, "undo.jsonl", *options))


@pytest.fixture
def before_writes(monkeypatch):
    """Calls the action with each UpdateItem that a command is about to send, and with the Key of each statement."""

    def watch(action):
        def watched(self, operation, request={}, *rest, **members):  # noqa: B006
            if operation == "UpdateItem":
                action(request)
            for each in request.get("Statements", ()):
                action({"Key": {"id": each["Parameters"][each["Statement"].count(" SET ")]}})
            return call(self, operation, request, *rest, **members)

        monkeypatch.setattr(EndpointClient, "call", watched)

    call = EndpointClient.call
    return watch


def items(client, table):
    return {int(each.pop("id")["N"]): each for each in client.scan(TableName=table, ConsistentRead=True)["Items"]}


def prices(count):
    return {each: {"price": {"N": str(each + 1)}} for each in range(count)}


def recreate(client, table):
    saved = client.scan(TableName=table, ConsistentRead=True)["Items"]
    client.delete_table(TableName=table)
    eventually(lambda: error_of(client.describe_table, TableName=table))
    client.create_table(**new_table(table, "id:N"))
    client.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 0.05, "MaxAttempts": 400})
    for item in saved:
        client.put_item(TableName=table, Item=item)


def test_missing_values_are_filled_and_the_applications_are_kept(client, change, capsys, before_writes):
    table = priced_table(client, 3)
    put(client, table, 0, price=1, cost=7, points=950)
    before_writes(lambda request: request["Key"] == key(1) and put(client, table, 1, price=2, points=5))
    assert change(table, "--if-missing", "--set", "cost={price}", "--set-json", "points=0", "--ask") == 0
    assert numbers_in(client, table, "cost") == {0: 7, 1: 2, 2: 3}
    assert numbers_in(client, table, "points") == {0: 950, 1: 5, 2: 0}
    shown = capsys.readouterr()
    assert ("Values replaced: 0." in shown.out, shown.err) == (True, "")
    assert change(table, "--if-missing", "--set", "price={cots}") == 0
    client.put_item(TableName=table, Item=key(3))
    assert change(table, "--if-missing", "--set", "price={cots}") == 0
    summary, example = capsys.readouterr().err.splitlines()
    assert "of the templates: 'cots'" in summary
    assert example == """No 'cots' for a template in the item {"id":{"N":"3"}}."""


@pytest.mark.parametrize("options", [["--set", "price=0"], ["--transform", "zero.py:f"]])
def test_values_are_replaced_only_with_the_option(client, change, capsys, before_writes, options):
    table, seen = priced_table(client, 2), []
    Path("zero.py").write_text("def f(item): return item | {'price': '0'}")
    assert change(table, *options, "--dry-run", *UNDO) == 0
    planned = capsys.readouterr()
    assert "replaces values of 'price' in 2 of 2" in planned.err
    assert "from N to S" in planned.err
    assert "replaced in them: 2, of which 2 with another type." in planned.out
    assert not Path("undo.jsonl").exists()
    assert "Add --overwrite" in planned.err
    assert (change(table, *options, *UNDO), items(client, table), files()) == (1, prices(2), [])
    assert ("Add --overwrite" in capsys.readouterr().err, Path("undo.jsonl").exists()) == (True, False)
    before_writes(lambda _: seen.append(capsys.readouterr().err))
    assert change(table, *options, "--overwrite", "--writers", "1") == 0
    assert ["from N to S" in each for each in seen] == [True, False]
    assert "Values replaced: 2, of which 2 with another type." in capsys.readouterr().out
    assert items(client, table)[1] == {"price": {"S": "0"}}


def test_a_value_beyond_the_sample_stops_the_run_before_its_write(client, change, capsys, monkeypatch):
    monkeypatch.setattr(run, "SAMPLE_ITEMS", 1)
    table = priced_table(client, 4)
    *_, last = numbers_in(client, table)
    put(client, table, last, points=950)
    assert change(table, "--set-json", "points=0", "--ask") == 1
    assert (sum("points" in each for each in items(client, table).values()), files()) == (1, [])
    assert change(table, "--set-json", "points=0") == 1
    assert "would replace 'points' in {" in capsys.readouterr().err
    assert numbers_in(client, table, "points")[last] == 950
    assert change(table, "--set-json", "points=0", "--overwrite") == 0
    assert set(numbers_in(client, table, "points").values()) == {0}


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("options", "answer", "code"), [(["--ask"], b"yes\n", 0), (["--ask"], b"", 1), ([], b"yes\n", 1)]
)
def test_the_question(client, change, capsys, monkeypatch, options, answer, code):
    table = priced_table(client, 1)
    monkeypatch.setattr("trizone.cli.table.backfill.can_ask", lambda: True)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(answer)))
    assert change(table, "--set-json", "price=9", *options) == code
    assert ("Type yes" in capsys.readouterr().err) == bool(options)
    assert numbers_in(client, table) == {0: 1 if code else 9}


def test_a_value_that_the_application_writes_meanwhile_is_not_replaced(client, change, before_writes):
    table = priced_table(client, 1)
    before_writes(lambda _: put(client, table, 0, points=5))
    assert (change(table, "--set-json", "points=0"), numbers_in(client, table, "points")) == (1, {0: 5})


@pytest.mark.parametrize(
    "options",
    [
        [],
        ["--if-missing"],
        ["--transform", "cents.py:convert", "--if-missing"],
        ["--transform", "cents.py:convert", "--set-json", "a=1"],
    ],
)
def test_options_that_name_no_clear_change(change, options):
    assert change("absent", *options) == 2


def test_an_undo_restores_what_the_application_has_not_changed(client, change, undo, capsys):
    table = priced_table(client, 5)
    Path("move.py").write_text(
        "def f(item):\n    if 'price' in item:\n        item['cost'] = item.pop('price')\n        return item"
    )
    assert change(table, "--transform", "move.py:f", "--allow-removal", *UNDO) == 0
    assert "Values replaced: 0; removed: 5." in capsys.readouterr().out
    assert Path("undo.jsonl").stat().st_mode & 0o777 == 0o600
    put(client, table, 0, cost=77)
    put(client, table, 1, cost=2, other=8)
    client.delete_item(TableName=table, Key=key(2))
    before = items(client, table)
    assert (undo(table, "--dry-run", "--each-attribute"), items(client, table)) == (0, before)
    shown = capsys.readouterr()
    assert "7 values to restore in 4 items" in shown.out
    assert (undo(table), items(client, table)[0]) == (1, before[0])
    assert "6 values restored in 3 items; 1 value changed since and kept; 1 value left" in capsys.readouterr().out
    assert undo(table, "--whole-items") == undo(table, "--each-attribute") == 0
    assert "3 items already as before; 1 item deleted since." in capsys.readouterr().out
    expected = {each: prices(5)[each] for each in (0, 1, 3, 4)}
    expected[0]["cost"], expected[1]["other"] = {"N": "77"}, {"N": "8"}
    assert items(client, table) == expected


def test_writes_that_race_with_the_backfill_or_the_undo_survive(client, change, undo, before_writes):
    """The application gives item 0 the very value that the backfill was about to write."""
    table = priced_table(client, 4)
    meanwhile = {"0": lambda: put(client, table, 0, points=3)}
    before_writes(lambda request: meanwhile.pop(request["Key"]["id"]["N"], int)())
    assert change(table, "--if-missing", "--set-json", "points=3", *UNDO) == 0
    meanwhile["1"] = lambda: put(client, table, 1, points=8)
    meanwhile["2"] = lambda: client.delete_item(TableName=table, Key=key(2))
    assert undo(table) == 0
    assert numbers_in(client, table, "points") == {0: 3, 1: 8, 3: 0}


def test_each_record_is_durable_before_its_write(client, overwrite, monkeypatch, before_writes):
    def sync(descriptor):
        durable.append(os.pread(descriptor, 1 << 20, 0).decode())

    table, durable, found = priced_table(client, 20), [], []
    monkeypatch.setattr(undo_file, "sync_data", sync)
    before_writes(lambda request: found.append(f'"key":{{"id":{{"N":"{request["Key"]["id"]["N"]}"}}}}' in durable[-1]))
    assert (overwrite(table, "--set-json", "price=0", *UNDO), found) == (0, [True] * 20)


def test_a_stopped_backfill_and_a_stopped_undo_go_on(cluster, client, change, undo, capsys, before_writes):
    def interrupt_the_fourth(_):
        sent.append(1)
        if len(sent) == 4:
            raise KeyboardInterrupt

    table, sent, options = priced_table(client, 8), [], ("--set-json", "price=0", "--overwrite", "--writers", "1")
    before_writes(interrupt_the_fourth)
    assert change(table, *options, *UNDO) == 130
    for wrong in ([], ["--undo-file", "other.jsonl"], ["--undo-file", f"{table}.backfill.new"]):
        assert change(table, *options, *wrong) == 2
    assert change(table, *options, "--checkpoint", "undo.jsonl", "--restart") == 2
    with Path("undo.jsonl").open("a") as file:
        file.write('{"undo_format":1,"chec')
    with cluster.faults.add("lost-reply", table=table, operation="UpdateItem", next=1):
        assert change(table, *options, *UNDO) == 0
    assert "Values replaced, at least: 8." in capsys.readouterr().out
    sent.clear()
    assert undo(table, "--writers", "1") == 130
    assert "3 values restored in 3 items. The same command restores the rest." in capsys.readouterr().err
    assert (undo(table), items(client, table)) == (0, prices(8))


def test_an_undo_refuses_another_table_and_a_damaged_file(cluster, client, overwrite, undo, capsys):
    table, other = priced_table(client, 3), priced_table(client, 3)
    assert overwrite(table, "--set-json", "price=0", *UNDO) == overwrite(other, "--set-json", "price=0") == 0
    elsewhere = ("--endpoint", cluster.endpoint.replace("127.0.0.1", "localhost"))
    assert (undo(other), undo(other, "--moved"), undo(table, *elsewhere)) == (2, 2, 2)
    assert capsys.readouterr().err.count("pass --moved") == 1
    assert undo(table, *elsewhere, "--moved", "--dry-run") == 0
    whole = (path := Path("undo.jsonl")).read_text()
    path.write_text(whole.replace('"3"', '"4"'))
    assert undo(table) == 2
    path.write_text(whole[:-9])
    assert undo(table, "--dry-run") == 0
    assert "is cut" in capsys.readouterr().err
    recreate(client, table)
    assert undo(table, "--moved") == 2
    assert "an earlier table" in capsys.readouterr().err
    assert numbers_in(client, table) == numbers_in(client, other) == dict.fromkeys(range(3), 0)


@pytest.mark.parametrize("is_undo", [False, True])
def test_a_run_stops_at_a_table_that_was_created_again(client, change, undo, capsys, monkeypatch, is_undo):
    def write(*arguments):
        if not found:
            recreate(client, table)
            found.append(items(client, table))
        return plain(*arguments)

    monkeypatch.setattr(described_table, "TRUST_MAX_S", 0)
    table, found, plain = priced_table(client, 3), [], PacedTable.write
    if is_undo:
        assert change(table, "--set", "a=b", *UNDO) == 0
    monkeypatch.setattr(PacedTable, "write", write)
    assert (undo(table, "--writers", "1") if is_undo else change(table, "--writers", "1", "--set", "a=b")) == 1
    assert "deleted and created again" in capsys.readouterr().err
    assert [items(client, table)] == found


@pytest.mark.slow
def test_a_full_disk_and_kills_lose_no_old_value(cluster, client, undo):
    def changed():
        return sum(map(bool, numbers_in(client, table, "version").values()))

    table = priced_table(client, 400)
    command = trizone_command(
        *words(cluster, "backfill", table, "--transform", "cents.py:convert", "--overwrite", *UNDO)
    )
    full = subprocess.run(
        command,
        capture_output=True,
        text=True,
        check=False,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (9_000, 9_000)),
    )
    assert (full.returncode, "undo.jsonl cannot be written" in full.stderr, 0 < changed() < 70) == (2, True, True)
    for least in (120, 220):
        with subprocess.Popen([*command, "--write-units", "50"]) as process:
            try:
                eventually(lambda: changed() > least, timeout=60)  # noqa: B023
            finally:
                process.kill()
    assert subprocess.run(command, check=False).returncode == 0
    assert numbers_in(client, table) == in_cents(400)
    slowly = trizone_command(*words(cluster, "undo-backfill", table, "undo.jsonl", "--write-units", "50"))
    with subprocess.Popen(slowly) as process:
        try:
            eventually(lambda: changed() < 350, timeout=60)
        finally:
            process.kill()
    assert (undo(table), items(client, table)) == (0, prices(400))


@pytest.mark.extended_once
@pytest.mark.parametrize("is_legacy", [False, True])
def test_an_eventual_global_table_needs_the_promise_of_one_writing_region(capsys, is_legacy):
    stream = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}
    with Cluster(other_regions=["eu-west-1"]) as cluster:
        table = priced_table(client := cluster.client(), 0, **stream)
        command = words(cluster, "backfill", table, "--if-missing", "--set", "tier=basic")
        assert (main(command), capsys.readouterr().err) == (0, "")
        if is_legacy:
            group = [{"RegionName": each} for each in ("us-east-1", "eu-west-1")]
            client.create_global_table(GlobalTableName=table, ReplicationGroup=group)
        else:
            client.update_table(TableName=table, ReplicaUpdates=[{"Create": {"RegionName": "eu-west-1"}}])
        put(client, table, 0, price=1)
        assert (main([*command, "--dry-run"]), main(command), items(client, table)) == (0, 1, prices(1))
        undoing, promise = words(cluster, "undo-backfill", table, "undo.jsonl"), "--single-region-writes"
        assert [main([*command, *UNDO, promise]), main(undoing), main([*undoing, promise])] == [0, 1, 0]
        assert capsys.readouterr().err.count("any of its attributes in eu-west-1") == 3


def test_items_without_an_input_get_their_other_attributes_and_are_named(sides):
    def run(*options):
        return sides.run(
            "table", "backfill", "orders", "--write-units", "5000", "--endpoint", sides.source.url, *options
        )

    items = [{"id": {"S": "a"}, "Mail": {"S": "m"}}, {"id": {"S": "b"}}]
    sides.source.create("orders", items)
    for text in ('{"a":1}', '{"a": {"b": 1}}'):
        assert run("--set", f"T={text}") == 2
        assert "use --set-json" in sides.err
    assert run("--set-json", 'X={"m":{"N":"1"}}') == 2
    assert "looks like DynamoDB JSON" in sides.err
    for options in (["--dry-run"], []):
        assert run("--if-missing", "--set-json", "Points=0", "--set", "Email={Mail}", *options) == 0
        assert sides.err == """No 'Mail' for a template in the item {"id":{"S":"b"}}.\n"""
    points = {"Points": {"N": "0"}}
    assert sides.source.items() == [items[0] | points | {"Email": {"S": "m"}}, items[1] | points]
