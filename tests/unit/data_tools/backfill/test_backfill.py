"""The pure parts of `trizone table backfill`: tracked items, changes, templates, pacing and the checkpoint."""

import copy
import json
import pickle
import sys
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from types import SimpleNamespace

import msgspec
import orjson
import pytest
from boto3.dynamodb.types import Binary

from trizone.cli.table.backfill import estimate_lines
from trizone.data_tools.backfill import paced_table
from trizone.data_tools.backfill.batches import in_batches
from trizone.data_tools.backfill.changes import (
    ChangePlanner,
    LackingInputError,
    UnconvertibleError,
    UnsafeTransformError,
)
from trizone.data_tools.backfill.checkpoint import (
    BackfillCheckpoint,
    BackfillSubject,
    ItemOutcome,
    SegmentCursor,
    decode_checkpoint,
    encode_checkpoint,
)
from trizone.data_tools.backfill.estimate import estimate
from trizone.data_tools.backfill.functions import FunctionTransform
from trizone.data_tools.backfill.plain_items import plain_item, typed_item
from trizone.data_tools.backfill.run import BackfillOptions
from trizone.data_tools.backfill.templates import TemplateTransform
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.errors import reply_trimmed, unavailable
from trizone.dynamo.table import Index, KeySchema, Table
from trizone.errors import CommandError
from trizone.toolkit.client import endpoint_client as client
from trizone.toolkit.client.paced_scan import UnitBucket, page_limit
from trizone.toolkit.terminal.progress import print_progress

KEY = {"id": {"S": "k"}}
ITEM = KEY | {"a": {"N": "1"}, "b": {"M": {"list": {"L": []}}}}
INDEX = Index("by-g", KeySchema(("g",)), "ALL")
TABLE = Table(0, "", 0, {"id": "S", "g": "S"}, KeySchema(("id",)), 0.0, global_indexes=(INDEX,))
SUBJECT = BackfillSubject("http://127.0.0.1:1", "us-east-1", "shop", "id", "hash")


@pytest.fixture(autouse=True)
def own_path(monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))


@pytest.fixture
def plan(tmp_path, monkeypatch):
    def planned(function, item=ITEM, *, allow_removal=False):
        monkeypatch.setitem(sys.modules, "given", SimpleNamespace(convert=function))
        (tmp_path / "t.py").write_text("from given import convert")
        transform = FunctionTransform(f"{tmp_path}/t.py:convert", print_progress)
        return ChangePlanner(TABLE, transform, allow_removal=allow_removal).plan(item)

    return planned


@pytest.mark.parametrize(
    ("use", "reads"),
    [
        (lambda item: (item["a"], item.get("x"), "y" in item, "z" in item.keys()), "a x y z"),  # noqa: SIM118
        (lambda item: (item.pop("x", None), item.setdefault("y", 1)), "x y"),
        (lambda item: (item.copy().get("x"), copy.copy(item).get("y"), copy.deepcopy(item).get("z")), "x y z"),
        (lambda item: (item | {"n": 1}).get("x"), "x"),
        (lambda item: ({"n": 1} | item).get("x"), "n x"),
        (lambda item: "{a}".format_map(item), "a"),
        (lambda item: (bool(item), item.update(n=1), typed_item(item)), ""),
        *((use, "id a b") for use in (dict, list, len, str, json.JSONEncoder(default=str).encode, pickle.dumps)),
        (lambda item: {**item}, "id a b"),
        (lambda item: {}.update(item), "id a b"),
        (lambda item: list(item.values()), "id a b"),
        (lambda item: item == {}, "id a b"),
        (lambda item: typed_item({"backup": item.copy()}), "id a b"),
    ],
)
def test_reads_are_noted(use, reads):
    use(item := plain_item(ITEM))
    assert item.reads == set(reads.split())


def test_values_are_those_of_boto3_and_equal_ones_are_no_change(plan):
    item = KEY | {"n": {"N": "1.0"}, "b": {"B": "AP8="}, "s": {"NS": ["2", "1"]}, "bs": {"BS": ["AA=="]}}
    item |= {"l": {"L": [{"NULL": True}, {"BOOL": True}, {"SS": ["x"]}]}}
    plain = plain_item(item)
    assert plain == {"id": "k", "n": 1, "b": b"\0\xff", "s": {1, 2}, "bs": {b"\0"}, "l": [None, True, {"x"}]}
    assert (type(plain["n"]), plain["b"].value) == (Decimal, b"\0\xff")
    same = {"n": 1, "b": Binary(b"\0\xff"), "s": frozenset((2, Decimal("1.00"))), "l": (None, True, {"x"})}
    assert plan(lambda each: each | same, item) is None
    change = plan(lambda each: each | {"n": True}, item)
    assert change.request["ExpressionAttributeValues"] == {":o0": {"N": "1.0"}, ":n0": {"BOOL": True}}


def test_arithmetic_keeps_38_digits(plan):
    change = plan(lambda item: item | {"next": item["a"] + 1}, KEY | {"a": {"N": "1" * 38}})
    assert change.new["next"] == {"N": "1" * 37 + "2"}


def test_only_changes_are_written_and_reads_are_guarded(plan):
    def convert(item):
        if "x.#y" not in item and item["id"] and item.pop("a", None):
            item["b"]["list"].append(1)
        return item

    assert plan(convert, ITEM | {"other": {"S": ""}}, allow_removal=True).request == {
        "Key": KEY,
        "UpdateExpression": "SET #a1 = :n1 REMOVE #a0",
        "ConditionExpression": "attribute_exists(#k) AND #a0 = :o0 AND #a1 = :o1 AND attribute_not_exists(#a2)",
        "ExpressionAttributeNames": {"#k": "id", "#a0": "a", "#a1": "b", "#a2": "x.#y"},
        "ExpressionAttributeValues": {":o0": ITEM["a"], ":o1": ITEM["b"], ":n1": {"M": {"list": {"L": [{"N": "1"}]}}}},
    }


@pytest.mark.parametrize(
    ("added", "text"),
    [
        ({"x": [{"y": 1.5}]}, "x.y holds a float"),
        ({"x": Decimal.from_float(0.1)}, "'x': .* 38 significant digits"),
        ({"x": set()}, "empty set"),
        ({"x": {1, "a"}}, "all strings"),
        ({"x": {True}}, "all strings"),
        ({"x": object()}, "cannot store"),
        ({"x": Decimal("NaN")}, "numeric value"),
        ({"x": 10**39 + 1}, "38 significant"),
        ({"x": "\ud800"}, "surrogate"),
        ({"x": "x" * 409_600}, "size has exceeded"),
        ({1: 1}, "not a string"),
        ({"": 1}, "Empty attribute name"),
        ({"g": 1}, "Index"),
        ({f"x{each}": 1 for each in range(140)}, "cannot guard the 140 .* several backfills"),
    ],
)
def test_a_change_that_cannot_be_stored_or_guarded_fails_the_item(plan, added, text):
    with pytest.raises(UnconvertibleError, match=text):
        plan(lambda item: item | added)


@pytest.mark.parametrize(
    "rebuild", [lambda item: orjson.loads(orjson.dumps(item)), lambda item: msgspec.convert(item, dict[str, str])]
)
def test_an_item_that_a_library_rebuilds_is_guarded_whole(plan, rebuild):
    change = plan(lambda item: (new := rebuild(item)) | {"to": new["from"]}, KEY | {"from": {"S": "x"}})
    assert set(change.request["ExpressionAttributeNames"].values()) == {"id", "from", "to"}


def test_a_forgotten_return_gets_a_warning(plan, capsys):
    assert plan(lambda _: None) is None
    assert capsys.readouterr().err == ""
    assert plan(lambda item: item.update(x=1)) is None
    assert "returned None" in capsys.readouterr().err


@pytest.mark.parametrize(("function", "text"), [(lambda _: True, "returned a bool"), (sys.exit, "SystemExit")])
def test_a_function_that_gives_no_item_fails_it(plan, function, text):
    with pytest.raises(UnconvertibleError, match=text):
        plan(function)


@pytest.mark.parametrize(
    ("function", "text"),
    [
        (lambda item: item | {"id": "other"}, "the key id"),
        (lambda item: {"id": item["id"]}, "removes a .* --allow-removal"),
        (lambda item: item | {"a": item["a"] * 100}, "would change its own result"),
        (lambda item: item | {"a": f"{item['a'] + 1}"}, r"fails \(TypeError.* on its own result"),
    ],
)
def test_unsafe_functions_are_refused(plan, function, text):
    with pytest.raises(UnsafeTransformError, match=text):
        plan(function)


@pytest.mark.parametrize(
    ("old", "new", "units"), [({}, {"x": 1}, 2), ({}, {"g": "a"}, 4), ({"g": {"S": "a"}}, {"g": "b"}, 6)]
)
def test_units_include_indexes(plan, old, new, units):
    assert plan(lambda item: item | new, KEY | {"pad": {"S": "x" * 1_500}} | old).units == units


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_from_windows_is_the_same_transform(tmp_path, encoding):
    source = "def f(item):\n    return item['é']\n"
    (tmp_path / "t.py").write_text(source, encoding, newline="\r\n")
    transform = FunctionTransform(f"{tmp_path}/t.py:f")
    assert transform.source == source
    with pytest.raises(UnconvertibleError, match=r"KeyError: 'é' \(t.py, line 2\)"):
        transform(ITEM)


@pytest.mark.parametrize(
    ("source", "place", "text"),
    [
        ("", "t.py", "not FILE.py:FUNCTION"),
        ("", "absent.py:f", "cannot be read"),
        ("async def f(item): pass", "t.py:f", "plain function"),
        ("def f(:", "t.py:f", "SyntaxError.*line 1"),
        ("\nimport absent_module", "t.py:f", "ModuleNotFoundError.*line 2"),
        ("def convert(item): pass", "t.py:convrt", "Did you mean convert"),
    ],
)
def test_a_function_that_cannot_be_loaded(tmp_path, source, place, text):
    (tmp_path / "t.py").write_text(source)
    with pytest.raises(CommandError, match=text):
        FunctionTransform(f"{tmp_path}/{place}")


def test_the_rounding_of_the_file_holds_in_other_threads_and_only_there(tmp_path):
    (tmp_path / "t.py").write_text(
        "from decimal import *\nsetcontext(Context(rounding=ROUND_HALF_UP))\n"
        "def f(item): return {'r': Decimal('2.665').quantize(Decimal('0.01')) + 10**30}"
    )
    with ThreadPoolExecutor(1) as thread:
        assert thread.submit(FunctionTransform(f"{tmp_path}/t.py:f"), ITEM).result().item == {
            "r": {"N": f"{10**30 + 2}.67"}
        }
    assert str(Decimal("2.665").quantize(Decimal("0.01"))) == "2.66"


def test_bytes_pass_as_boto3s_class_also_when_copied():
    from boto3.dynamodb.types import Binary

    value = copy.deepcopy(plain_item({"b": {"B": "AP8="}}))["b"]
    assert (isinstance(value, Binary), isinstance(value, bytes), value == Binary(b"\0\xff")) == (True, True, True)
    assert issubclass(value.__class__, bytes)  # singledispatch goes by it
    assert typed_item({"b": value}) == {"b": {"B": "AP8="}}


def test_a_silent_server_is_given_up_after_the_second_timeout(monkeypatch):
    def time_out(*_):
        waits.append(40)
        raise unavailable("no answer")

    waits = []
    monkeypatch.setattr("trizone.toolkit.client.dynamo_client.time", SimpleNamespace(monotonic=lambda: sum(waits)))
    monkeypatch.setattr(client.DynamoClient, "_try", time_out)
    silent = client.EndpointClient(None, dict, ["Scan"], lambda _: None, signing_advice="", throttling_advice="")
    with pytest.raises(CommandError, match="no answer"):
        silent.call("Scan", {}, lambda _: waits.append(100))
    assert waits == [40, 100, 40]


def test_templates():
    proposed = TemplateTransform(["x={id}={a:03}{{}}", "y={b}", "z="])(ITEM)
    assert proposed.item == ITEM | {"x": {"S": "k=001{}"}, "y": ITEM["b"], "z": {"S": ""}}
    assert set(proposed.reads) == {"id", "a", "b"}
    for template in ("x={absent}", "x={a.__class__}", "x={a!r}", "x={a:>9}"):
        with pytest.raises(LackingInputError):
            TemplateTransform([template])(ITEM)
    for template in ("x=#{b}", "x={a:05}"):
        with pytest.raises(UnconvertibleError):
            TemplateTransform([template])(ITEM | {"a": {"N": "-1"}})


@pytest.mark.parametrize(
    "assignments", [["x"], ["=a"], ["x = a"], ["x={a"], ["x=\udcff"], ["x={x}!"], ["x={y}", "y=1"], ["x=1", "x=2"]]
)
def test_wrong_templates(assignments):
    with pytest.raises(CommandError, match="--set"):
        TemplateTransform(assignments)


def spend(bucket, now, requests):
    for _ in range(requests):
        while seconds := bucket.take(1, now):
            now += seconds
    return now


def test_the_rate_holds_and_idle_time_gives_almost_no_burst():
    bucket = UnitBucket(200, 0.0)
    assert spend(bucket, 0.0, 10_000) == pytest.approx(50, abs=0.01)
    assert spend(bucket, 1_000.0, 200) == pytest.approx(1_000.9, abs=0.01)
    bucket.settle(400)
    assert bucket.take(1, 1_000.9) == pytest.approx(2, abs=0.01)


def test_throttling_halves_the_rate_once_a_second_and_recovery_is_slow():
    bucket = UnitBucket(200, 0.0)
    for _ in range(16):
        bucket.throttled(0.0)
    assert bucket.rate == 100
    now = spend(bucket, 0.0, 500)
    assert 120 < bucket.rate < 130
    spend(bucket, now, 2_000)
    assert bucket.rate == 200


@pytest.mark.parametrize(("is_deleted", "verdict", "writes_s"), [(False, "changed", 4), (True, "deleted", 2)])
def test_no_wait_for_units_lies_between_a_second_read_and_its_write(monkeypatch, is_deleted, verdict, writes_s):
    """The application changes the item every second, and a write costs the units of two seconds."""

    def stored():
        return KEY | {"a": {"N": str(int(sum(waits)))}, "pad": {"S": "x" * 20_000}}

    def call(operation, request, _):
        if operation == "GetItem":
            return {} if is_deleted else {"Item": stored()}
        if request["ExpressionAttributeValues"][":o0"] != stored()["a"]:
            raise client.EndpointError("", "ConditionalCheckFailedException")
        return {}

    waits, planner = [], ChangePlanner(TABLE, TemplateTransform(["x={a}"]), allow_removal=False)
    monkeypatch.setattr(paced_table, "time", SimpleNamespace(monotonic=lambda: sum(waits)))
    monkeypatch.setattr(paced_table, "CONFLICT_BACKOFF", Backoff(0, 0))
    change = planner.plan(stored() | {"a": {"N": "-1"}})
    table = paced_table.PacedTable(SimpleNamespace(call=call), "shop", 10, 10, waits.append)
    assert table.write(change, planner).verdict == verdict
    table.writes.take(1)
    assert sum(waits) == pytest.approx(writes_s)


def test_a_write_whose_reply_was_lost_and_then_trimmed_counts_as_changed(monkeypatch):
    def respond(*_):
        if isinstance(response := responses.pop(0), Exception):
            raise response
        return response

    item = KEY | {"a": {"N": "1"}}
    planner = ChangePlanner(TABLE, TemplateTransform(["x={a}"]), allow_removal=False)
    responses = [unavailable("no answer"), reply_trimmed(), json.dumps({"Item": item | {"x": {"N": "1"}}}).encode()]
    monkeypatch.setattr(client.DynamoClient, "_try", respond)
    advice = {"signing_advice": "", "throttling_advice": ""}
    endpoint = client.EndpointClient(None, dict, ["UpdateItem", "GetItem"], lambda _: None, **advice)
    table = paced_table.PacedTable(endpoint, "shop", 1_000, 1_000, lambda _: None)
    assert (table.write(planner.plan(item), planner).verdict, responses) == ("changed", [])


@pytest.mark.parametrize(
    ("units", "units_max", "sizes"),
    [([1] * 30, 999, [25, 5]), ([4, 4, 4, 11, 1], 10, [2, 1, 1, 1]), ([40, 40, 40], 999, [2, 1])],
)
def test_batches_are_bounded_by_their_members_and_units(units, units_max, sizes):
    assert list(map(len, in_batches([SimpleNamespace(units=each) for each in units], units_max))) == sizes


def test_pages_follow_the_units_and_the_writers():
    assert page_limit(1, 100, 0.0, 25) == 4
    assert page_limit(100, 409_600, 0.1, 25) == 25
    assert page_limit(1, 409_600, 0.1, 25) == 1
    assert page_limit(400, 40_000, 20.0, 25) == 40


def test_a_checkpoint_is_read_back_and_any_damage_is_noticed():
    checkpoint = BackfillCheckpoint(SUBJECT, [SegmentCursor(), SegmentCursor()])
    checkpoint.advance(1, {"id": {"S": "é"}}, ItemOutcome("changed", 2.0))
    text = json.dumps(encode_checkpoint(checkpoint), indent=2)
    assert decode_checkpoint(text.replace("\n", "\r\n").encode("utf-8-sig")) == checkpoint
    for damaged in ("", "[]", "[" * 100_000, text[:-9], text.replace("false", "true"), text.replace("shop", "shoe")):
        with pytest.raises(ValueError, match="is damaged"):
            decode_checkpoint(damaged.encode())
    with pytest.raises(ValueError, match="newer version"):
        decode_checkpoint(text.replace('"format": 1', '"format": 2').encode())


def test_a_sample_is_extrapolated():
    sample = BackfillCheckpoint(SUBJECT, [SegmentCursor()], counts={"changed": 500, "unchanged": 500}, write_units=1e3)

    def shown(items):
        figures = estimate(sample, 409_600, {"ItemCount": items}, 1_000, 1_000)
        return "\n".join(estimate_lines(sample, figures, BackfillOptions("shop", 1_000, 1_000)))

    for part in ("about 5,000,000 to change", "10,000,000 to write", "2,000,000 to read", "$6.50", "3.1 hours"):
        assert part in shown(10**7)
    assert "only the sample" in shown(0)
