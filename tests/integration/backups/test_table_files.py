"""`trizone table export` and `import` against a cluster that checks signatures."""

import asyncio
import errno
import gzip
import io
import json
import shutil
import subprocess
import sys
import uuid
from threading import RLock

import pytest

from tests.integration.backups.transfers import EVERY_TYPE, KEYS, items, lines, new_table
from tests.support.simulated.machine import SeededRandom
from trizone import Cluster
from trizone.__main__ import main
from trizone.cluster.objects.folder import FolderStore
from trizone.cluster.runtime.clock import SystemClock
from trizone.formats.export_lines import ItemChange, RecordPage
from trizone.formats.export_writer import ExportState, ExportWriter
from trizone.formats.manifests import Export
from trizone.toolkit.client.router_client import RouterClient


@pytest.fixture(scope="module")
def client():
    with Cluster(credentials=("key", "secret"), lazy_partitions=False) as cluster:
        yield cluster.client()


@pytest.fixture
def table(client, capsys, monkeypatch):
    """Runs `trizone table …`, and returns its exit code and output."""
    for name, value in {"ACCESS_KEY_ID": "key", "SECRET_ACCESS_KEY": "secret", "REGION": "us-east-1"}.items():
        monkeypatch.setenv(f"AWS_{name}", value)
    monkeypatch.delenv("AWS_SESSION_TOKEN", raising=False)

    def run(*arguments):
        code = main(["table", *map(str, arguments), "--endpoint", client.meta.endpoint_url])
        return code, "".join(capsys.readouterr())

    return run


@pytest.fixture
def name():
    return uuid.uuid4().hex


@pytest.mark.parametrize(("kind", "units"), [("json", 0), ("ion", 7)])
def test_a_copy_has_the_items_schema_tags_and_time_to_live(client, table, tmp_path, name, kind, units):
    def keys(*names):
        return [{"AttributeName": n, "KeyType": role} for n, role in zip(names, ("HASH", "RANGE"), strict=False)]

    def state(name):
        described = client.describe_table(TableName=name)["Table"]
        members = ("LocalSecondaryIndexes", "GlobalSecondaryIndexes")
        return (
            [described[member] for member in ("KeySchema", "ProvisionedThroughput", "StreamSpecification")],
            [(index["KeySchema"], index["Projection"]) for member in members for index in described[member]],
            client.list_tags_of_resource(ResourceArn=described["TableArn"])["Tags"],
            client.describe_time_to_live(TableName=name)["TimeToLiveDescription"]["AttributeName"],
            items(client, name),
        )

    capacity = {"ProvisionedThroughput": {"ReadCapacityUnits": units, "WriteCapacityUnits": 5_000}} if units else {}
    index = {"Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["text"]}}
    client.create_table(
        TableName=name,
        KeySchema=keys("pk", "exact"),
        AttributeDefinitions=[{"AttributeName": each, "AttributeType": "N"} for each in ("pk", "exact", "n")],
        LocalSecondaryIndexes=[{"IndexName": "local", "KeySchema": keys("pk", "n"), **index}],
        GlobalSecondaryIndexes=[{"IndexName": "global", "KeySchema": keys("n"), **index, **capacity}],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
        Tags=[{"Key": "team", "Value": "a"}],
        **capacity or {"BillingMode": "PAY_PER_REQUEST"},
    )
    client.update_time_to_live(TableName=name, TimeToLiveSpecification={"Enabled": True, "AttributeName": "until"})
    for number in range(3):
        client.put_item(TableName=name, Item={"pk": {"N": str(number)}, **EVERY_TYPE})
    before = state(name)
    assert table("export", name, tmp_path / "out", "--format", kind)[0] == 0
    assert "already has items" in table("import", tmp_path / "out")[1]
    client.delete_table(TableName=name)
    assert table("import", tmp_path / "out") == (0, f"Imported 3 rows from 1 file into {name}.\n")
    assert state(name) == before


def test_good_rows_of_mixed_files_stay_and_bad_ones_are_reported(client, table, tmp_path, name):
    (tmp_path / "a.json").write_text(lines([1]) + "\n{oops\n" + lines([2]))
    (tmp_path / "b.json.gz").write_bytes(gzip.compress(lines([3] * 2).encode()))
    (tmp_path / "c.CSV").write_text('\ufeffpk;note;price\r\n4;"x\r\ny";1.50\r\n;;\r\n;no key;\r\n5;;\x1b\r\n', "utf-8")
    (tmp_path / "._c.csv").write_bytes(b"\0\5")
    assert "Attributes: pk, note, price" in table("import", tmp_path, "--name", name)[1]
    assert table("import", tmp_path, "--name", name, "--key", "typo")[0] == 1
    code, output = table("import", tmp_path, "--name", name, "--key", "pk", "--number", "price")
    assert code == 1
    places = [line.split(": ")[0].rpartition("/")[2] for line in output.splitlines() if line.startswith("/")]
    assert places == ["a.json:3", "c.CSV:5", "c.CSV:6"]
    assert "\x1b" not in output
    assert items(client, name)[3:] == [{"pk": {"N": "4"}, "note": {"S": "x\r\ny"}, "price": {"N": "1.5"}}]


def test_an_export_is_checked_against_its_manifest(client, table, tmp_path, name):
    table("export", new_table(client, 2), tmp_path)
    (file,) = tmp_path.rglob("*.gz")
    file.write_bytes(gzip.compress(lines([8]).encode()))
    code, output = table("import", tmp_path, "--name", name)
    assert (code, "checksum differs" in output, name in client.list_tables()["TableNames"]) == (1, True, False)
    assert "does not list it" not in output
    file.unlink()
    assert "is missing" in table("import", tmp_path, "--name", name, "--append")[1]
    file.with_suffix("").write_text(lines([9]))
    code, output = table("import", tmp_path, "--name", name, "--append")
    assert (code, "it has 1 row, and its manifest says 2" in output) == (1, True)
    file.with_suffix("").write_text(lines([8, 9]))
    file.with_name(f"{file.name[:13]}leftover.json").write_text(lines([7]))
    assert table("import", tmp_path, "--name", name, "--append")[0] == 0
    assert [item["pk"]["N"] for item in items(client, name)] == ["8", "9"]
    next(tmp_path.rglob("manifest-files.json")).write_text("")
    assert "lists 0 of its 2 items" in table("import", tmp_path, "--name", name, "--append")[1]
    for marker in ("manifest-summary.json", "_started"):
        next(tmp_path.rglob(marker)).unlink()
        assert "unfinished" in table("import", tmp_path)[1]


def test_files_that_the_manifest_lacks_replace_no_exported_row(client, table, tmp_path, name):
    def rows(*keys):
        return "\n".join(json.dumps({"Item": {"pk": {"N": str(key)}, "stale": {"BOOL": True}}}) for key in keys)

    table("export", exported := new_table(client, 2), tmp_path)
    (file,), before = tmp_path.rglob("*.gz"), items(client, exported)
    strays = [f"{'z' * 26}.json.gz", f"{'2' * 26}.json", f"copy of {file.name}", file.name.replace(".", " (1).", 1)]
    for stray in strays:
        file.with_name(stray).write_bytes(gzip.compress(rows(0, 1, 7).encode()))
    code, output = table("import", tmp_path, "--name", name)
    assert (code, output.count("the manifest does not list it"), items(client, name)) == (0, 4, before)
    file.with_name("zzcustomerordersfromlastquarter more.json").write_text(rows(1, 8))
    code, output = table("import", tmp_path, "--name", name, "--append")
    assert (code, "more.json: not part of the export" in output, "lacks 1 row" in output) == (1, True, True)
    assert items(client, name) == [*before, json.loads(rows(8))["Item"]]


def test_a_shortened_schema_file_is_called_broken(client, table, tmp_path, name):
    table("export", new_table(client, 1), tmp_path)
    next(tmp_path.rglob("table.json")).write_text('{"Table": {"Attr')
    code, output = table("import", tmp_path, "--name", name)
    assert (code, "table.json: skipped, because it is broken" in output) == (2, True)
    code, output = table("import", tmp_path, "--name", name, "--key", "pk")  # the table may lack its indexes
    assert (code, "it is broken" in output, len(items(client, name))) == (1, True, 1)


def test_incremental_exports_are_applied_after_the_newest_full_one(client, table, tmp_path, name):
    def write(since, time, *records):
        async def source(_):
            yield RecordPage(records, 0, b"", 1.0)

        export = Export(arn=f":table/{name}/export/{time}", table_id="t", started=0, time=time, since=since, bucket="b")
        writer = ExportWriter(export, FolderStore(tmp_path), SystemClock(), SeededRandom(1), lambda _: asyncio.sleep(0))
        asyncio.run(writer.write(source, ExportState()))

    key = [b'{"pk":{"N":"%d"}}' % number for number in range(5)]
    write(None, 1, key[0])
    write(1, 2, ItemChange(0, key[1], key[1], b""))
    write(None, 3, key[1], key[2])
    write(9, 10, ItemChange(0, key[3], key[3], b""), ItemChange(0, key[4], b"", key[4]))
    write(3, 8, ItemChange(0, key[2], key[2], b""), ItemChange(0, key[3], b"", key[3]))
    described = client.describe_table(TableName=new_table(client))
    (tmp_path / "described.json").write_text(json.dumps(described, default=str), "utf-16")
    code, output = table("import", tmp_path, "--schema", tmp_path / "described.json", "--name", name)
    assert (code, output.count("no export has the changes")) == (1, 1)
    assert [item["pk"]["N"] for item in items(client, name)] == ["1", "4"]
    write(9.5, 11)
    code, output = table("import", tmp_path, "--name", name, "--append")
    assert (code, output.count("may keep an outdated state")) == (1, 1)
    for folder in sorted(tmp_path.glob("AWSDynamoDB/*/manifest-summary.json")):
        if json.loads(folder.read_text()).get("exportToTime", "")[17:19] != "08":
            shutil.rmtree(folder.parent)
    code, output = table("import", tmp_path, "--key", "pk", "--name", f"{name}-new")
    assert (code, "no full export" in output) == (1, True)
    assert table("import", tmp_path, "--name", name, "--append")[0] == 0


@pytest.mark.extended
@pytest.mark.usefixtures("table")
def test_the_commands_run_as_programs(client, tmp_path, name):
    for arguments in (["export", new_table(client, 1), tmp_path], ["import", tmp_path, "--name", name]):
        command = [sys.executable, "-m", "trizone", "table", *arguments, "--endpoint", client.meta.endpoint_url]
        subprocess.run(command, check=True)
    assert len(items(client, name)) == 1


def test_mistakes_get_one_sentence(client, table, tmp_path, monkeypatch):
    file = tmp_path / "a b.json"
    file.write_text("[]")
    for arguments, message in [
        (("export", "missing", tmp_path), "missing not found"),
        (("export", new_table(client), file), "cannot be written"),
        (("import", tmp_path / "missing"), "No such file"),
        (("import", file, "--key", "pk"), "is no table name"),
        (("import", file, "--schema", file), "neither the output of DescribeTable"),
    ]:
        code, output = table(*arguments)
        assert (code > 0, message in output, output.count("\n")) == (True, True, 1), output
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    assert "Set AWS_ACCESS_KEY_ID" in table("export", "any", tmp_path)[1]


def test_a_misspelled_number_column_imports_nothing(client, table, name, tmp_path):
    (tmp_path / "a.csv").write_text("id,price\n" + "a,\n" * 200 + "b,2\n")
    command = ("import", tmp_path, "--name", name, "--key", "id", "--number")
    code, output = table(*command, "Prize")
    assert (code, name in client.list_tables()["TableNames"]) == (2, False)
    assert "No row has a value for 'Prize'" in output
    assert table(*command, "price")[0] == 0


def test_text_that_is_not_unicode_and_a_link_loop_are_reported(table, name, tmp_path):
    (tmp_path / "a.csv").write_text('id (S),a (L)\n1,"[""\\ud800""]"\n2,[]\n')
    assert "is no table name" in table("import", tmp_path, "--name", "gr\udcf6sse")[1]
    assert "a.csv:2: The text has a \\u escape" in table("import", tmp_path, "--name", name, "--key", "id")[1]
    (tmp_path / "loop").symlink_to("loop")
    assert "cannot be written" in table("export", name, tmp_path / "loop")[1]


def test_append_refuses_another_key_type_unless_it_is_guessed(client, table, tmp_path, name):
    (path := tmp_path / "rows.csv").write_text("id,v\n1,a\n")
    command = ("import", path, "--name", name, "--append", "--key")
    assert table(*command, "id:N")[0] == 0
    path.write_text("id,v\n2,b\n")
    assert "has the type N, not S" in table(*command, "id:S")[1]
    assert client.scan(TableName=name, ConsistentRead=True)["Count"] == 1
    assert table(*command, "id")[0] == 0


def test_without_the_ion_library_the_command_says_what_to_install(table, tmp_path, name, monkeypatch):
    monkeypatch.setitem(sys.modules, "amazon.ion", None)
    (tmp_path / "items.ion").write_text("{Item: {id: 1}}")
    code, output = table("import", tmp_path, "--name", name)
    assert (code, "need amazon-ion" in output) == (2, True)


def test_manifests_are_checked_against_their_checksums(client, table, tmp_path, name):
    table("export", new_table(client, 1), tmp_path)
    command, (summary,) = ("import", tmp_path, "--name", name, "--append"), tmp_path.rglob("manifest-summary.json")
    listed, text = summary.with_name("manifest-files.json"), summary.read_text()
    listed.write_text(listed.read_text(), "utf-8-sig", newline="\r\n")
    summary.write_text(text + "\n")
    assert table(*command)[0] == 0
    summary.write_text(text.replace('"itemCount":1', '"itemCount":0'))
    code, output = table(*command)
    assert (code, "does not match manifest-summary.md5" in output) == (1, True)
    summary.with_suffix(".md5").unlink()
    assert table(*command)[0] == 0
    for content, message in [
        (text.replace("exportTime", "exportTimd"), "neither exportTime"),
        ('{"a":' + "[" * 100_000, "is not valid"),
        (" " * (5 << 20), "larger than 4 MB"),
    ]:
        summary.write_text(content)
        code, output = table(*command)
        assert (code, message in output) == (2, True)


def test_an_older_export_does_not_hide_that_a_newer_one_has_lost_its_summary(client, table, tmp_path, name):
    source = new_table(client, 1)
    assert [table("export", source, tmp_path)[0] for _ in range(2)] == [0, 0]
    _, newer = sorted(tmp_path.rglob("manifest-summary.json"))
    newer.unlink()
    code, output = table("import", tmp_path, "--name", name)
    assert (code, "manifest-summary.json is missing" in output) == (1, True)


@pytest.mark.extended
@pytest.mark.parametrize("is_killed", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_an_export_that_fails_at_any_file_leaves_nothing_that_looks_whole(
    client, table, tmp_path, name, monkeypatch, is_killed
):
    source, put, left = new_table(client, 1), FolderStore._put, [0]

    def filling(*arguments):
        left[0] -= 1
        if left[0] < 0:
            raise OSError(errno.ENOSPC, "No space left on device")
        return put(*arguments)

    monkeypatch.setattr(FolderStore, "_put", filling)
    if is_killed:
        monkeypatch.setattr("trizone.data_tools.loading.exporting._discard", lambda _: None)
    for left[0] in range(8):
        code, output = table("export", source, folder := tmp_path / str(left[0]))
        assert (code, "No space left" in output) == (1, True)
        assert is_killed or not any(path.is_file() for path in folder.rglob("*"))
        assert table("import", folder, "--name", name)[0] == 2
    left[0] = 8
    assert table("export", source, tmp_path / "whole")[0] == 0


def recreate_before(operation, client, name, monkeypatch):
    """Replace the table just before the command's first request of this kind. None of its threads sees the gap."""
    send, pending, turn = RouterClient.send, [name], RLock()

    def overtaken(self, called, *arguments):
        with turn:
            if called == operation and pending:
                client.delete_table(TableName=pending.pop())
                client.get_waiter("table_not_exists").wait(
                    TableName=name, WaiterConfig={"Delay": 0.02, "MaxAttempts": 999}
                )
                RouterClient(self.endpoint).create_and_wait({"TableName": name, **KEYS})
            return send(self, called, *arguments)

    monkeypatch.setattr(RouterClient, "send", overtaken)


def test_an_export_fails_if_its_table_is_created_again(client, table, tmp_path, monkeypatch):
    recreate_before("Scan", client, name := new_table(client, 1).rpartition("/")[2], monkeypatch)
    code, output = table("export", name, tmp_path)
    assert (code, "created again" in output, list(tmp_path.rglob("*.json"))) == (1, True, [])


@pytest.mark.parametrize("rows", [1, 20])
def test_an_import_stops_if_its_table_is_created_again(client, table, tmp_path, name, monkeypatch, rows):
    for module in ("importing", "loading"):
        monkeypatch.setattr(f"trizone.data_tools.loading.{module}.ROUND_WRITES", 2)
    recreate_before("BatchWriteItem", client, name, monkeypatch)
    (tmp_path / "a.json").write_text(lines(range(rows)))
    code, output = table("import", tmp_path, "--name", name, "--key", "pk")
    assert (code, "created again" in output) == (1, True)
    assert len(items(client, name)) <= 4


def test_the_header_of_a_joined_file_is_no_item(client, table, tmp_path, name):
    (tmp_path / "joined.csv").write_bytes(b"\xef\xbb\xbfid,town\r\na,Bonn\r\n\xef\xbb\xbfid,town\r\nb,Ulm\r\n")
    code, output = table("import", tmp_path / "joined.csv", "--key", "id", "--name", name)
    assert (code, "joined.csv:3: The row repeats the header" in output) == (1, True)
    assert {item["id"]["S"] for item in client.scan(TableName=name, ConsistentRead=True)["Items"]} == {"a", "b"}


def test_the_summary_shows_how_each_file_reads_in_a_named_encoding(table, tmp_path, name):
    (tmp_path / "new.csv").write_text("id,town\na,Bonn\nb,Köln\nc,Fürth\n", "utf-8")
    (tmp_path / "old.csv").write_text("id,town\nd,Münster\n", "cp1252")
    code, output = table("import", tmp_path, "--key", "id", "--name", name)
    assert (code, "old.csv:2: The line is not UTF-8" in output, "cp1252" in output) == (1, True, False)
    code, output = table("import", tmp_path, "--append", "--name", name, "--encoding", "cp1252")
    assert code == 0
    assert f"{tmp_path}/new.csv:3 was read as 'KÃ¶ln'.\n{tmp_path}/old.csv:2 was read as 'Münster'.\n" in output
    assert "UTF-8 files need no --encoding" in output


def test_a_terminal_in_ascii_gets_the_summary_with_escapes(table, tmp_path, name, monkeypatch):
    (tmp_path / "old.csv").write_text("id,town\nd,Münster\n", "cp1252")
    output = io.BytesIO()
    with monkeypatch.context() as patched:
        patched.setattr(sys, "stdout", io.TextIOWrapper(output, "ascii"))
        assert table("import", tmp_path, "--key", "id", "--name", name, "--encoding", "cp1252")[0] == 0
        assert rb"was read as 'M\xfcnster'." in output.getvalue()
