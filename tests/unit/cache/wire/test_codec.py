"""Values, keys and expressions on the wire. tests/clients checks the formats against AWS's clients."""

import sys
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.fakes.dax import decoded
from tests.support.samples.value_strategies import binaries, names, numbers, texts, values
from tests.support.tiers import examples
from trizone.cache.wire.cbor import MORE, CborReader, Tagged, WireError, write
from trizone.cache.wire.expressions import Printer, path_tree, read_paths
from trizone.cache.wire.keys import read_key, wire_key
from trizone.cache.wire.pace import Pace
from trizone.cache.wire.requests import Decoder
from trizone.cache.wire.results import ITEMS, Encoder, projected
from trizone.cache.wire.values import list_id, read_number, read_values, wire_number, wire_value
from trizone.cluster.runtime.steps import at_once
from trizone.dynamo.errors import ApiError

few = examples(40)
SORTED = (("p", "S"), ("c", "N"))
EXISTS = [11, [18, "a"]]


def test_examples_of_rfc_8949():
    for text, value in {
        "17": 23, "1818": 24, "3903e7": -1000, "1a000f4240": 10**6, "1bffffffffffffffff": 2**64 - 1,
        "c349010000000000000000": -(2**64) - 1, "fb3ff199999999999a": 1.1, "62c3bc": "ü", "f6": None,
        "a26161016162820203": {"a": 1, "b": [2, 3]}, "c48221196ab3": Tagged(4, [-2, 27315]),
    }.items():  # fmt: skip
        assert (write(value).hex(), decoded(bytes.fromhex(text))) == (text, [value])
    assert decoded(bytes.fromhex("f93e00 fa47c35000 bf61610161629f0203ffff")) == [1.5, 1e5, {"a": 1, "b": [2, 3]}]


@few
@given(values)
def test_a_value_survives_the_wire_byte_by_byte(value):
    data = write(at_once(wire_value(value, Pace())))
    reader, taken = CborReader(size_max=len(data), count_max=len(data), depth_max=64), MORE
    for byte in data:
        assert taken is MORE
        reader.feed(bytes([byte]))
        taken = reader.take()
    assert at_once(read_values([taken], Pace())) == [value]
    with pytest.raises(WireError, match="cut off"):
        decoded(b"\x81" + data[:-1])


def test_a_waiting_reader_keeps_only_unread_bytes():
    reader = CborReader(size_max=1 << 30, count_max=9, depth_max=1)
    reader.feed(write(bytes(1 << 20)) + b"\x19")
    assert (len(reader.take()), reader.take()) == (1 << 20, MORE)
    assert sys.getsizeof(reader._data) < 1000


@few
@given(st.fixed_dictionaries({"S": texts, "N": numbers, "B": binaries}))
def test_keys_of_every_schema_survive_the_wire(contents):
    for kinds in [first + second for first in "SNB" for second in ("", *"SNB")]:
        schema = tuple(zip("pc", kinds, strict=False))
        key = {name: {kind: contents[kind]} for name, kind in schema}
        assert read_key(schema, wire_key(schema, key)) == key


@few
@given(st.lists(numbers, min_size=2, max_size=6))
def test_numeric_sort_keys_sort_by_value(some):
    assert sorted(some, key=lambda c: wire_key(SORTED, {"p": {"S": "a"}, "c": {"N": c}})) == sorted(some, key=Fraction)


@pytest.mark.parametrize(
    "data", [b"", b"\x61a", b"\x01\x80", b"\x61a\xc1", b"\x61atext", b"\x61a\xfe\xff\xff\xff\xff\x1c\0\0"]
)
def test_a_key_that_does_not_fit_is_refused(data):
    with pytest.raises(ApiError):
        read_key(SORTED, data)


def test_a_float_stands_for_its_shortest_text():
    assert [read_number(value) for value in (0.1, -1.25, 1.0, -0.0, 1e-7)] == ["0.1", "-1.25", "1", "0", "0.0000001"]


@pytest.mark.parametrize(
    "value", [float("nan"), float("inf"), 10**38 + 1, Tagged(4, [10**300, 1]), Tagged(4, [-131, 1])]
)
def test_a_number_beyond_dynamodb_is_refused(value):
    with pytest.raises(ApiError):
        read_number(value)


def test_digits_that_javascript_cannot_read_as_an_integer_get_a_tag():
    assert wire_number("-900719925474099.2") == bytes.fromhex("c4 82 20 c3 47 1fffffffffffff")


def test_ids_of_lists_differ_and_are_exact_in_javascript():
    ids = {list_id(each) for each in (["a", "b"], ["b", "a"], ["ab"], ["a,b"], ["a\0b"])}
    assert (len(ids), list_id([])) == (5, 1)
    assert all(1 < each < 2**53 for each in ids)


def test_the_last_of_two_conditions_counts():
    (options,) = decoded(b"\xbf" + write(4, "attribute_exists(a)", 4, write([1, EXISTS, []])) + b"\xff")
    assert at_once(Decoder().options(options))[0]["ConditionExpression"] == "attribute_exists(#0)"


@few
@given(names | st.sampled_from(["a.b", "a[0]", "#1", ":0", "{}", "a REMOVE b"]))
def test_names_and_values_never_reach_the_text(name):
    printer = Printer()
    assert printer.update([1, [[19, [18, name, Tagged(3324, 2), name], [17, 0]]], [name]]) == "SET #0[2].#0=:0"
    assert printer.condition([1, [0, [18, name], [17, 0]], [True]]) == "#0=:1"
    placeholders = at_once(printer.placeholders(Pace()))
    assert list(placeholders.values()) == [{"#0": name}, {":0": {"S": name}, ":1": {"BOOL": True}}]


def test_parentheses_keep_the_tree():
    text = Printer().condition([1, [7, [6, [7, EXISTS, EXISTS], [8, [6, EXISTS, EXISTS]]], [8, EXISTS]], []])
    assert text.replace("attribute_exists(#0)", "a") == "(a OR a) AND NOT (a AND a) OR NOT a"


def test_trees_are_limited_as_their_texts_are():
    paths = [[18, "a", str(number)] for number in range(1025)]
    assert len(read_paths([1, paths[1:]])) == 1024
    with pytest.raises(ApiError, match="Expression size"):
        read_paths([1, paths])
    with pytest.raises(ApiError, match="Expression size"):
        Printer().condition([1, [10, paths[0], paths], []])


def test_a_projection_numbers_the_paths_that_have_values():
    item = {"l": {"L": [{"S": "x"}, {"M": {"0": {"NULL": True}}}]}, "m": {"M": {"0": {"S": "y"}}}, "s": {"S": "z"}}
    tree = path_tree((("s",), ("l", 2), ("l", 1, "0"), ("m", 0), ("l", 0, 0)))
    found = at_once(projected(item, tree, Pace()))
    assert decoded(write(found)) == [{0: "z", 2: None}]


def test_a_page_costs_its_items_plus_its_paths():
    lookups = []

    class Name(str):
        __slots__ = ()

        def __hash__(self):
            lookups.append(self)
            return super().__hash__()

    paths = tuple((Name(number),) for number in range(100))
    response = {"Count": 100, "ScannedCount": 100, "Items": [{Name(7): {"S": "x"}}] * 100}
    page = at_once(Encoder().page(SORTED, response, paths, of_index=False))
    assert decoded(write(page[ITEMS])) == [[{7: "x"}] * 100]
    assert len(lookups) < 1000
