"""Reads and writes that decode only the named attributes give the same results as those that decode whole items."""

import lzma
import random
import re
import sys
from collections import Counter
from itertools import islice
from pathlib import Path

import orjson
import pytest

from tests.support.samples.random_items import NAMES, random_condition, random_members, random_path
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.expressions import lazy_item, tree
from trizone.dynamo.expressions.condition import holds
from trizone.dynamo.expressions.excerpt import dump_excerpt
from trizone.dynamo.expressions.lazy_item import LazyItem, view_of
from trizone.dynamo.expressions.prefilter import prefilter
from trizone.dynamo.expressions.projection import paths_of, project, projector
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size
from trizone.dynamo.values import dump, load
from trizone.storagenode.state.writes.evaluation import Changed, OldItem, Refused, decide_update

SEEDS = range(3)
CASES = 500


@pytest.fixture(autouse=True)
def _small_items_are_lazy(monkeypatch):
    monkeypatch.setattr(lazy_item, "EAGER_SYNTAX_BYTES_MAX", 0)


def stored(item):
    return OldItem(codec.encode(b"key", dump(item), (0, 0, item_size(item), 0, 0)), item_size(item))


@pytest.mark.parametrize("seed", SEEDS)
def test_conditions_and_projections(seed):
    dice, seen = random.Random(seed), Counter()
    for _ in range(CASES):
        item, values = random_members(dice), []
        body = dump(item)
        # Names must be new strings from the wire: one that was encoded before has its UTF-8 cached.
        condition = tree.decode_condition(tree.encode(random_condition(dice, item, values)))
        paths = tuple(random_path(dice, item, name) for name in dice.sample(NAMES, 3))
        view = view_of(body, item_size(item))
        assert type(view) is LazyItem
        passes = holds(condition, item, values)
        assert holds(condition, view, values) == passes
        assert project(paths, view) == project(paths, item)
        assert dict(view) == item
        may_pass = prefilter(condition, values)
        seen[passes, may_pass is None or may_pass([body], item_size(item)) == [body]] += 1
    assert set(seen) == {(True, True), (False, True), (False, False)}


@pytest.mark.parametrize(("text", "outcome"), [("é", Changed), ("éx", Refused)])
def test_the_size_limit_counts_undecoded_attributes(text, outcome):
    action = tree.Set(tree.Path(("b",)), tree.Value(0))
    update = storage_pb2.Update(tree=tree.encode((action,)), values=orjson.dumps([{"S": text}]))
    assert type(decide_update(update, stored({"a": {"S": "x" * (ITEM_SIZE_MAX - 4)}}))) is outcome


@pytest.mark.parametrize(
    ("item", "may_pass"),
    [
        ({"n": {"N": "9"}}, True),
        ({"n": {"N": "1"}}, False),
        ({"a": {"S": '"n":{"N":"9"}'}}, False),
        ({"a": {"M": {"n": {"N": "1"}}}, "n": {"N": "9"}}, True),
        ({'a"n': {"N": "1"}, "n": {"N": "9"}}, True),
    ],
)
def test_a_namesake_hides_no_attribute_from_a_prefilter(item, may_pass):
    above_five = prefilter(tree.Compare(">", tree.Path(("n",)), tree.Value(0)), [{"N": "5"}])
    assert bool(above_five([dump(item)], item_size(item))) is may_pass


def test_names_keep_their_canonical_spelling_and_order():
    codes = [*range(0x2100), *range(0xFF00, 0x10100), sys.maxunicode]
    item = {chr(code): {"NULL": True} for code in reversed(codes)}
    assert projector(paths_of(list(item)))([dump(item)]) == [dump(item)]


def test_unnamed_values_are_not_decoded():
    """The number is valid JSON, but too large to decode."""
    body = b'{"a":{"M":{"b":{"N":"1"},"c":1e999}},"b":{"N":"2"},"d":1e999}'
    assert view_of(body)["b"] == {"N": "2"}
    assert projector((tree.Path(("a", "b")),))([body]) == [b'{"a":{"M":{"b":{"N":"1"}}}}']


def items_in(files):
    """Yield the body and stored size of each item in these bytes, by looking for a header before a JSON object."""
    for found in re.finditer(rb'(?s)\x01\x00..(...\x00).{13}\x00{3}.{4}(\{"[^\x00-\x1f]*\}\})', files):
        try:
            load(found[2])
        except orjson.JSONDecodeError:  # cut off, or partly overwritten
            continue
        yield found[2], int.from_bytes(found[1], "little")


@pytest.mark.slow
@pytest.mark.parametrize("archive", ["49acb17/data/small", "288832b/data/split", "81e4d903/data/strong"])
def test_releases_stored_the_same_json_and_sizes(archive):
    """A filter's byte search relies on the JSON, and an update on the size."""
    with lzma.open(Path(__file__).parents[2] / "released" / f"{archive}.tar.xz") as file:
        rows = set(islice(items_in(file.read(256 << 20)), 50_000))
    assert len(rows) > 100
    for body, size in rows:
        assert dump(load(body)) == dump_excerpt(view_of(body, size).encoded) == body
        assert item_size(load(body)) == size
