"""The cache encodes items in one pass. These tests compare that with a plain definition, which first builds a tree."""

import base64
import random
from decimal import Decimal
from hashlib import blake2b

import pytest

from bench.cost.bytecodes import BytecodeCounter
from bench.width.shapes import Shapes
from tests.support.fakes.dax import decoded
from tests.support.samples.random_items import NAMES, random_members
from trizone.cache.wire import cbor
from trizone.cache.wire.cbor import Tagged
from trizone.cache.wire.pace import Pace
from trizone.cache.wire.results import ITEMS, Encoder
from trizone.cache.wire.values import wire_value
from trizone.cluster.runtime.steps import at_once
from trizone.dynamo.number import normalise

SCHEMA = (("p", "S"), ("c", "S"))
SET_TAGS = {"SS": 3321, "NS": 3322, "BS": 3323}
EDGES = [edge + offset for edge in (24, 2**8, 2**16, 2**32, 2**53, 2**64) for offset in (-2, -1, 0, 1)]


def plain_head(major, argument):
    """RFC 8949, section 3, with the shortest argument."""
    if argument < 24:
        return bytes([32 * major + argument])
    code, width = next((24 + power, 2**power) for power in range(4) if argument < 256 ** (2**power))
    return bytes([32 * major + code]) + argument.to_bytes(width)


def plain_bytes(tree):
    match tree:
        case None | bool():
            return {False: b"\xf4", True: b"\xf5", None: b"\xf6"}[tree]
        case int():
            major, magnitude = (1, -1 - tree) if tree < 0 else (0, tree)
            if magnitude >= 2**64 or tree == -(2**53):
                return plain_bytes(Tagged(2 + major, magnitude.to_bytes(64).lstrip(b"\0")))
            return plain_head(major, magnitude)
        case bytes():
            return plain_head(2, len(tree)) + tree
        case str():
            return plain_head(3, len(tree.encode())) + tree.encode()
        case list():
            return plain_head(4, len(tree)) + b"".join(map(plain_bytes, tree))
        case dict():
            return plain_head(5, len(tree)) + b"".join(plain_bytes(part) for pair in tree.items() for part in pair)
    return plain_head(6, tree.tag) + plain_bytes(tree.value)


def plain_number(text):
    if "." not in text and abs(int(text)) < 2**53:
        return int(text)
    exponent, digits = Decimal(text).as_tuple().exponent, int(text.replace(".", ""))
    if len(str(abs(digits))) > 38:
        while digits % 10 == 0:
            exponent, digits = exponent + 1, digits // 10
    return Tagged(4, [exponent, digits])


def plain_tree(value):
    ((kind, content),) = value.items()
    if kind in SET_TAGS:
        return Tagged(SET_TAGS[kind], [plain_tree({kind[0]: member}) for member in content])
    if kind == "L":
        return [plain_tree(member) for member in content]
    if kind == "M":
        return {name: plain_tree(member) for name, member in content.items()}
    return {"S": str, "N": plain_number, "B": base64.b64decode, "BOOL": bool, "NULL": lambda _: None}[kind](content)


def plain_list_id(names):
    digest = blake2b(plain_bytes(names), digest_size=8, key=b"trizone attribute list").digest()
    return 2 + int.from_bytes(digest) % (2**52 - 2)


def plain_values(item):
    names = sorted(item.keys() - {"p", "c"})
    return b"".join(map(plain_bytes, [plain_list_id(names), *(plain_tree(item[name]) for name in names)]))


def random_number(dice):
    digits = dice.choice([*EDGES, dice.randrange(10 ** dice.randrange(1, 39))])
    return normalise(f"{dice.choice(['', '-'])}{digits}E{dice.choice([0, 0, -1, dice.randrange(-80, 80)])}")


def random_item(dice):
    """Its attributes come in any order, and its lengths lie around those at which a head grows."""
    length = dice.choice([0, 23, 24, 255, 256])
    binary = base64.b64encode(dice.randbytes(length)).decode()
    members = random_members(dice) | {
        "p": {"S": dice.choice(NAMES)},
        "c": {"S": dice.choice(NAMES)},
        "text": {"S": dice.choice("aé") * length},
        "number": {"N": random_number(dice)},
        "binary": dice.choice([{"B": binary}, {"BS": [binary]}, {"BOOL": True}]),
        "many": dice.choice([{"L": [{"NULL": True}] * length}, {"NS": [random_number(dice) for _ in range(25)]}]),
    }
    return dict(dice.sample(list(members.items()), len(members)))


def response_of(items):
    return {"Count": len(items), "ScannedCount": len(items), "Items": items}


@pytest.mark.parametrize("seed", range(10))
def test_a_page_has_the_bytes_of_the_plain_definition(seed):
    dice, encoder = random.Random(seed), Encoder()
    items = dice.choices([random_item(dice) for _ in range(20)], k=dice.choice([0, 23, 24, 40]))
    page = at_once(encoder.page(SCHEMA, response_of(items), (), of_index=False))
    pairs = [[plain_bytes(item["p"]["S"]) + item["c"]["S"].encode(), plain_values(item)] for item in items]
    assert cbor.write(page[ITEMS]) == plain_bytes(pairs)
    assert encoder.lists.keys() == {tuple(sorted(item.keys() - {"p", "c"})) for item in items}

    page = at_once(encoder.page(SCHEMA, response_of(items), (("number",), ("many",)), of_index=False))
    projections = [{0: plain_tree(item["number"]), 1: plain_tree(item["many"])} for item in items]
    assert cbor.write(page[ITEMS]) == plain_bytes(projections)


def test_numbers_have_the_bytes_of_the_plain_definition():
    dice = random.Random(1)
    edges = [f"{sign}{edge}" for edge in EDGES for sign in ("", "-")]
    for text in ["0", *edges, *(random_number(dice) for _ in range(2_000))]:
        assert at_once(wire_value({"N": text}, Pace())) == plain_bytes(plain_number(text)), text


def test_items_with_the_same_names_keep_their_own_keys_out_of_their_values():
    item, encoder = {"p": {"S": "x"}, "c": {"S": "y"}}, Encoder()
    values = [decoded(at_once(encoder.values(schema, item)))[1:] for schema in (SCHEMA, SCHEMA[:1], ())]
    assert values == [[], ["y"], ["y", "x"]]


@pytest.mark.parametrize("paths", [(), (("absent",),)])
def test_a_page_of_many_small_items_is_encoded_in_steps(paths):
    items = [{"p": {"S": "x"}, "c": {"S": "y"}}] * 2_000
    assert len(list(Encoder().page(SCHEMA, response_of(items), paths, of_index=False))) >= 10


def test_an_ordinary_item_stays_within_its_budget_of_bytecodes():
    """The cost budgets have no cache, so its budget is here."""
    shapes, counter = Shapes("budget"), BytecodeCounter()
    items = [{"p": {"S": "x"}, "c": {"S": str(number)}} | shapes.record() for number in range(100)]
    with counter.counting():
        at_once(Encoder().page(SCHEMA, response_of(items), (), of_index=False))
    assert counter.by_function().total() / len(items) < 1_390
