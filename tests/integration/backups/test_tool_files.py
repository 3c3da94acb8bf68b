"""`trizone table import` with the models, requests and dumps of other tools."""

import json
import shutil
import tarfile
import uuid

import pytest
from openpyxl import Workbook

from tests.support.samples.packed_files import ITEMS, gzipped, json_lines, tar_of
from trizone import Cluster
from trizone.__main__ import main
from trizone.data_tools.loading.seeding import SeedClient, load_seed
from trizone.errors import CommandError
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def client():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster.client()


@pytest.fixture
def load(client, capsys):
    """Runs the command, and returns its exit code and output."""

    def run(*arguments):
        code = main(["table", "import", *map(str, arguments), "--endpoint", client.meta.endpoint_url])
        return code, "".join(capsys.readouterr())

    return run


@pytest.fixture
def names():
    return [uuid.uuid4().hex for _ in range(2)]


def saved(path, *values):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(json.dumps(value) + "\n" for value in values))
    return path


def item(key):
    return {"id": {"S": key}}


def scan(client, name):
    return sorted(client.scan(TableName=name, ConsistentRead=True)["Items"], key=lambda each: str(each["id"]))


def definition(name):
    types = [{"AttributeName": "id", "AttributeType": "S"}]
    return {"TableName": name, "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": types}


def test_a_table_name_that_comes_too_late_fails_the_import(load, tmp_path, names, monkeypatch):
    monkeypatch.setattr("trizone.formats.json_text.RECORD_BYTES_MAX", 1 << 16)
    items = [item(str(each)) | {"pad": {"S": "x" * 1_000}} for each in range(200)]
    file = saved(tmp_path / f"{names[0]}.json", {"Items": items, "TableName": names[1]})
    code, output = load(file, "--key", "id")
    assert (code, f"its items are not in {names[1]}" in output) == (1, True)
    assert load(file, "--key", "id", "--name", names[1])[0] == 0


def test_a_workbench_model_gives_its_tables_indexes_and_items(client, load, tmp_path, names):
    def keys(name):
        return {"KeyAttributes": {"PartitionKey": {"AttributeName": name, "AttributeType": "S"}}}

    projection, units = {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["v"]}, {"ReadCapacityUnits": 7}
    first = {
        "TableData": [item("a")],
        "TableFacets": [{"FacetName": "f", "TableData": [item("b")]}],
        "TableName": names[0],
        **keys("id"),
        "GlobalSecondaryIndexes": [{"IndexName": "by-city", **keys("city"), "Projection": projection}],
        "BillingMode": "PROVISIONED",
        "ProvisionedCapacitySettings": {"ProvisionedThroughput": units | {"WriteCapacityUnits": 9}},
    }
    model = saved(
        tmp_path / "a model.json", {"ModelName": "m", "DataModel": [{"TableName": names[1], **keys("id")}, first]}
    )
    assert "give --name one of them" in load(model, "--name", "other")[1]
    assert load(model, "--name", names[0], "--key", "id")[0] == 0
    (index,) = client.describe_table(TableName=names[0])["Table"]["GlobalSecondaryIndexes"]
    assert (index["Projection"], index["ProvisionedThroughput"]["ReadCapacityUnits"]) == (projection, 7)
    assert scan(client, names[0]) == [item("a"), item("b")]
    assert "already has items" in load(model)[1]
    assert names[1] not in client.list_tables()["TableNames"]
    assert (load(model, "--append")[0], scan(client, names[1])) == (0, [])


def test_requests_take_effect_in_their_order(client, load, tmp_path, names):
    def action(kind, table, **members):
        return {kind: {"TableName": names[table], **members}}

    new = {"ConditionExpression": "attribute_not_exists(id)"}
    actions = [
        *(action("Put", 0, Item={"id": key, "n": 1}) for key in "ab"),
        action("Put", 1, Item={"id": {"N": "5"}}, **new),
        action("Update", 0, Key={"id": "a"}, UpdateExpression="ADD n :n", ExpressionAttributeValues={":n": 2}),
        action("Put", 0, Item={"id": "a"}, **new),
        action("Delete", 0, Key={"id": "b"}),
    ]
    path = saved(tmp_path / "seed.json", *actions)
    assert f"do not name the key of {names[0]}" in load(path)[1]
    code, output = load(path, "--key", "id")
    assert (code, "seed.json:5: The conditional request failed" in output, "same key" in output) == (1, True, False)
    assert [scan(client, name) for name in names] == [[item("a") | {"n": {"N": "3"}}], [{"id": {"N": "5"}}]]


@pytest.mark.parametrize("packing", ["", "zip", "bztar"])
def test_a_dump_of_several_tables(client, load, tmp_path, names, packing):
    dump = tmp_path / "dump"
    for name in names:
        saved(dump / name / "schema.json", {"Table": definition(name), "ResponseMetadata": {}})
        saved(dump / name / "data/0001.json", {"Items": [item(name)], "LastEvaluatedKey": item(name)})
    saved(dump / names[0] / "data/0002.json", {"Items": [item("z")]})
    path = shutil.make_archive(str(dump), packing, tmp_path, "dump") if packing else dump
    code, output = load(path)
    assert (code, output.count("later pages are missing"), f"{path}/" in output) == (1, 1, True)
    assert [scan(client, name) for name in names] == [[item(names[0]), item("z")], [item(names[1])]]


def test_an_archive_beyond_the_limit_is_refused(load, tmp_path, monkeypatch):
    saved(tmp_path / "dump/items.json", item("a"))
    monkeypatch.setattr("trizone.data_tools.loading.archives.UNPACKED_BYTES_MAX", 5)
    assert "unpack it yourself" in load(shutil.make_archive(str(tmp_path / "dump"), "zip", tmp_path, "dump"))[1]


def test_a_seed_does_not_update_a_table_that_it_must_keep(client, tmp_path, names):
    client.create_table(**definition(names[0]), BillingMode="PAY_PER_REQUEST")
    client.get_waiter("table_exists").wait(TableName=names[0], WaiterConfig={"Delay": 1})
    seeder = SeedClient(parse_endpoint(client.meta.endpoint_url), tmp_path / "record")
    seeder.kept = names
    update = {"TableName": names[0], "Key": item("a"), "UpdateExpression": "REMOVE v"}
    with pytest.raises(CommandError, match="already has items"):
        load_seed(seeder, saved(tmp_path / "update.json", update), print)
    assert scan(client, names[0]) == []


def test_a_definition_in_the_first_line_and_an_export_of_data_pipeline(client, load, tmp_path, names):
    assert load(saved(tmp_path / "from-dyno", definition(names[0]), item("a")))[0] == 0
    folder = tmp_path / names[1]
    saved(folder / "manifest", {"name": "DynamoDB-export", "entries": [{"url": "s3://b/1f", "mandatory": True}]})
    assert "1f is missing" in load(folder, "--key", "id")[1]
    saved(folder / "_SUCCESS")
    saved(folder / "1f", {"id": {"s": "a"}})
    assert load(folder, "--key", "id") == (0, f"Imported 1 row from 1 file into {names[1]}.\n")
    assert [scan(client, name) for name in names] == [[item("a")]] * 2


def test_a_workbook_is_read_alone_but_not_beside_text_files(client, load, tmp_path, names):
    book = Workbook()
    book.active.append(["id"])
    book.active.append([4])
    book.save(tmp_path / "a.xlsx")
    assert load(tmp_path / "a.xlsx", "--name", names[0], "--key", "id")[0] == 0
    (tmp_path / "a.csv").write_text("id\n5\n")
    (tmp_path / "b.csv").touch()
    output = load(tmp_path, "--name", names[1], "--key", "id")[1]
    assert all(each in output for each in ("a.xlsx: skipped", "b.csv: the file is empty", "name it as id:N"))
    assert [scan(client, name) for name in names] == [[{"id": {"N": "4"}}], [item("5")]]


@pytest.mark.parametrize(
    ("name", "content", "cause"),
    [
        ("shared.db", "SQLite format 3\0", "table copy"),
        ("scan.json", "Count: 1\nItems:\n- id:\n", "--output json"),
        ("scan.csv", "None\t2\t2\nID\ta\nID\tb\n", "text of the AWS CLI"),
        ("items.json", '[{"ID": "a"}]', "case-sensitive"),
        ("dump.zip", "PK", "cut off"),
    ],
)
def test_a_file_that_cannot_be_read_changes_nothing(client, load, tmp_path, names, name, content, cause):
    (tmp_path / name).write_text(content)
    code, output = load(tmp_path / name, "--name", names[0], "--key", "id")
    assert (code > 0, cause in output, names[0] in client.list_tables()["TableNames"]) == (True, True, False)


def puts(name, *keys):
    return {name: [{"PutRequest": {"Item": item(key)}} for key in keys]}


def test_only_name_sends_rows_to_another_table(client, load, tmp_path, names):
    users, orders = names
    saved(tmp_path / "table.json", definition(users))
    saved(tmp_path / "orders.json", puts(orders, "o"))
    code, output = load(tmp_path)
    assert (code, "--name" in output, users in client.list_tables()["TableNames"]) == (2, True, False)
    (tmp_path / "users.csv").write_text("id\nu\n")
    assert f"the key of {orders}" in load(tmp_path)[1]
    assert "leaves out" in load(tmp_path, "--name", orders, "--key", "id")[1]
    assert load(tmp_path, "--append")[0] == 0
    assert [scan(client, name) for name in names] == [[item("u")], [item("o")]]
    assert load(tmp_path / "orders.json", "--name", users, "--append")[0] == 0
    assert scan(client, users) == [item("o"), item("u")]


def test_name_does_not_hide_a_truncated_file(load, tmp_path, names):
    (tmp_path / "a.json").write_text(json.dumps(puts(names[1], "a") | puts(names[0], "a", "b"), indent=1)[:-30])
    (tmp_path / "b.csv").write_text("id\nu\n")
    code, output = load(tmp_path, "--name", names[0], "--key", "id")
    assert (code, "Invalid JSON" in output) == (1, True)


def test_changes_follow_the_numbers_of_their_files_and_are_checked_by_time(client, load, tmp_path, names):
    def record(event, time):
        change = {"Keys": item("a"), "NewImage": item("a"), "ApproximateCreationDateTime": time}
        return {"eventName": event, "tableName": names[0], "dynamodb": change}

    saved(tmp_path / "batch2.json", record("INSERT", 900))
    saved(tmp_path / "batch10.json", record("REMOVE", 2000))
    assert (load(tmp_path, "--key", "id")[0], scan(client, names[0])) == (0, [])
    saved(tmp_path / "batch11.json", record("INSERT", 1000))
    assert (load(tmp_path, "--key", "id")[0], scan(client, names[0])) == (0, [])
    code, _ = load(tmp_path / "batch2.json", "--key", "id", "--name", names[1])
    assert (code, scan(client, names[1])) == (0, [item("a")])


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        ("1.47949974E9", "1.479499741E9"),
        ("1479499740000", "1479499741"),
        ("1479499740000000", "1479499741000"),
        ('"2026-10-25T02:50:00+02:00"', '"2026-10-25T02:10:00+01:00"'),
    ],
)
def test_the_later_change_wins_however_times_are_written(client, load, tmp_path, names, earlier, later):
    def record(time, value):
        change = {"Keys": item("a"), "NewImage": item("a") | {"v": {"S": value}}, "ApproximateCreationDateTime": "?"}
        return json.dumps({"eventName": "MODIFY", "dynamodb": change}).replace('"?"', time)

    (tmp_path / "a.jsonl").write_text("\n".join([record(earlier, "old"), record(later, "new"), record(earlier, "old")]))
    assert load(tmp_path, "--key", "id", "--name", names[0])[0] == 0
    assert scan(client, names[0]) == [item("a") | {"v": {"S": "new"}}]


def test_a_header_option_hides_neither_a_wrong_encoding_nor_further_columns(load, tmp_path, names):
    (path := tmp_path / "a.csv").write_bytes("1;北京\n".encode("gbk"))
    options = ("--key", "编号", "--encoding", "cp1252")
    assert "was read as '±±¾©'" in load(path, "--name", names[0], "--header", "编号,城市", *options)[1]
    assert load(path, "--name", names[1], "--header", "编号", *options)[0] != 0


@pytest.mark.parametrize(("name", "text"), [("a.csv", "id\n1\n"), ("a.jsonl", '{"id": "1"}\n')])
@pytest.mark.parametrize("encoding", ["utf-32-le", "utf-32-be"])
def test_utf32_is_refused_with_the_remedy(load, tmp_path, names, name, text, encoding):
    (tmp_path / name).write_bytes(f"\ufeff{text}".encode(encoding))
    code, output = load(tmp_path / name, "--name", names[0], "--key", "id")
    assert (code != 0, "save the file as UTF-8" in output) == (True, True), output


def test_lines_of_incremental_exports_replace_items_only_under_their_own_key(client, load, tmp_path, names):
    old, new = item("a") | {"v": {"S": "old"}}, item("a") | {"v": {"S": "new"}}
    saved(tmp_path / "2.json", old)
    saved(tmp_path / "10.json", {"Keys": item("a"), "Metadata": {}, "NewImage": new})
    assert (load(tmp_path, "--name", names[0], "--key", "id")[0], scan(client, names[0])) == (0, [new])
    code, output = load(tmp_path, "--name", names[1], "--key", "v")
    assert (code, "The change is for the key id" in output) == (1, True)


def test_different_rows_with_one_key_are_named_and_identical_ones_are_not(client, load, tmp_path, names):
    (path := tmp_path / "lines.csv").write_text("id,line\n" + "B,1\n" * 2 + "".join(f"A,{n}\n" for n in range(9)))
    code, output = load(path, "--name", names[0], "--key", "id")
    assert (code, output.count('with the key {"id":{"S":"A"}}'), '"B"' in output) == (1, 5, False)
    assert f"{names[0]} lacks 8 rows" in output
    assert load(path, "--name", names[0], "--key", "id", "--append")[0] == 1
    assert load(path, "--name", names[0], "--key", "id", "--append", "--keep-last")[0] == 0
    assert scan(client, names[0])[0] == item("A") | {"line": {"S": "8"}}
    assert load(path, "--name", names[1], "--key", "id", "--sort-key", "line")[0] == 0


@pytest.mark.parametrize(
    ("name", "content", "code"),
    [
        ("more.json", '{"Responses": {"%s": [{"id": {"S": "b"}}]}, "UnprocessedKeys": {"t": {"Keys": [1]}}}', 1),
        ("more.json", '{"id": "b", "id": "c"}', 1),
        ("more.txt", "id\nb\n", 1),
        ("more.parquet", "PAR1\x15", 1),
        ("more.yaml", "Items:\n- id:\n", 1),
        ("README.md", "Sample data", 0),
        ("template.yaml", "Resources: {}", 0),
    ],
)
def test_whatever_may_have_been_rows_is_missed(load, tmp_path, names, name, content, code):
    saved(tmp_path / "first.json", item("a"))
    (tmp_path / name).write_text(content.replace("%s", names[0]))
    ended, output = load(tmp_path, "--name", names[0], "--key", "id")
    assert (ended, name in output) == (code, bool(code))


def test_a_second_sheet_with_the_key_is_missed(load, tmp_path, names):
    book, path = Workbook(), tmp_path / f"{names[0]}.xlsx"
    for title, heading, code in (("first", "id", 0), ("notes", "text", 0), ("second", "id", 1)):
        sheet = book.create_sheet(title)
        sheet.append([heading])
        sheet.append([title])
        book.save(path)
        assert load(path, "--key", "id", "--append")[0] == code
    assert load(path, "--append", "--sheet", "second")[0] == 0


@pytest.mark.parametrize("delimiter", ",\t")
def test_csv_without_a_header_takes_one_from_the_option(client, load, tmp_path, names, delimiter):
    (path := tmp_path / f"{names[0]}.csv").write_text("a,3\nb,4\n".replace(",", delimiter))
    assert "with --header" in load(path, "--key", "id")[1]
    assert "does not name the key" in load(path, "--key", "id", "--header", "sku,n")[1]
    assert load(path, "--key", "id", "--header", "id,n", "--number", "n")[0] == 0
    assert scan(client, names[0]) == [item("a") | {"n": {"N": "3"}}, item("b") | {"n": {"N": "4"}}]


def test_a_late_definition_and_a_link_in_an_archive_are_reported(load, tmp_path, names):
    path = saved(tmp_path / "a.json", {"Seeds": [item(str(n)) for n in range(101)], "Table": definition(names[1])})
    (tmp_path / "b.json").symlink_to("a.json")
    with tarfile.open(archive := tmp_path / f"{names[0]}.tar", "w") as tar:
        for each in (path, tmp_path / "b.json"):
            tar.add(each, each.name)
    output = load(archive, "--key", "id")[1]
    assert ("b.json: skipped, because it is a link" in output, "put it first" in output) == (True, True)


def test_a_seed_applies_its_files_by_their_numbers(client, tmp_path, names):
    saved(tmp_path / "table1.json", definition(names[0]))
    saved(tmp_path / "batch2.json", puts(names[0], "a", "b"))
    saved(tmp_path / "batch10.json", {names[0]: [{"DeleteRequest": {"Key": item("a")}}]})
    load_seed(RouterClient(parse_endpoint(client.meta.endpoint_url)), tmp_path, print)
    assert scan(client, names[0]) == [item("b")]


@pytest.mark.parametrize(("file", "status"), [("schema.json", "ENABLED"), ("table.json", "DISABLED")])
def test_a_time_to_live_and_a_stray_file_beside_a_schema(client, load, tmp_path, names, file, status):
    saved(tmp_path / file, definition(names[0]) | {"TimeToLiveSpecification": {"AttributeName": "t", "Enabled": True}})
    for stem in (names[0], "stray"):
        saved(tmp_path / f"{stem}.json", item(stem))
    code, output = load(tmp_path)
    is_missing = status == "DISABLED"
    assert (code, "stray.json: it goes into" in output, "is not applied" in output) == (is_missing, True, is_missing)
    assert client.describe_time_to_live(TableName=names[0])["TimeToLiveDescription"]["TimeToLiveStatus"] == status


def test_errors_name_the_column_and_only_the_cause(load, tmp_path, names):
    (tmp_path / "a.csv").write_text("id,price\na,$5\n")
    assert "in 'price'" in load(tmp_path / "a.csv", "--name", names[0], "--key", "id", "--number", "price")[1]
    (tmp_path / "t.json").write_text('{"TableName": ')
    output = load(tmp_path / "t.json")[1]
    assert ("Invalid JSON" in output, "--name" in output) == (True, False)


def test_damaged_archives_change_nothing_as_an_import_or_a_seed(client, load, tmp_path, names):
    whole, router = tar_of(), RouterClient(parse_endpoint(client.meta.endpoint_url))
    for suffix, content in {
        "tar": whole[: whole.index(b"2.jsonl") + 100],
        "header.tar": whole.replace(b"2.jsonl", b"3.jsonl"),
        "tar.gz": gzipped(whole, 0).replace(b'"100"', b'"900"', 1),
        "json.gz": gzipped(json_lines(ITEMS), 0).replace(b'"100"', b'"900"', 1),
    }.items():
        (path := tmp_path / f"{names[0]}.{suffix}").write_bytes(content)
        path.with_name(f"{path.name}.options").write_text("--key id")
        assert load(path, "--key", "id")[0] > 0
        with pytest.raises(CommandError, match=r"cannot be unpacked|nothing was changed"):
            load_seed(router, path, lambda _: None)
    assert names[0] not in client.list_tables()["TableNames"]


def test_options_name_columns_in_any_case(client, load, tmp_path, names):
    (path := tmp_path / "capitals.csv").write_text("ID,PRICE\na,3\n")
    assert "Did you mean PRICE?" in load(path, "--name", names[0], "--key", "id", "--number", "prize")[1]
    assert load(path, "--name", names[0], "--key", "id", "--number", "price")[0] == 0
    assert scan(client, names[0]) == [item("a") | {"PRICE": {"N": "3"}}]


def test_a_schema_with_a_null_name_takes_that_of_its_file(load, tmp_path, names):
    assert load(saved(tmp_path / f"{names[0]}.json", definition(None))) == (0, f"Created the table {names[0]}.\n")


NESTED = {
    "plain.json": ('{"id": "a", "b": %s}', "[", "", "]"),
    "late key.json": ('{"b": %s, "id": "a"}', '{"a":', "1", "}"),
    "typed.json": ('{"Item": {"id": {"S": "a"}, "b": %s}}', '{"L":[', "", "]}"),
    "sdk.json": ('[{"id": {"s": "a"}, "b": {"l": %s}}]', "[", "", "]"),
    "array.json": ("%s", "[", "1", "]"),
    "response.json": ('{\n"Items": [{"id": "a", "b": %s}]}', "[", "", "]"),
    "request.json": ('{"Put": {"Item": {"id": "a", "b": %s}}}', "[", "", "]"),
    "values.json": ('{"Put": {"Item": {"id": "a"}, "ExpressionAttributeValues": {":a": %s}}}', "[", "", "]"),
    "definition.json": ('{"KeySchema": %s}', "[", "", "]"),
    "cell.csv": ("id (S),b (L)\na,%s\n", "[", "", "]"),
    "list.ion": ('{Item: {id: "a", b: %s}}', "[", "", "]"),
    "top.ion": ("%s", "(", "", ")"),
}


@pytest.mark.parametrize(
    "depth", [700, *(pytest.param(n, marks=pytest.mark.slow) for n in (100, 320, 480, 950, 500_000))]
)
@pytest.mark.parametrize("file", NESTED)
def test_deep_nesting_is_an_error_at_any_depth(load, tmp_path, names, file, depth):
    frame, opening, core, closing = NESTED[file]
    (tmp_path / file).write_text(frame % (opening * depth + core + closing * depth))
    assert load(tmp_path / file, "--name", names[0], "--key", "id")[0] > 0


def test_a_long_line_that_is_nested_too_deeply_is_a_bad_row(load, tmp_path, names):
    (tmp_path / "deep.json").write_text('{"id": "a", "b": ' + "[" * 500_000 + "]" * 500_000 + '}\n{"id": "b"}\n')
    code, output = load(tmp_path / "deep.json", "--name", names[0], "--key", "id")
    assert (code, "Imported 1 row" in output, "deep.json:1: " in output) == (1, True, True)
