"""The JSON that the CLI, the SDKs and other tools write around items."""

import io
import json
import tracemalloc

import pytest

from tests.unit.formats.samples import JSON, findings_of
from trizone.formats import json_text
from trizone.formats.reader import read_rows
from trizone.formats.rows import ReadOptions
from trizone.formats.signatures import signature_of

TYPED, PLAIN = {"id": {"S": "a"}, "n": {"N": "3"}}, {"id": "a", "n": 3}
KEY = {"id": {"S": "a"}}


def rows(value, indent=None, **options):
    return findings_of(value if isinstance(value, str) else json.dumps(value, indent=indent), JSON, **options)


WRAPPED = {
    "request items": ("t", lambda item: {"t": [{"PutRequest": {"Item": item}}], "unused": []}),
    "batch": ("t", lambda item: {"RequestItems": {"t": [{"PutRequest": {"Item": item}, "DeleteRequest": None}]}}),
    "requests": ("", lambda item: [{"PutRequest": {"Item": item}}]),
    "transaction": ("t", lambda item: {"TransactItems": [{"Put": {"Item": item, "TableName": "t"}}]}),
    "actions": ("t", lambda item: [{"Put": {"Item": item, "TableName": "arn:aws:dynamodb:r:1:table/t"}}]),
    "put": ("t", lambda item: {"Item": item, "TableName": "t", "ReturnValues": "NONE"}),
    "boto3": ("", lambda item: {"ResponseMetadata": {"Items": []}, "Items": [item], "Count": 1}),
    "JavaScript": ("", lambda item: {"$metadata": {}, "Count": 1, "Items": [item]}),
    "Java": ("", lambda item: {"sdkHttpMetadata": {}, "items": [item], "lastEvaluatedKey": None}),
    "Ruby": ("", lambda item: {"items": [item], "scanned_count": 1, "consumed_capacity": None}),
    "pages": ("", lambda item: [{"Items": [item], "LastEvaluatedKey": KEY}, {"Items": []}]),
    "get": ("", lambda item: {"Item": item, "ConsumedCapacity": {"TableName": "t"}}),
    "bare get": ("", lambda item: {"Item": item}),
    "batch get": ("t", lambda item: {"Responses": {"t": [item]}, "UnprocessedKeys": {}}),
    "transact get": ("", lambda item: {"Responses": [{}, {"Item": item}]}),
    "statements": ("t", lambda item: {"Responses": [{"TableName": "t", "Item": item}]}),
    "event": (
        "t",
        lambda item: {"Records": [{"dynamodb": {"NewImage": item}, "eventSourceARN": "arn:table/t/stream/1"}]},
    ),
}


@pytest.mark.parametrize("kind", WRAPPED)
def test_wrapped_items_are_found_typed_or_plain_in_any_layout(kind):
    table, wrap = WRAPPED[kind]
    for item, indent, keys in [(TYPED, None, ("id",)), (PLAIN, 2, ("id",)), (TYPED, 2, ()), (PLAIN, None, ())]:
        found, findings = rows(wrap(item), indent, keys=keys)
        assert [(row.error, row.table, row.item) for row in found] == [("", table, TYPED)]
        assert (findings.notes, bool(findings.cursor)) == ({}, False)


@pytest.mark.parametrize("indent", [None, 2])
@pytest.mark.parametrize("name", ["Items", "Item", "Records", "DataModel", "KeySchema", "Responses", "dynamodb"])
def test_an_object_with_the_key_is_an_item_whatever_else_it_has(name, indent):
    lines = [{"id": "inner", "text": "x" * 1000}] * 100
    (row,), _ = rows({name: lines, "Count": 1, "id": "a"}, indent)
    assert (row.item["id"], len(row.item[name]["L"])) == ({"S": "a"}, 100)


def test_an_item_without_its_key_does_not_give_its_list():
    (row,), _ = rows({"number": 1, "Items": [PLAIN]})
    assert "--format lists" in row.error
    found, findings = rows({"number": 1, "users": [PLAIN], "orders": [TYPED]}, dialect="lists")
    assert [(row.table, row.item) for row in found] == [("users", TYPED), ("orders", TYPED)]
    assert "'number' is skipped" in str(findings.notes)


@pytest.mark.parametrize(
    "text",
    [
        '{"t": [\n{"PutRequest": {"Item": {"id": "a"}}}\n,{"PutRequest": {"Item": {"id": "a"}}}]}',
        '{"id": "a"}{"id": "a"}\n',
        'id\x03{"s":"a"}\nid\x03{"s":"a"}\x02\n',
    ],
    ids=["a request in each line", "Firehose", "Hive"],
)
def test_other_layouts(text):
    assert [row.error or row.item for row in rows(text)[0]] == [KEY, KEY]


UNION = {"B": None, "BOOL": False, "BS": [], "L": [], "M": {}, "N": None, "NULL": False, "S": None, "IsLSet": False}


@pytest.mark.parametrize(
    ("given", "meant"),
    [
        ({"sS": ["x"]}, {"SS": ["x"]}),
        ({"m": {"a": {"nULLValue": True}, "b": {"bOOL": False}}}, {"M": {"a": {"NULL": True}, "b": {"BOOL": False}}}),
        ({"s": None, "l": [{"n": "1", "s": None}]}, {"L": [{"N": "1"}]}),
        (UNION | {"S": ""}, {"S": ""}),
        (UNION | {"IsLSet": True}, {"L": []}),
        ({"N": 12345678901234567890123}, {"N": "12345678901234567890123"}),
        ({"B": {"type": "Buffer", "data": [1, 255]}}, {"B": "Af8="}),
        ({"BS": [{"0": 1, "1": 255}, [-1], "b'\\x01'", "base64:Ag=="]}, {"BS": ["Af8=", "/w==", "AQ==", "Ag=="]}),
        ({"M": {"on": True, "at": {"n": 1}}}, {"M": {"on": {"BOOL": True}, "at": {"M": {"n": {"N": "1"}}}}}),
    ],
)
def test_values_as_programs_save_them(given, meant):
    assert rows(KEY | {"v": given})[0][0].item == KEY | {"v": meant}


def test_tags_in_plain_json_need_their_format():
    numbers = {"wrapperName": "Set", "values": [1], "type": "Number"}
    item = {"id": "a", "s": {"$SS": ["x"]}, "b": [{"type": "Buffer", "data": [1]}], "n": numbers}
    (row,), findings = rows(item)
    assert (row.item["s"], "--format tagged-json" in str(findings.notes)) == ({"M": {"$SS": {"L": [{"S": "x"}]}}}, True)
    (row,), findings = rows(item, dialect="tagged-json")
    assert (row.item, findings.notes) == (
        KEY | {"s": {"SS": ["x"]}, "b": {"L": [{"B": "AQ=="}]}, "n": {"NS": ["1"]}},
        {},
    )


@pytest.mark.parametrize(
    ("value", "cause"),
    [
        ([{"ConditionCheck": {"Key": KEY}}], "no transaction"),
        ({"t": [{"PutRequest": TYPED}]}, "belong in Item"),
        ({"TableName": "t", "Key": KEY}, "GetItem"),
        ({"Records": [{"eventName": "MODIFY", "dynamodb": {"Keys": KEY}}]}, "no NewImage"),
        ({"Records": [{"kinesis": {"data": ""}}]}, "Kinesis"),
        ({"Responses": [{"Error": {"Code": "AccessDenied"}}]}, "AccessDenied"),
        ({"Count": 3, "ScannedCount": 3}, "no items"),
        ([{"Statement": "INSERT"}], "PartiQL"),
        ({"Resources": {}, "Outputs": {}}, "CloudFormation"),
        ({"id": {"Value": "a"}}, "Go SDK"),
        (KEY | {"v": UNION}, "type is unknown"),
        ({"DataModel": [{"TableName": "t"}]}, "lacks 'KeyAttributes'"),
        ('{"t": [{"PutRequest": {"Item": {"id": "\\ud800"}}}]}', "Invalid JSON"),
        ('{"Items": [', "ends before"),
    ],
)
def test_a_value_that_cannot_be_imported_is_named(value, cause):
    (row,), _ = rows(value)
    assert cause in row.error


def test_incomplete_responses_are_noticed():
    assert rows([{"Items": []}, {"Items": [], "NextToken": "x"}])[1].cursor == "NextToken"
    assert "UnprocessedKeys" in str(rows({"Responses": {}, "UnprocessedKeys": {"t": {"Keys": [KEY]}}})[1].notes)


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("around", ['{"$metadata":{},"Items":[%s]}', '{"RequestItems":{"t":[%s]}}'])
def test_a_long_line_of_items_is_not_held_in_memory(monkeypatch, around):
    monkeypatch.setattr(json_text, "RECORD_BYTES_MAX", 1 << 16)
    item = json.dumps({"id": "x" * 4_000})
    file = io.BytesIO((around % ",".join([item if "$" in around else f'{{"Put":{{"Item":{item}}}}}'] * 2_000)).encode())
    tracemalloc.start()
    try:
        good = sum(not row.error for row in read_rows(file, ReadOptions(format=JSON, keys=("id",), lenient=True)))
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert (good, peak < 7 << 20) == (2_000, True)


@pytest.mark.parametrize(
    ("start", "cause"),
    [
        (b"SQLite format 3\0", "table copy"),
        (b"ConsumedCapacity: null\nCount: 1\n", "YAML"),
        ("Items:\n- id:".encode("utf-16"), "YAML"),
        (b"None\t2\t2\nID\ta\n", "text of the AWS CLI"),
        (b"-------------\n|   Scan    |\n", "table of the AWS CLI"),
        (b"{'Items': [{'n': Decimal('1')}]}", "Python"),
        (b"# Shop\nResources:\n  Orders:", "CloudFormation"),
        (b"PAR1\x15", "Parquet"),
    ],
)
def test_other_files_are_named_by_their_first_bytes(start, cause):
    assert cause in signature_of(start).cause


@pytest.mark.parametrize(
    "value", [{"n": 5, "e": 3}, {"n": 5}, {"s": "10", "xl": "4"}, {"s": "10", "type": "shirt"}, {"s": "1", "S": 2}]
)
def test_a_plain_map_beside_a_typed_key_loses_no_members(value):
    (row,), _ = rows(KEY | {"v": value})
    assert "give all attributes a type" in row.error


def test_members_beside_a_valid_type_are_reported():
    (row,), findings = rows(KEY | {"v": {"S": "10", "XL": "4"}})
    assert (row.error, "'XL'" in str(findings.notes)) == ("", True)


def test_a_table_name_that_comes_too_late_is_reported(monkeypatch):
    monkeypatch.setattr(json_text, "RECORD_BYTES_MAX", 1 << 16)
    assert rows({"Items": [TYPED] * 4_000, "TableName": "t"})[1].late_table == "t"


def test_a_schema_file_is_no_set_of_lists():
    table = {"TableName": "t", "KeySchema": [{"AttributeName": "id"}]}
    for value in (table, {"Table": table}):
        found, findings = rows(value, dialect="lists")
        assert (found, findings.definitions) == ([], {"t": table})


def test_only_kinesis_encodes_binary_values_twice():
    def image(text):
        return KEY | {"b": {"B": text}, "B": {"L": [{"M": {"B": {"BS": [text]}}}]}}

    record, kinesis = {"dynamodb": {"NewImage": image("QVE9PQ==")}}, {"recordFormat": "application/json"}
    assert rows(record)[0][0].item == image("QVE9PQ==")
    assert rows(record | kinesis)[0][0].item == image("AQ==")
    assert "twice" in rows({"dynamodb": {"NewImage": image("/w==")}} | kinesis)[0][0].error


def test_a_repeated_name_loses_no_item_silently():
    put = '"PutRequest": {"Item": {"id": "a"}}'
    assert "'PutRequest' appears twice" in rows(f'{{"t": [{{{put}, {put}}}]}}')[0][0].error
    for text in ('{"Item": {"id": "b"}, "Item": {"id": "a"}}', '{"id": "b", "id": "a"}'):
        (row,), findings = rows(text)
        assert (row.item, "appears twice" in str(findings.notes)) == (KEY, True)


def test_an_unknown_wrapper_is_named():
    assert "lacks the key 'id' and has ['data']" in rows({"data": {"all": [PLAIN]}})[0][0].error
    assert "has no lists" in rows({"a": PLAIN}, dialect="lists")[0][0].error


KG = {"kg": {"N": "5"}}


@pytest.mark.parametrize(
    ("given", "meant"),
    [
        ({"M": {"M": KG}}, {"M": KG}),
        ({"M": {"M": {}}}, {"M": {}}),
        ({"L": [{"M": {"M": {"in": {"M": {"M": KG}}}}}]}, {"L": [{"M": {"in": {"M": KG}}}]}),
    ],
)
def test_a_map_that_is_wrapped_twice_is_read_as_one(given, meant):
    (row,), findings = rows(KEY | {"box": given})
    assert row.item["box"] == meant
    assert [text.partition(", as")[0] for _, text in findings.notes.values()] == [
        "'box' has a map that is wrapped twice"
    ]


@pytest.mark.parametrize("given", [{"L": [KG]}, {"M": {"in": KG}}, {"M": {"a": [{"S": "a"}]}}, {"M": {"S": "a"}}])
def test_type_tags_never_become_names(given):
    (row,), _ = rows(KEY | {"box": given})
    assert "lacks its type" in row.error
    assert "(in 'box')" in row.error


def test_a_map_with_a_member_m_and_plain_members_keep_their_reading():
    valid = KEY | {"box": {"M": {"M": {"M": KG}}}}
    assert rows(valid)[0][0].item == valid
    (row,), findings = rows(KEY | {"box": {"M": {"sizes": {"fit": {"N": 5}}}}})
    assert row.item["box"] == {"M": {"sizes": {"M": {"fit": {"M": {"N": {"N": "5"}}}}}}}
    assert "'box' has values without a type" in str(findings.notes)


def test_a_table_name_of_null_names_no_table():
    schema = {"KeySchema": [], "TableName": None}
    assert list(rows(schema)[1].definitions) == [""]
    assert "TableName is no string" in rows(schema | {"TableName": True})[0][0].error
    stream = {"eventName": "INSERT", "dynamodb": {"Keys": KEY, "NewImage": KEY}, "eventSourceARN": None}
    for record in ({"TableName": None, "Item": KEY}, {"Put": {"TableName": None, "Item": KEY}}, stream):
        assert [(row.item, row.table) for row in rows(record)[0]] == [(KEY, "")]


@pytest.mark.parametrize("keys", [("id",), ()])
@pytest.mark.parametrize("wrap", [lambda item: {"Item": item}, lambda item: item], ids=["export", "bare"])
def test_the_nulls_of_duckdb_stand_for_missing_attributes(wrap, keys):
    sizes = {"M": {"low": None, "high": {"N": "9", "S": None}, "none": {"M": {"low": None}}}}
    written = [KEY | {"colour": None, "sizes": sizes}, KEY | {"colour": {"NULL": True}, "sizes": None}]
    found, findings = rows("\n".join(json.dumps(wrap(each)) for each in written), keys=keys)
    assert [row.error or row.item for row in found] == [
        KEY | {"sizes": {"M": {"high": {"N": "9"}, "none": {"M": {}}}}},
        KEY | {"colour": {"NULL": True}},
    ]
    assert [(line, "DuckDB" in text) for line, text in findings.notes.values()] == [(1, True)]


def test_null_is_a_value_among_plain_ones_and_a_missing_image_in_a_change():
    change = {"Metadata": {}, "Keys": KEY, "OldImage": TYPED, "NewImage": None}
    lines = [{"id": "a", "b": None}, KEY | {"b": {"M": {"c": None, "d": "e"}}}, change]
    found, _ = rows("\n".join(map(json.dumps, lines)))
    assert [(row.item, row.deleted) for row in found] == [
        (KEY | {"b": {"NULL": True}}, False),
        (KEY | {"b": {"M": {"c": {"NULL": True}, "d": {"S": "e"}}}}, False),
        (KEY, True),
    ]


@pytest.mark.parametrize(
    "wrap",
    [
        lambda item: {"DataModel": [{"TableName": "t", "TableData": [item]}]},
        lambda item: {"t": [{"PutRequest": {"Item": item}}]},
    ],
    ids=["model", "request"],
)
def test_a_null_in_a_map_is_stored_in_forms_that_duckdb_does_not_write(wrap):
    found, _ = rows(wrap(KEY | {"b": {"M": {"c": None}}}))
    assert found[0].item == KEY | {"b": {"M": {"c": {"NULL": True}}}}
