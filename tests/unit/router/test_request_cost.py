"""One request cannot cost much more than the largest valid one."""

import json

import pytest

from trizone.cluster.runtime.json_steps import JsonPieces
from trizone.cluster.runtime.steps import at_once
from trizone.dynamo import item as sizes
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions.compile import compile_expressions
from trizone.dynamo.expressions.operands import value_of
from trizone.dynamo.expressions.tree import ListAppend, Path
from trizone.dynamo.expressions.update import apply_update
from trizone.dynamo.item_scan import scan_nothing
from trizone.formats import json_size
from trizone.router.apis.dynamodb import DYNAMODB
from trizone.router.core.json_protocol import MEMBERS_MAX

ONE = {"N": "1"}
MANY = range(MEMBERS_MAX + 1)


def decode(operation, body):
    text = body if isinstance(body, bytes) else json.dumps(body).encode()
    return at_once(DYNAMODB.protocol.decode_large(text, DYNAMODB.shapes[operation], JsonPieces()))


def test_too_many_values_are_refused_before_they_are_built(monkeypatch):
    monkeypatch.delattr(JsonPieces, "decode")
    with pytest.raises(ApiError, match="3,500,000 JSON values"):
        decode("ListTables", b'{"x":[' + b"[]," * 2_000_000 + b"0]}")


@pytest.mark.parametrize("piece", [1, 2, 3, 7, 1000])
@pytest.mark.parametrize("text", ["", ",[{" * 9, '",', "\\", '\\",,', "é,\n"])
def test_commas_and_brackets_in_strings_are_no_values(monkeypatch, piece, text):
    monkeypatch.setattr(json_size, "_PIECE_BYTES", piece)
    body = json.dumps({text: [text, text, [text]]}).encode()  # three brackets and two commas
    assert (json_size.has_more_values(body, 4), json_size.has_more_values(body, 5)) == (True, False)


@pytest.mark.parametrize(
    ("operation", "body"),
    [
        ("GetItem", lambda: {"AttributesToGet": [str(n) for n in MANY]}),
        ("Scan", lambda: {"ExpressionAttributeValues": {f":{n}": ONE for n in MANY}}),
        ("Scan", lambda: {"ScanFilter": {name: {"AttributeValueList": [ONE] * 60_000} for name in ("Item", "S")}}),
        ("UpdateItem", lambda: {"AttributeUpdates": {str(n): {} for n in MANY}}),
        ("TransactWriteItems", lambda: {"TransactItems": [{"Put": {}}] * len(MANY)}),
        ("BatchGetItem", lambda: {"RequestItems": {str(n): {"AttributesToGet": ["a"] * 1001} for n in range(100)}}),
        ("ExecuteStatement", lambda: {"Parameters": [ONE] * len(MANY)}),
    ],
)
def test_too_many_members_are_refused(operation, body):
    with pytest.raises(ApiError, match="100,000 names"):
        decode(operation, body())


def test_items_and_wrong_types_are_left_to_the_later_checks():
    item = {str(n): ONE for n in range(60_000)} | {"list": {"L": [ONE] * 60_000}}
    body = {"RequestItems": {"a": [{"PutRequest": {"Item": item}}] * 2, "b": {"x": [1]}, "c": [[], 1, None]}}
    assert decode("BatchWriteItem", body) == body


@pytest.fixture
def sized_lists(monkeypatch):
    """The lists whose size was computed."""
    monkeypatch.setattr(sizes, "scan_item", scan_nothing)  # the C extension would size them unseen
    lists, size_of = [], sizes._SIZES["L"]
    monkeypatch.setitem(sizes._SIZES, "L", lambda content: lists.append(content) or size_of(content))
    return lists


def test_a_value_is_sized_once_for_all_its_uses(sized_lists):
    update = "SET " + ",".join(f"a{n}=:v" for n in range(200))
    compiled = compile_expressions(update=update, values={":v": {"L": [ONE] * 1000}})
    sized_lists.clear()
    assert compiled.update_size > 200 * 3000
    assert len(sized_lists) == 1


@pytest.mark.parametrize("operand", ["big", "list_append(big,big)", "if_not_exists(b,big)"])
def test_an_update_that_multiplies_an_attribute_stops_early(sized_lists, operand):
    update = "SET " + ",".join(f"a{n}={operand}" for n in range(100))
    with pytest.raises(ApiError, match="Item size to update has exceeded"):
        apply_update(compile_expressions(update=update).update, {"big": {"L": [ONE] * 50_000}}, [])
    assert len(sized_lists) <= 3


def test_nested_appends_stop_at_the_size_of_an_item():
    operand = big = Path(("big",))
    for _ in range(20):
        operand = ListAppend(big, operand)
    with pytest.raises(ApiError, match="Item size to update has exceeded"):
        value_of(operand, {"big": {"L": [ONE] * 50_000}}, [])
