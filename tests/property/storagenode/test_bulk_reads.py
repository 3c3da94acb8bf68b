"""Reads in bulk give the same bytes as plain definitions, which decode one whole item after another."""

import random
from collections import Counter
from decimal import Decimal
from itertools import accumulate

import orjson
import pytest

from tests.support.plain_reads import at, passes, projected
from tests.support.samples.partition import TABLE, Leader, item, key
from tests.support.samples.random_items import NAMES, random_condition, random_members, random_path, random_value
from tests.support.samples.schemas import LABEL, read, streamed
from trizone.api.partiql import columns
from trizone.api.partiql.parse import parse
from trizone.cluster.runtime.steps import at_once
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import number
from trizone.dynamo.expressions import lazy_item, stored_values, tree
from trizone.dynamo.expressions.condition import holds
from trizone.dynamo.item import item_size
from trizone.dynamo.values import dump
from trizone.storagenode.state import filters, query
from trizone.storagenode.state.changes import streams
from trizone.storagenode.state.filters import ItemFilter
from trizone.storagenode.state.query import PartitionPage, reply_of

SEEDS = range(4)


@pytest.fixture(params=SEEDS)
def dice(request, monkeypatch):
    """Seeded randomness. Odd seeds lower all thresholds, so that small items take the paths of large ones."""
    if request.param % 2:
        monkeypatch.setattr(filters, "STEP_BYTES", 300)
        monkeypatch.setattr(stored_values, "TYPED_BYTES_MIN", 0)
        monkeypatch.setattr(lazy_item, "EAGER_SYNTAX_BYTES_MAX", 0)
        monkeypatch.setattr(columns, "STEP_CELLS", 7)
        monkeypatch.setattr(query, "SLICE_ROWS", 5)
        monkeypatch.setattr(streams, "SLICE_BYTES", 3_000)
    return random.Random(request.param)


def similar_items(dice, count):
    """Items that share most attributes, so that a condition made for one holds for several."""
    shared = random_members(dice)
    return [item("a", sk, **shared | dict(list(random_members(dice).items())[:4])) for sk in range(count)]


def random_filter(dice, sample, values):
    """Any kind of condition, with values that are often a part of what the sample has."""
    if dice.random() < 0.4:
        left, right = (random_filter(dice, sample, values) for _ in range(2))
        return dice.choice([tree.And(left, right), tree.And(left, right), tree.Or(left, right), tree.Not(left)])
    if dice.random() < 0.3:
        return random_condition(dice, sample, values)
    path, other, value = random_path(dice, sample), random_path(dice, sample), tree.Value(len(values))
    found = at(sample, path.steps) or random_value(dice)
    parts = [found, {"S": next(iter(found))}, {"N": "2"}, *found.get("L", [])]
    parts.append({"S": found.get("S", "")[: dice.randrange(4)]})
    parts += [{"S": text} for text in found.get("SS", [])]
    values.append(dice.choice(parts))
    operand = dice.choice([path, path, tree.Size(path)])
    comparison = tree.Compare(dice.choice(["=", "<>", "<", "<=", ">", ">="]), operand, dice.choice([value, other]))
    functions = [tree.BeginsWith(path, value), tree.Contains(path, value), tree.AttributeType(path, value)]
    return dice.choice([comparison, *functions, tree.In(operand, (other, value)), tree.AttributeExists(path)])


def random_projection(dice, sample):
    """Paths that do not overlap, though several may begin with the same name."""
    kept = []
    for steps in [random_path(dice, sample).steps for _ in range(dice.randint(1, 8))]:
        if not any(steps[: len(other)] == other or other[: len(steps)] == steps for other in kept):
            kept.append(steps)
    return tuple(map(tree.Path, kept))


def filled(items):
    leader = Leader()
    for each in items:
        leader.put(each)
    leader.apply()
    return leader


def finished_page(leader, request):
    """Return the page, and the number of calls that it took."""
    page, calls = PartitionPage(), 1
    while not leader.partition.query_slice(request, page):
        calls += 1
    return page, calls


def test_pages(dice):
    seen = Counter()
    for _ in range(8):
        items = similar_items(dice, 16)
        leader = filled(items)
        for _ in range(60):
            values = []
            condition = random_filter(dice, dice.choice(items), values) if dice.random() < 0.8 else None
            paths = random_projection(dice, dice.choice(items)) if dice.random() < 0.6 else ()
            request = storage_pb2.Query(
                filter=tree.encode(condition) if condition else b"",
                values=orjson.dumps(values),
                projection=tree.encode(paths) if paths else b"",
                count_only=dice.random() < 0.1,
                reverse=dice.random() < 0.5,
                limit=dice.choice([0, 0, 5, 11, 16]),
                max_bytes=dice.choice([0, 0, dice.randrange(1, 20_000)]),
            )
            scanned, size, is_cut = [], 0, False
            for each in items[:: -1 if request.reverse else 1]:
                scanned.append(each)
                size += item_size(each)
                if is_cut := len(scanned) == request.limit or 0 < request.max_bytes < size:
                    break
            passed = [each for each in scanned if condition is None or passes(condition, each, values)]
            assert [each for each in scanned if condition is None or holds(condition, each, values)] == passed
            shown = [dump(projected(each, paths) if paths else each) for each in passed]

            page, _ = finished_page(leader, request)
            reply = reply_of(page, TABLE)
            assert page.rows == (b"" if request.count_only else b",".join(shown))
            assert (reply.count, reply.scanned_count, reply.size) == (len(passed), len(scanned), size)
            assert reply.last_key_attributes == (dump(item("a", scanned[-1]["sk"]["N"])) if is_cut else b"")
            seen[bool(passed), len(passed) < len(scanned)] += 1
    assert min(seen[False, True], seen[True, True], seen[True, False]) > 50


def test_projected_gets(dice):
    items = similar_items(dice, 12)
    leader = filled(items[::2])
    keys = [key("a", sk) for sk in range(len(items))]
    for _ in range(100):
        paths = random_projection(dice, dice.choice(items))
        expected = [b"" if sk % 2 else dump(projected(each, paths)) for sk, each in enumerate(items)]
        assert leader.partition.get_each(keys, 1 << 20, tree.encode(paths), consistent=True)[1] == expected
        assert leader.partition.get(storage_pb2.Get(key=keys[0], projection=tree.encode(paths))).item == expected[0]


def test_columns_of_a_select(dice):
    select = parse("SELECT sk, a.ab, a.M.a, M[0], M[1].S, S[0][1] FROM t").statement
    items = similar_items(dice, 200)
    chunks = [b",".join(map(dump, items[start : start + 70])) for start in range(0, len(items), 70)]
    cells = [[at(each, path.steps) for path in select.projection] for each in items]
    rows = [{name: cell for name, cell in zip(select.names, row, strict=True) if cell} for row in cells]
    assert at_once(columns.rows(select, chunks)) == b",".join(map(dump, rows))
    assert len(set(map(tuple, rows))) > 1


@pytest.mark.parametrize("view", ["KEYS_ONLY", "NEW_IMAGE", "OLD_IMAGE", "NEW_AND_OLD_IMAGES"])
def test_stream_records(dice, view):
    leader, stored, expected = Leader(table=streamed(view)), {}, []
    for _ in range(150):
        keys = item(dice.choice(NAMES[:8]), dice.choice([0, -150]))
        old = stored.get(dump(keys))
        new = stored[dump(keys)] = dice.choice([None, old, keys | random_members(dice), keys | random_members(dice)])
        leader.put(new) if new else leader.delete(keys["pk"]["S"], int(keys["sk"]["N"]))
        leader.apply()
        if old != new:
            images = [old if "OLD" in view else None, new if "NEW" in view else None]
            size = sum(map(item_size, filter(None, [keys, *images])))
            event = "INSERT" if not old else "MODIFY" if new else "REMOVE"
            expected.append((event, size, dump(keys), *[dump(each) if each else b"" for each in images]))
    place = (0, 0)
    while expected:
        limit, max_bytes = dice.choice([1, 9, 1_000]), dice.choice([1, 500, 20_000])
        reply = read(leader, place=place, limit=limit, max_bytes=max_bytes)
        totals = accumulate(len(b"".join(record[2:])) for record in expected[:limit])
        count = max(1, sum(total <= max_bytes for total in totals))
        events = storage_pb2.StreamRecord.Event
        found = [(events.Name(one.event), one.size, one.keys, one.old_image, one.new_image) for one in reply.records]
        assert found == expected[:count]
        place, expected = (reply.next_position, reply.next_number), expected[count:]


def test_numbers_that_round_to_one_float_keep_their_order(dice):
    for _ in range(500):
        shared = dice.choice(["", "-"]) + str(dice.randrange(1, 10 ** dice.randint(1, 36)))
        power = dice.randint(-130, 85)
        left, right = (number.normalise(f"{shared}{dice.randrange(20)}e{power}") for _ in range(2))
        assert number.compare(left, right) == Decimal(left).compare(Decimal(right))


def test_a_filter_decodes_only_what_it_names():
    """The number is valid JSON, but too large to decode."""
    body = b'{"a":{"M":{"b":{"L":[1e999,{"N":"1"}]},"c":1e999}},"d":1e999}'
    condition = tree.Compare("<", tree.Path(("a", "b", 1)), tree.Value(0))
    assert at_once(ItemFilter(condition, [{"N": "2"}]).passing([body], 0)) == [body]


@pytest.mark.parametrize(("rows", "elements"), [(100, 1), (1, 20_000)], ids=["many rows", "a large value"])
def test_a_long_filter_takes_many_steps_on_the_rows_as_they_were_read(rows, elements):
    items = [item("a", sk, v={"L": [{"N": "1"}] * elements}) for sk in range(rows)]
    lacks = tree.Not(tree.Contains(tree.Path(("v",)), tree.Value(0)))
    request = storage_pb2.Query(filter=tree.encode(tree.balanced(tree.And, [lacks] * 100)), values=b'[{"N":"2"}]')
    leader, page = filled(items), PartitionPage()
    assert finished_page(leader, request)[1] >= (100 if elements > 1 else 4)
    assert not leader.partition.query_slice(request, page)
    assert page.held_bytes >= sum(len(dump(each)) for each in items)
    leader.put(item("a", 0, v={"L": [{"N": "2"}]}))
    leader.apply()
    while not leader.partition.query_slice(request, page):
        pass
    assert page.items == list(map(dump, items))


def test_an_item_of_very_many_values_is_read_and_projected_in_separate_steps():
    leader = filled([item("a", 0, v={"L": [{"S": ""}] * 40_000})])
    page, calls = finished_page(leader, storage_pb2.Query(projection=tree.encode((tree.Path(("v", 7)),))))
    assert (page.rows, calls) == (b'{"v":{"L":[{"S":""}]}}', 2)


IDS = [f"{number:036}" for number in range(1_000)]


@pytest.mark.parametrize(
    ("condition", "value"),
    [
        (tree.Contains(tree.Value(0), tree.Path(("id",))), {"SS": IDS}),
        (tree.Contains(tree.Value(0), tree.Path(("id",))), {"L": [{"S": each} for each in IDS]}),
        (tree.Contains(tree.Path(("ids",)), tree.Value(0)), {"M": {each: {"N": "1"} for each in IDS}}),
        (tree.Compare("<>", tree.Path(("id",)), tree.Value(0)), {"S": "x" * 200_000}),
    ],
    ids=["in a set", "in a list", "a map in a list", "unequal"],
)
def test_a_large_value_in_a_filter_takes_few_steps_and_is_encoded_once(condition, value, monkeypatch):
    """A busy node pauses between the steps of a read."""
    bodies = [dump({"id": {"S": each}, "ids": {"L": [{"S": each}]}}) for each in IDS[: query.SLICE_ROWS]]
    encoded = []
    monkeypatch.setattr(filters, "dump_encoded", lambda each: encoded.append(each) or stored_values.dump_encoded(each))
    assert len(list(ItemFilter(condition, [value]).passing(bodies, 0))) <= 5
    assert all("S" in each for each in encoded)


def test_a_large_transaction_is_projected_in_steps_from_the_rows_of_one_moment():
    leader = filled(item("a", sk, v={"S": "x" * 400_000}, n={"N": "1"}) for sk in range(5))
    gets = [storage_pb2.Get(key=key("a", sk), projection=tree.encode((tree.Path(("n",)),))) for sk in range(6)]
    found = leader.partition.transact_get(storage_pb2.TransactGet(gets=gets))
    assert not found.step()
    leader.put(item("a", 4, n={"N": "2"}))
    leader.apply()
    assert found.step()
    assert [each.item.item for each in found.reply.reads] == [b'{"n":{"N":"1"}}'] * 5 + [b""]


def test_a_slice_of_a_stream_is_bounded_by_the_rows_that_it_reads():
    leader = Leader(table=streamed("KEYS_ONLY"))
    for sk in range(4):
        leader.put(item("a", sk, v={"S": "x" * 300_000}))
    leader.apply()
    request = storage_pb2.ReadStream(label=LABEL, limit=1_000, max_bytes=1 << 20)
    arguments = leader.store, request, streamed("KEYS_ONLY"), leader.partition.readers.streams
    reply = streams.begin(*arguments)
    assert not streams.read_slice(*arguments, reply)
    assert len(reply.records) == 2
