"""A write that runs on an excerpt has the outcome that decoding, changing, sizing and encoding the whole item gives."""

import random
import sys
import time
import timeit
from base64 import b64decode, b64encode
from collections import Counter
from decimal import Decimal
from string import ascii_lowercase

import orjson
import pytest

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec, sets
from trizone.dynamo.errors import ApiError, condition_failed
from trizone.dynamo.expressions import excerpt, lazy_item, tree
from trizone.dynamo.expressions.compile import compile_expressions
from trizone.dynamo.expressions.condition import holds
from trizone.dynamo.expressions.operands import value_at
from trizone.dynamo.expressions.update import apply_update, updated_new, updated_old
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size, update_too_large
from trizone.dynamo.values import dump
from trizone.storagenode.state.writes import evaluation
from trizone.storagenode.state.writes.evaluation import Changed, OldItem, decide_update

NAMES = ["a", "ab", "L", "M", "größe", "\uffff", "😀", 'q"', "b\\", "\n", '","', '{"N":"1"}']
MEMBERS = {
    "SS": ["", *NAMES],
    "NS": ["-10", "-9.5", "0", "0.05", "9", "10", "1" + "0" * 100, *(str(10**20 + last) for last in range(3))],
    "BS": [b64encode(data).decode() for data in (b"", b"\0", b"\0\0", b"A", b"a", b"\xd0", b"\xf8", b"\xff\xff")],
}
ORDERS = {"SS": str.encode, "NS": Decimal, "BS": b64decode}
CASES = 700


def random_set(dice, kind):
    return {kind: sorted(dice.sample(MEMBERS[kind], dice.randint(1, 6)), key=ORDERS[kind])}


def random_list(dice, depth):
    return {"L": [random_value(dice, depth + 1) for _ in range(dice.randrange(5))]}


def random_members(dice, depth):
    return {name: random_value(dice, depth + 1) for name in dice.sample(NAMES, dice.randrange(5) if depth else 5)}


def random_value(dice, depth):
    match dice.randrange(4) if depth < 4 else 3:
        case 0:
            return {"M": random_members(dice, depth)}
        case 1:
            return random_list(dice, depth)
        case 2:
            return random_set(dice, dice.choice(list(MEMBERS)))
    return dice.choice([{"S": dice.choice(NAMES)}, {"N": "1"}, {"N": "-2.5"}, {"B": "AA=="}, {"NULL": True}])


class Expressions:
    """Makes random expressions, most of which fit the item."""

    def __init__(self, dice, item):
        self.dice, self.item, self.values = dice, item, []

    def value(self, value):
        self.values.append(value)
        return tree.Value(len(self.values) - 1)

    def path(self):
        """Return a path and the value there, which is {} if there is none."""
        dice = self.dice
        steps = [dice.choice([*self.item, "new"])]
        while (found := value_at(self.item, steps) or {}) and dice.random() < 0.6:
            if "M" in found:
                steps.append(dice.choice([*found["M"], dice.choice(NAMES)]))
            elif "L" in found:
                steps.append(dice.randrange(len(found["L"]) + 2))
            elif dice.random() < 0.05:
                steps.append(dice.choice([0, "a"]))
        return tree.Path(tuple(steps)), found

    def action(self):
        dice, (path, found) = self.dice, self.path()
        kind = next(iter(found), "L") if dice.random() < 0.97 else dice.choice(["L", "NS"])
        other, more = self.value(random_value(dice, 3)), self.value(random_list(dice, 3))
        if kind in MEMBERS and dice.random() < 0.8:
            members = found if kind in found and dice.random() < 0.2 else random_set(dice, kind)
            return dice.choice([tree.Add, tree.DeleteFrom])(path, self.value(members))
        if kind == "L" and dice.random() < 0.6:
            kept = dice.choice([path, tree.IfNotExists(path, more), tree.ListAppend(more, path)])
            joined = [tree.ListAppend(kept, more), tree.ListAppend(more, kept), tree.ListAppend(kept, path)]
            return dice.choice([*(tree.Set(path, each) for each in joined), tree.Add(path, more, legacy=True)])
        operands = [other, tree.IfNotExists(path, other), tree.IfNotExists(self.path()[0], other)]
        return dice.choice([tree.Remove(path), *(tree.Set(path, operand) for operand in operands)])

    def update(self):
        actions = []
        for action in [self.action() for _ in range(self.dice.randrange(7))]:
            pairs = [zip(action.path.steps, other.path.steps, strict=False) for other in actions]
            if not any(all(one == other for one, other in steps) for steps in pairs):
                actions.append(action)
        return tuple(actions)

    def condition(self):
        dice, (path, found) = self.dice, self.path()
        if dice.random() < 0.4:
            left, right = self.condition(), self.condition()
            return dice.choice([tree.And(left, right), tree.Or(left, right), tree.Not(left)])
        length = self.value({"N": str(len(found.get("L") or found.get("M") or ""))})
        element = self.value(dice.choice([*found.get("L", ()), {"S": "a"}]))
        tests = [
            tree.Compare("=", tree.Size(path), length),
            tree.In(length, (tree.Size(path), self.path()[0])),
            tree.Compare("=", path, self.value(found or {"N": "1"})),
            tree.Contains(path, element),
            tree.Contains(path, self.path()[0]),
            tree.AttributeType(path, self.value({"S": dice.choice("LM")})),
            tree.AttributeExists(path),
        ]
        return dice.choice(tests)


def plain_outcome(item, actions, condition, values, return_values):
    """Return the new item's JSON, its size and the returned attributes, or the error's message."""
    if condition is not None and not holds(condition, item, values):
        return condition_failed(None).message
    try:
        result = apply_update(actions, item, values)
    except ApiError as error:
        return error.message
    if item_size(result.item) > ITEM_SIZE_MAX:
        return update_too_large().message
    choices = {"ALL_OLD": item, "ALL_NEW": result.item, "NONE": {}}
    choices |= {"UPDATED_OLD": updated_old(item, result), "UPDATED_NEW": updated_new(result)}
    returned = choices[return_values]
    return dump(result.item), item_size(result.item), dump(returned) if returned else b""


def stored(body, size):
    return OldItem(codec.encode(b"key", body, (0, 0, size, 0, 0)), size)


def message_of(actions, condition, values, return_values="NONE"):
    return storage_pb2.Update(
        tree=tree.encode(actions) if actions else b"",
        condition=b"" if condition is None else tree.encode(condition),
        values=orjson.dumps(values),
        return_values=return_values,
    )


def outcome(item, *request):
    decided = decide_update(message_of(*request), stored(dump(item), item_size(item)))
    return (decided.body, decided.size, decided.attributes) if type(decided) is Changed else decided.error.message


@pytest.mark.parametrize(("seed", "decoded_bytes_max"), [(1, len('{"L":[]}')), (2, len('{"L":[]}')), (3, 60)])
def test_random_updates_and_conditions(seed, decoded_bytes_max, monkeypatch):
    monkeypatch.setattr(lazy_item, "EAGER_SYNTAX_BYTES_MAX", 0)
    monkeypatch.setattr(evaluation, "EXCERPT_BYTES_PER_ACTION", 0)
    monkeypatch.setattr(excerpt, "DECODED_BYTES_MAX", decoded_bytes_max)
    monkeypatch.setattr(sets, "BISECTION_COST", 1)
    dice, seen = random.Random(seed), Counter()
    for _ in range(CASES):
        item = random_members(dice, 0)
        expressions = Expressions(dice, item)
        actions, condition = expressions.update(), expressions.condition() if dice.random() < 0.4 else None
        returned = dice.choice(["NONE", "ALL_OLD", "ALL_NEW", "UPDATED_OLD", "UPDATED_NEW", "UPDATED_NEW"])
        expected = plain_outcome(item, actions, condition, expressions.values, returned)
        assert outcome(item, actions, condition, expressions.values, returned) == expected
        seen[expected if isinstance(expected, str) else "changed"] += 1
    assert seen["changed"] > CASES / 3
    assert len(seen) >= 5


@pytest.mark.parametrize("test", ["attribute_exists(v[0])", "size(v[0]) > :n", "attribute_not_exists(v[0].absent)"])
@pytest.mark.parametrize("kind", ["M", "L"])
def test_contains_takes_no_stand_in_for_a_small_value(kind, test):
    members = {f"name{number}": {"N": "1"} for number in range(200)}
    element = {"M": members} if kind == "M" else {"L": [{"M": members}]}
    for sought in ({"M": {}}, {"L": []}, {"L": [{"M": {}}]}, element):
        values = {":x": sought} | ({":n": {"N": "0"}} if ":n" in test else {})
        compiled = compile_expressions(condition=f"{test} AND contains(v, :x)", values=values)
        found = outcome({"v": {"L": [element]}}, (), compiled.condition, compiled.values)
        assert (found != condition_failed(None).message) is (sought is element)


def test_names_and_strings_keep_their_canonical_spelling_and_order():
    codes = [*range(0x2100), *range(0xFF00, 0x10100), sys.maxunicode]
    item = {chr(code): {"S": chr(code)} for code in reversed(codes)}
    assert excerpt.dump_excerpt(item) == dump(item)


@pytest.mark.parametrize("path", [("m", "new"), ("new",)])
def test_a_new_name_among_many_costs_about_as_much_as_an_old_one(path):
    """msgspec's sort takes a hundred times as long if one name follows thousands that are in order."""
    members = {f"{letter}{number}": {"N": "1"} for letter in ascii_lowercase for number in range(500)}
    update = message_of((tree.Set(tree.Path(path), tree.Value(0)),), None, [{"N": "2"}])

    def seconds(members):
        item = {"m": {"M": members}} if len(path) > 1 else members
        old = stored(dump(item), item_size(item))
        return min(timeit.repeat(lambda: decide_update(update, old), timer=time.thread_time, repeat=3, number=1))

    assert seconds(members) < 8 * seconds(members | {"new": {"N": "1"}})


@pytest.mark.parametrize("kind", MEMBERS)
@pytest.mark.parametrize("bisection_cost", [0, 100])
def test_operations_on_sets(kind, bisection_cost, monkeypatch):
    monkeypatch.setattr(sets, "BISECTION_COST", bisection_cost)
    dice, order = random.Random(1), ORDERS[kind]
    for _ in range(200):
        one, other = random_set(dice, kind)[kind], random_set(dice, kind)[kind]
        assert sets.union(kind, one, other) == sorted({*one} | {*other}, key=order)
        assert sets.difference(kind, one, other) == sorted({*one} - {*other}, key=order)
        assert sets.intersection(kind, one, other) == sorted({*one} & {*other}, key=order)
        assert sets.sorted_members(kind, dice.sample(one, len(one))) == one


@pytest.mark.parametrize(
    ("update", "excess", "error"),
    [
        ("SET v = list_append(v, :x)", 0, None),
        ("SET v = list_append(v, :x)", 1, "Item size"),
        ("SET v = list_append(v, :x) REMOVE absent.b, c, d", 1, "The document path"),
        ("SET v = list_append(v, :x) REMOVE absent.b, c, d", 2, "Item size"),
    ],
)
def test_undecoded_elements_count_towards_the_size_limit(update, excess, error):
    item = {"v": {"L": [{"S": "x" * 999}] * 409}}
    added = {"L": [{"S": "x" * (ITEM_SIZE_MAX - item_size(item) - 1 + excess)}]}
    compiled = compile_expressions(update=update, values={":x": added})
    found = outcome(item, compiled.update, None, compiled.values)
    assert found == plain_outcome(item, compiled.update, None, compiled.values, "NONE")
    assert found[1] == ITEM_SIZE_MAX if error is None else found.startswith(error)


@pytest.mark.parametrize("update", ["SET v = :x", "SET w = :x REMOVE v"])
def test_a_large_attribute_is_discarded_without_being_decoded(update):
    body = b'{"k":{"S":"key"},"v":{"L":[%b1e999]}}' % (b'{"N":"1"},' * 500)
    compiled = compile_expressions(update=update, values={":x": {"S": "new"}})
    changed = decide_update(message_of(compiled.update, None, compiled.values), stored(body, 2000))
    item = {"k": {"S": "key"}, update.split()[1]: {"S": "new"}}
    assert (changed.body, changed.size) == (dump(item), len("kkeyvnew"))


@pytest.mark.parametrize(
    ("update", "condition"),
    [
        ("SET m.l = list_append(if_not_exists(m.l, :x), :x)", "size(m.l) > :n AND NOT contains(m.l, :x)"),
        ("SET m.l = list_append(:x, m.l)", "attribute_exists(m)"),
        ("SET m.l[7].a = :x REMOVE m.l[3]", "m.l[7].a = :n"),
        ("SET m.b = :x REMOVE m.a", "size(m) > :n"),
    ],
)
def test_the_rest_of_a_collection_is_not_decoded(update, condition):
    """The number 1e999 is valid JSON, but too large to decode."""
    elements = b",".join([b'{"M":{"a":{"N":"1"}}}'] * 200)
    body = b'{"m":{"M":{"a":{"N":"1"},"l":{"L":[%b,1e999]},"z":1e999}}}' % elements
    values = {":x": {"L": [{"S": "new"}]}} | ({":n": {"N": "1"}} if ":n" in condition else {})
    compiled = compile_expressions(update=update, condition=condition, values=values)
    changed = decide_update(message_of(compiled.update, compiled.condition, compiled.values), stored(body, 2000))
    assert (changed.body.count(b"1e999"), changed.body.count(b'"new"')) == (2, 1)
