"""Values that are checked in steps have the canonical form, size and errors of those that are checked at once."""

import random
from collections import Counter
from copy import deepcopy

import pytest

from trizone.api import large_values
from trizone.api.large_values import sized_item_in_steps, with_canonical_values
from trizone.cluster.runtime.steps import at_once
from trizone.dynamo import item_scan, number
from trizone.dynamo.errors import ApiError
from trizone.dynamo.item import item_size
from trizone.dynamo.values import canonical_item, dump

FAULTS = [
    *({"N": "x"}, {"N": 1}, {"B": "A"}, {"NULL": False}, {}, None, [], {"S": "a", "N": "1"}),
    *({"SS": []}, {"SS": list("abcdefghia")}, {"NS": [*"123456789", "1.0"]}, {"NS": ["x", *"123456789", 1]}),
    *({"L": dict.fromkeys("abcdefghi")}, {"M": [1] * 9}, {"M": {"": {"N": "x"}}}, {"X": [1] * 9}),
]
MEMBERS = {
    "SS": [f"{start}{end}" for start in ("", "a", "é", "\uffff", "😀") for end in range(8)],
    "NS": [*(f"{whole}.50" for whole in range(-9, 9)), *(f"{10**20 + last}" for last in range(20)), "1e100", "+7"],
    "BS": [f"{first}{second}AA" for first in "Aaz0+/" for second in "AZa9+/"],
}
CASES = 250


def random_value(dice, depth):
    if dice.random() < 0.01:
        return dice.choice(FAULTS)
    match dice.randrange(5) if depth < 3 else 4:
        case 0:
            return {"M": random_members(dice, depth + 1)}
        case 1:
            return {"L": [random_value(dice, depth + 1) for _ in range(dice.randrange(9))]}
        case 2:
            kind = dice.choice(list(MEMBERS))
            return {kind: dice.sample(MEMBERS[kind], dice.randint(1, 30))}
    return dice.choice([{"S": "é"}, {"N": "1"}, {"N": "2.50"}, {"B": "AA=="}, {"L": [{"N": "1.0"}] * 4, "S": None}])


def random_members(dice, depth):
    return {name: random_value(dice, depth) for name in dice.sample(MEMBERS["SS"], dice.randrange(9))}


def plainly(raw):
    item = canonical_item(raw)
    return item, item_size(item)


def in_steps(raw):
    return at_once(sized_item_in_steps(raw))


def outcome(check, raw):
    try:
        item, size = check(raw)
    except ApiError as error:
        return error.type, error.message
    return "valid", dump(item), size


@pytest.fixture(params=[item_scan.scan_item, item_scan.scan_nothing], ids=["installed", "python"])
def small_steps(request, monkeypatch):
    monkeypatch.setattr(large_values, "scan_item", request.param)
    monkeypatch.setattr(large_values, "PART_MEMBERS", 3)
    monkeypatch.setattr(large_values, "STEP_OBJECTS", 7)


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize("seed", range(2))
def test_random_items(seed):
    dice, seen = random.Random(seed), Counter()
    for raw in [*FAULTS, *({"a": fault} for fault in FAULTS), *(random_members(dice, 0) for _ in range(CASES))]:
        sent, expected = deepcopy(raw), outcome(plainly, raw)
        assert outcome(in_steps, raw) == expected
        assert raw == sent
        seen[expected[0]] += 1
    assert seen["valid"] > CASES / 2
    assert min(seen["ValidationException"], seen["SerializationException"]) > 10


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize("beside", [{"N": "1"}, {"N": "1.0"}])
def test_the_limit_of_nesting(beside):
    value = {"L": [{"N": "1"}] * 9}
    for levels in range(3, 36):
        value = {"L": [value, beside]} if levels % 2 else {"M": {"a": value, "b": beside}}
        raw = {"v": {"L": [{"N": "1.0"}, value]}}
        assert outcome(in_steps, raw) == outcome(plainly, raw)
        assert (outcome(in_steps, raw)[0] == "valid") == (levels + 1 <= 32)


NUMBERS = [f"{each * 7919 % 10_007}.0" for each in range(10_000)]


@pytest.mark.parametrize(
    "value",
    [
        {"NS": NUMBERS},
        {"L": [{"N": text} for text in NUMBERS]},
        {"M": {text: {"N": text} for text in NUMBERS}},
        {"L": [{"L": [{"N": text} for text in NUMBERS[start::50]]} for start in range(50)]},
    ],
    ids=["set", "list", "map", "matrix"],
)
def test_no_step_normalises_or_sorts_many_numbers(value, monkeypatch):
    counts, normalise, ascending = Counter(), number.normalise, number.ascending
    monkeypatch.setattr(number, "normalise", lambda text: counts.update(["normalised"]) or normalise(text))
    monkeypatch.setattr(number, "ascending", lambda raw: counts.update(sorted=len(found := ascending(raw))) or found)
    normalised = 0
    for _ in with_canonical_values({"ExpressionAttributeValues": {":v": value}}):
        assert max(counts.values(), default=0) <= 2 * large_values.STEP_OBJECTS
        normalised += counts["normalised"]
        counts.clear()
    assert normalised == len(NUMBERS)


def test_invalid_values_are_left_for_the_compiler():
    parameters = {"ExpressionAttributeValues": {":a": {"N": "1.0"}, ":b": {"N": "x"}}}
    assert at_once(with_canonical_values(parameters)) is parameters
