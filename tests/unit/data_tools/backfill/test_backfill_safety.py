"""What keeps `trizone table backfill` from losing values: typed and missing values, warnings, and the undo file."""

import errno
import json
import os
from contextlib import closing, nullcontext
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from trizone.data_tools.backfill import described_table, undo_file
from trizone.data_tools.backfill.changes import ChangePlanner, LackingInputError, ProposedItem
from trizone.data_tools.backfill.checkpoint import BackfillSubject
from trizone.data_tools.backfill.paced_table import PacedTable, WriteHooks
from trizone.data_tools.backfill.risks import WARNINGS_MAX, OverwriteTally, eventual_regions, replication_risk
from trizone.data_tools.backfill.run import READS, WRITES
from trizone.data_tools.backfill.templates import TemplateTransform
from trizone.data_tools.backfill.undo_file import UndoFile, UndoIndex
from trizone.data_tools.backfill.undo_records import ItemRestoration, UndoRecord
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.table import KeySchema, Table
from trizone.errors import CommandError
from trizone.toolkit.client.dynamo_client import DynamoClient
from trizone.toolkit.client.endpoint_client import EndpointClient

KEY = {"id": {"S": "k"}}
TABLE = Table(0, "", 0, {"id": "S"}, KeySchema(("id",)), 0.0)
SUBJECT = BackfillSubject("http://127.0.0.1:1", "us-east-1", "shop", "id", "hash")


def numbers(**values):
    return {name: {"N": str(each)} for name, each in values.items()}


def change_of(old, new, key=KEY):
    return ChangePlanner(TABLE, lambda _: ProposedItem(key | new, ()), allow_removal=True).plan(key | old)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("0", {"N": "0"}),
        ("1.50", {"N": "1.5"}),
        ("9" * 38, {"N": "9" * 38}),
        ("false", {"BOOL": False}),
        ("null", {"NULL": True}),
        ('"{a}=0"', {"S": "{a}=0"}),
        ('{"L": [{"N": "1"}, {"M": {"N": {"S": "2"}}}]}', {"L": [{"N": "1"}, {"M": {"N": {"S": "2"}}}]}),
        ("{}", {"M": {}}),
        ('{"N": "1", "S": "a"}', {"M": {"N": {"S": "1"}, "S": {"S": "a"}}}),
        ('{"N": "1"}', {"N": "1"}),
        ('{"NS": [2, "1"]}', {"NS": ["1", "2"]}),
        ('{"M": {"N": {"B": "AQ=="}}}', {"M": {"N": {"B": "AQ=="}}}),
    ],
)
def test_typed_values(text, value):
    assert TemplateTransform([], [f"x={text}"])(KEY).item == KEY | {"x": value}


@pytest.mark.parametrize(
    "text", ["", "basic", "True", "NaN", "007", "1e999", "1" * 39, '{"SS": []}', '{"B": "?"}', '"\\ud800"', "[" * 9_999]
)
def test_wrong_typed_values(text):
    with pytest.raises(CommandError, match="--set-json"):
        TemplateTransform([], [f"x={text}"])


@pytest.mark.parametrize("template", ["x=1", "y={x}"])
def test_a_constant_is_neither_set_twice_nor_read(template):
    with pytest.raises(CommandError, match="'x'"):
        TemplateTransform([template], ["x=1"])


def test_released_templates_keep_their_values_and_their_definition():
    released = TemplateTransform(["b=true", "a:N=0", "c:=null"])
    assert released(KEY).item == KEY | {"a:N": {"S": "0"}, "b": {"S": "true"}, "c:": {"S": "null"}}
    assert released.definition == ["a:N=0", "b=true", "c:=null"]
    kinds = TemplateTransform(["a=0"]), TemplateTransform(["a=0"], if_missing=True), TemplateTransform([], ["a=0"])
    assert len({json.dumps(each.definition) for each in kinds}) == 3


def test_each_missing_attribute_is_set_on_its_own():
    transform, null = TemplateTransform(["b={a}"], ["c=0"], if_missing=True), {"b": {"NULL": True}}
    assert transform(numbers(a=1, c=9)).item == numbers(a=1, b=1, c=9)
    assert transform(null).item == null | numbers(c=0)
    assert ChangePlanner(TABLE, transform, allow_removal=False).plan(KEY).new == KEY | numbers(c=0)
    with pytest.raises(LackingInputError):
        transform(KEY | numbers(c=0))
    with pytest.raises(LackingInputError):
        TemplateTransform(["b={a}"], ["c=0"])(KEY)


@pytest.mark.parametrize(
    ("text", "count"),
    [('{"m": {"N": "1"}}', 1), ('[[{"S": "a"}]]', 1), ('{"M": {"m": {"N": "1"}}}', 0), ('{"m": 1}', 0)],
)
def test_typed_values_within_plain_ones_are_refused(text, count):
    with pytest.raises(CommandError, match="looks like DynamoDB JSON") if count else nullcontext():
        TemplateTransform([], [f"x={text}"])


def test_warnings_name_each_kind_once_and_are_bounded():
    tally, change = OverwriteTally(), change_of(numbers(a=1, b=1, c=1, d=1), numbers(a=2, d=1, e=1) | {"b": {"S": ""}})
    assert tally.new_replacement(change) == """'a' in {"id":{"S":"k"}}"""
    tally.add(change)
    assert tally.new_replacement(change) == ""
    tally.add(change_of(numbers(a=1), numbers(a=3)))
    assert [each.removeprefix("Warning: the backfill ") for each in tally.warnings(7)] == [
        """removes 'c' in 1 of 7 items checked, such as {"id":{"S":"k"}}.""",
        """replaces values of 'a' in 2 of 7 items checked, such as {"id":{"S":"k"}}.""",
        """replaces values of 'b' in 1 of 7 items checked, such as {"id":{"S":"k"}}.""",
        """changes the type of 'b' in 1 of 7 items checked, such as {"id":{"S":"k"}}, from N to S.""",
    ]
    tally.add(change_of(numbers(**{f"x{each}": 1 for each in range(99)}), {}))
    assert len(tally.warnings(7)) == WARNINGS_MAX + 1


@pytest.mark.parametrize(
    ("description", "count"),
    [
        ({}, 0),
        ({"Replicas": [{"RegionName": "here"}]}, 0),
        ({"Replicas": [{"RegionName": "there"}]}, 1),
        ({"Replicas": [{"RegionName": "there", "ReplicaStatus": "CREATION_FAILED"}]}, 0),
        ({"Replicas": [{"RegionName": "there"}], "MultiRegionConsistency": "STRONG"}, 0),
    ],
)
def test_only_eventual_replicas_elsewhere_get_a_warning(description, count):
    assert bool(replication_risk(eventual_regions(description), "here")) == count


def step(old, new):
    return UndoRecord(KEY, numbers(**old), numbers(**new))


WITHDRAWN = UndoRecord(KEY, withdrawn=True)


@pytest.mark.parametrize(
    ("records", "now", "restored"),
    [
        ([step({"a": 1, "b": 1}, {"a": 2, "c": 2})], {"a": 2, "c": 2, "d": 5}, {"a": 1, "b": 1, "d": 5}),
        ([step({"a": 1, "b": 1}, {"a": 2, "c": 2})], {"b": 7, "c": 2}, {"b": 7}),
        ([step({}, {"a": 2}), WITHDRAWN], {"a": 2}, {"a": 2}),
        ([step({}, {"a": 1}), step({"a": 1}, {"a": 2}), WITHDRAWN], {"a": 1}, {}),
        ([step({}, {"a": 1}), step({"a": 1}, {"a": 2})], {"a": 2}, {}),
        ([step({"a": 1}, {"a": 100}), step({"a": 7}, {"a": 700})], {"a": 700}, {"a": 7}),
        ([step({"a": 1}, {"a": 100}), step({"a": 7}, {"a": 700})], {"a": 100}, {"a": 100}),
        ([step({}, {"a": 1, "b": 1}), step({}, {"b": 1})], {"a": 1, "b": 1}, {}),
    ],
)
def test_only_the_backfills_own_values_are_restored(records, now, restored):
    restoration = ItemRestoration(records, whole_item=False)
    assert restoration(numbers(**now)).item == restoration(numbers(**restored)).item == numbers(**restored)


def write_file(path, *keys, subject=SUBJECT, size_min=0):
    with closing(UndoFile(path, is_writable=True)) as file:
        file.prepare(subject, size_min, is_function=False)
        for each in keys:
            file.add(change_of(numbers(a=1), numbers(a=2), {"id": {"S": each}}))


def keys_in(path):
    with closing(UndoFile(path, is_writable=False)) as file, closing(UndoIndex(file)) as index:
        return "".join(sorted(each["id"]["S"] for each in index.keys()))  # noqa: SIM118


def test_a_file_cut_anywhere_keeps_its_whole_lines_and_can_be_continued(tmp_path, monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda _: None)
    monkeypatch.setattr(undo_file, "sync_data", lambda _: None)
    write_file(path := tmp_path / "undo", "a", "é")
    whole = path.read_bytes()
    for size in (at for at in range(len(whole)) if at % 16 == 0 or b"\n" in whole[max(0, at - 17) : at + 3]):
        path.write_bytes(whole[:size])
        write_file(path, "b")
        assert keys_in(path) == ["b", "b", "ab", "abé"][whole[: size + 1].count(b"\n")], size


def test_a_flipped_bit_never_changes_a_record(tmp_path):
    write_file(path := tmp_path / "undo", "a", "b")
    whole = path.read_bytes()
    for at in range(len(whole)):
        path.write_bytes(whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :])
        with pytest.raises(CommandError, match="is damaged"):
            keys_in(path)
    path.write_bytes(b"\xef\xbb\xbf" + whole.replace(b"\n", b"\r\n\r\n"))
    assert keys_in(path) == "ab"
    path.write_bytes(whole.replace(b"\n", b"\r"))
    with pytest.raises(CommandError, match="is damaged"):
        write_file(path)
    path.write_bytes(whole.replace(b'"undo_format":1', b'"undo_format":2'))
    with pytest.raises(CommandError, match="newer version"):
        keys_in(path)


def test_another_file_is_left_as_it_is(tmp_path):
    write_file(path := tmp_path / "undo", "a")
    (other := tmp_path / "notes").write_text("{}")
    contents = path.read_bytes(), other.read_bytes()
    for file, options, text in (
        (path, {"subject": replace(SUBJECT, transform="other")}, "another transform"),
        (path, {"subject": replace(SUBJECT, table_id="other")}, "an earlier table"),
        (path, {"size_min": len(contents[0]) + 1}, "lacks changes"),
        (other, {}, "not the start of an undo file"),
        (tmp_path, {}, "not a regular file"),
    ):
        with pytest.raises(CommandError, match=text):
            write_file(file, "b", **options)
    with closing(UndoFile(path, is_writable=True)), pytest.raises(CommandError, match="Another command"):
        keys_in(path)
    assert (path.read_bytes(), other.read_bytes()) == contents


@pytest.mark.parametrize("failing", ["write", "sync"])
def test_nothing_follows_a_failure_of_the_disk(tmp_path, monkeypatch, failing):
    def fail(descriptor, data=b""):
        write(descriptor, data[:9])
        raise OSError(errno.ENOSPC, "No space left on device")

    write, change = os.write, change_of({}, numbers(a=1))
    write_file(path := tmp_path / "undo", "a")
    with closing(UndoFile(path, is_writable=True)) as file:
        file.prepare(SUBJECT, 0, is_function=False)
        size = file.size
        with monkeypatch.context() as patch:
            patch.setattr(*((os, "write") if failing == "write" else (undo_file, "sync_data")), fail)
            with pytest.raises(CommandError, match="No space left"):
                file.add(change)
        with pytest.raises(CommandError, match="No space left"):
            file.add(change)
        assert file.size == size
    assert keys_in(path) == {"write": "a", "sync": "ak"}[failing]


@pytest.fixture
def scripted(monkeypatch):
    """A client that gets these responses in turn, and whose pauses move the clock."""

    def make(*responses):
        def respond(*_):
            if isinstance(response := left.pop(0), Exception):
                raise response
            return json.dumps(response).encode()

        left, waits = list(responses), []
        monkeypatch.setattr(DynamoClient, "_try", respond)
        monkeypatch.setattr(described_table, "time", SimpleNamespace(monotonic=lambda: len(waits)))
        operations, advice = (*READS, *WRITES), {"signing_advice": "", "throttling_advice": ""}
        return EndpointClient(None, lambda: {"AWS_REGION": "here"}, operations, waits.append, **advice)

    return make


@pytest.mark.parametrize(
    ("first", "withdrawals"), [([], 1), ([ApiError("ThrottlingException", "slow")], 1), ([unavailable("lost")], 0)]
)
def test_a_change_is_withdrawn_only_if_no_attempt_can_have_been_applied(scripted, first, withdrawals):
    client = scripted(*first, ApiError("ConditionalCheckFailedException", "no"), {"Item": KEY | numbers(a=5)})
    planner, withdrawn = ChangePlanner(TABLE, TemplateTransform([], ["a=0"], if_missing=True), allow_removal=False), []
    table = PacedTable(client, "shop", 10**9, 10**9, lambda _: None)
    assert table.write(planner.plan(KEY), planner, WriteHooks(not_applied=withdrawn.append)).verdict == "unchanged"
    assert len(withdrawn) == withdrawals


def statement_errors(*codes):
    return {"Responses": [{"Error": {"Code": code}} if code else {} for code in codes]}


REFUSED, THEIRS, OURS = ApiError("ConditionalCheckFailedException", "no"), numbers(a=5), numbers(a=0)


@pytest.mark.parametrize(
    ("responses", "verdict", "records", "units"),
    [
        ([statement_errors("", "") | {"ConsumedCapacity": [{"CapacityUnits": 5}]}], "changed", 1, 5),
        ([statement_errors("", "ConditionalCheckFailed"), {"Item": KEY | OURS}], "unchanged", 0, 2),
        ([statement_errors("", "TransactionConflict"), {"Item": KEY}, {}], "changed", 1, 3),
        ([statement_errors("", "ThrottlingError"), {}], "changed", 1, 2),
        ([statement_errors("", "ValidationError"), ApiError("ValidationException", "large")], "failed", 0, 1),
        ([statement_errors("", "InternalServerError"), REFUSED, {"Item": KEY | OURS}], "changed", 1, 2),
        ([statement_errors("", "NewCode"), REFUSED, {"Item": KEY | THEIRS}], "unchanged", 1, 2),
        ([unavailable("lost"), statement_errors("", "ConditionalCheckFailed"), {"Item": KEY | OURS}], "changed", 1, 2),
        ([ApiError("AccessDeniedException", "no"), {}, {}], "changed", 1, 2),
    ],
)
def test_a_statement_ends_as_its_update_would(scripted, responses, verdict, records, units):
    """`records` are those of the second item that are not withdrawn."""
    client, added, withdrawn = scripted(*responses), [], []
    client.is_trizone = True
    planner = ChangePlanner(TABLE, TemplateTransform([], ["a=0"], if_missing=True), allow_removal=False)
    hooks = WriteHooks(
        lambda *changes: added.extend(each.key for each in changes),
        lambda *changes: withdrawn.extend(each.key for each in changes),
    )
    table = PacedTable(client, "shop", 10**9, 10**9, lambda _: None)
    outcomes = table.write_all([planner.plan({"id": {"S": "other"}}), planner.plan(KEY)], planner, hooks)
    assert [each.verdict for each in outcomes] == ["changed", verdict]
    assert (added.count(KEY) - withdrawn.count(KEY), sum(each.units for each in outcomes)) == (records, units)
    is_denied = getattr(responses[0], "type", "") == "AccessDeniedException"
    assert table.batch_size() == (1 if is_denied else 25)


@pytest.mark.parametrize(("is_trizone", "limit", "size"), [(True, 9, 1), (True, 120, 12), (False, 9_000, 1)])
def test_batches_go_only_to_trizone_and_keep_the_pace(scripted, is_trizone, limit, size):
    client = scripted()
    client.is_trizone = is_trizone
    assert PacedTable(client, "shop", limit, limit, lambda _: None).batch_size() == size


def test_a_retry_does_not_reach_a_table_that_was_created_again_during_its_pause(scripted):
    schema = {"TableName": "shop", "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}]}
    schema |= {"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
    old, new = ({"Table": schema | {"TableId": each}} for each in "ab")
    described_table.DescribedTable(client := scripted(old, old, {}, unavailable("down"), new), "shop")
    assert client.call("UpdateItem") == {}
    with pytest.raises(described_table.TableRecreatedError):
        client.call("UpdateItem")
