"""The data model, the simulation of a user's table, the shapes of requests, and the charts of traffic."""

from dataclasses import replace

import pytest

from trizone.cluster.monitoring.request_feed import FeedPage, RequestPart, RequestRecord
from trizone.cluster.monitoring.traffic import TrafficPage
from trizone.console.lab.outcomes import key_value_label
from trizone.console.lab.own_table import KeyChoice, TableSample
from trizone.console.model import forms
from trizone.console.model.actions import ApiAction
from trizone.console.model.data_model import DataModel, ItemPreview
from trizone.console.model.request_tail import SHAPES_MAX, RequestTail, request_row, shape_row
from trizone.console.model.sampling import SEGMENTS, EntityTypes, read_sample
from trizone.console.model.traffic_view import traffic_charts
from trizone.console.model.values import value_text
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Index, KeySchema
from trizone.formats.plain_json import brief_text, plain_text

TABLE = forms.new_table("shop", "", "PK", "S", "SK", "S").result


def item(partition, sort, **others):
    return {name: {"S": value} for name, value in {"PK": partition, "SK": sort, **others}.items()}


def response(items, units=1, **members):
    return {"Items": items, "ConsumedCapacity": {"CapacityUnits": units}, **members}


def test_a_brief_text_is_the_beginning_of_the_whole_one():
    value = {"M": {"a": {"L": [{"N": "1"}, {"SS": ["x" * 30, "y"]}, {"NULL": True}] * 9}, "b" * 40: {"B": "AQ=="}}}
    whole = plain_text(value)
    assert all(brief_text(value, length) == whole[:length] + "…" for length in range(1, len(whole)))
    assert brief_text(value, len(whole)) == whole


@pytest.mark.parametrize(("units", "requests"), [(1, 40), (256, SEGMENTS)])
def test_a_sample_of_an_endless_table_ends_by_items_or_by_units(units, requests):
    def send(action):
        return response([action.request] * action.request["Limit"], units, LastEvaluatedKey=item("a", "b"))

    sample = read_sample(send, ApiAction("Scan", {}), 1_000, lambda request: request["Segment"])
    assert (set(sample.items), sample.is_whole, sample.units) == (set(range(SEGMENTS)), False, units * requests)


def test_throttling_ends_a_sample_early():
    def send(action):
        if action.request["Segment"]:
            raise ApiError("ThrottlingException", "")
        return response([item("a", "b")])

    assert read_sample(send, ApiAction("Scan", {}), 1_000, len)[:2] == ([2], False)


def test_types_are_recognised_outside_the_sample_and_without_their_attribute():
    types = EntityTypes([item("c#1", "c#1", type="customer"), item("c#1", "o#1", type="order")], TABLE.keys)
    others = [item("c#2", "o#2"), item("c#2", "o#3", type="refund"), item("x#1", "x#1")]
    assert list(map(types.name_of, others)) == ["order", "refund", "unknown"]


def test_many_items_of_one_type_hide_no_other_type():
    items = [item(f"CUSTOMER#{at}", "PROFILE") for at in range(100)]
    items += [item("SHOP#1", f"ORDER#{at}", **({"note": "x"} if at else {})) for at in range(100)]
    items += [item("SHOP#1", "STAFF#1")]
    model = DataModel([ItemPreview.of(TABLE.key(), each) for each in items], TABLE, EntityTypes(items, TABLE.keys))
    assert {row[1].parts[1].text for row in model.rows[:10]} == {"profile", "order", "staff"}
    orders = [part.text for cell in model.type_rows[0][:3] for part in cell.parts]
    assert orders == ["order", "PK: SHOP#1", "SK: ORDER#…", "note?"]


def test_other_keys_for_a_table_show_their_load_and_losses():
    items = [item(f"ORDER#{at}", "META", state="open" if at < 80 else "paid", text="x" * 1_500) for at in range(100)]
    items += [item(f"USER#{at}", "PROFILE") for at in range(100)]
    index = Index(name="by_state", keys=KeySchema(("state",)), projection="KEYS_ONLY")
    table = replace(TABLE, global_indexes=(index,), attribute_types=TABLE.attribute_types | {"state": "S"})
    sample = TableSample(lambda action: response(items[action.request["Segment"] :: SEGMENTS]), table)
    current = sample.outcome(KeyChoice("PK", "SK", 1_000))
    assert [sum(each.load.partitions) for each in current.loads] == [500 * 2 + 500, 500]
    assert [(each.operation, each.read) for each in current.lookups] == [("Query", 1), ("Scan", 200), ("Query", 50)]
    other = sample.outcome(KeyChoice("state", "SK", 1_000))
    assert (other.loads[0].verdict, other.loads[0].load.keys[0].units) == ("hot", 800 * 2)
    assert (other.keyless, other.overwritten) == (100, 98)
    assert sample.outcome(KeyChoice("state", "PK", 1_000, shards=20)).loads[0].load.keys[0].units == 80
    with pytest.raises(ValueError, match="None of the items"):
        sample.outcome(KeyChoice("state", "PK", 1_000, entity="profile"))


def test_shapes_are_ordered_by_price_and_their_number_is_bounded():
    parts = [RequestPart("t", shape="read", read_units=12), *[RequestPart("t", shape="write", write_units=8)] * 2]
    parts += [RequestPart("t", shape=str(at)) for at in range(2 * SHAPES_MAX)]
    records = [RequestRecord(0, "Any", "t", 200, "", "", 1.0, "", parts=(each,)) for each in parts]
    tail = RequestTail(lambda _: FeedPage("a", 0, 0, False, records))
    tail.poll()
    assert shape_row(tail.shapes[0], tail.shapes)[4:6] == ["8 WCU", "$5.00"]
    assert (len(tail.shapes), sum(each.requests for each in tail.shapes)) == (SHAPES_MAX + 1, len(parts))


def test_the_histories_of_routers_are_aligned_and_added():
    idle, quick, slow = [0] * 6, [5, 0, 0, 50, 0, 0], [10, 0, 0, 0, 0, 50]  # within 0.5 ms, and from 1 to 2 ms
    charts = traffic_charts([(0, TrafficPage("a", [quick, idle])), (5, TrafficPage("b", [slow]))], 2)
    assert [each["data"] for each in charts.latency["series"]] == [[[-5, 0.5], [0, None]], [[-5, 1.98], [0, None]]]
    assert charts.errors["series"][0]["data"] == [[-5, 3], [0, 0]]
    assert "1 of 2 routers" in charts.note


@pytest.mark.parametrize(
    ("string", "shown"),
    [("a b", "a b"), ("a ", '"a "'), ("a\n", r'"a\n"'), ("a\u202ebc", r'"a\u202ebc"'), ("👩\u200d💻", "👩\u200d💻")],
)
def test_outer_spaces_and_invisible_characters_can_be_seen(string, shown):
    assert value_text({"S": string}) == shown


def test_keys_in_requests_and_in_the_lab_hide_no_character():
    record = RequestRecord(0, "GetItem", "t", 200, "", "", 1.0, "", parts=(RequestPart("t", keys=('k = "\u202e"',)),))
    assert request_row(record)[2].parts[0].text == r'k = "\u202e"'
    assert [key_value_label(f'k = "{each}"') for each in ("a", " ", "\u202e")] == ["a", '" "', r"\u202e"]


def indexed_model(items, index):
    indexes = (Index(name="by_g", keys=KeySchema(("G",)), projection="ALL"),)
    table = replace(TABLE, global_indexes=indexes, attribute_types=TABLE.attribute_types | {"G": "S"})
    previews = [ItemPreview.of(table.key() | table.key(index), each) for each in items]
    return DataModel(previews, table, EntityTypes(items, table.keys), index)


@pytest.mark.parametrize(("index", "keys"), [("", [("G", "g")]), ("by_g", [("PK", '" "'), ("SK", "s")])])
def test_other_keys_follow_the_attributes_and_read_like_them(index, keys):
    (row,) = indexed_model([item(" ", "s", G="g", name=" ")], index).rows
    assert [(each.label, each.text) for each in row[2].parts] == [("name", '" "'), *keys]


@pytest.mark.parametrize(
    ("kind", "values", "pattern"),
    [
        ("S", ("p#2020-06-21T19:18", "p#2020-06-21T19:20"), "p#…"),
        ("S", ("day2020-06", "day2020-07"), "day…"),
        ("B", ("/wA=", "/wE="), "…"),
    ],
)
def test_a_key_pattern_does_not_end_within_a_value(kind, values, pattern):
    (row,) = indexed_model([item("a", "") | {"SK": {kind: each}} for each in values], "").type_rows
    assert row[1].parts[1].text == f"SK: {pattern}"
