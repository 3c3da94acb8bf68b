"""Distributions that are guessed from a live table's items."""

import tomllib
from collections import Counter

import pytest

from tests.support.samples.designs import predicted, report, shop
from trizone.data_tools.design.drafts.inference import Inference
from trizone.data_tools.design.file.writing import toml_text
from trizone.data_tools.design.model import DesignError
from trizone.dynamo.values import dump


@pytest.mark.parametrize(("in_lobby", "share"), [(90, 0.6), (0, 1 / 30)])
def test_the_busiest_key_keeps_its_share(in_lobby, share):
    rooms = ["lobby"] * in_lobby + [f"room{number % 30}" for number in range(150 - in_lobby)]
    items = [{"customerId": {"S": room}, "orderKey": {"S": f"m{number}"}} for number, room in enumerate(rooms)]
    table = predicted(shop(count=1, one={"delete": "order"})).sample.design.tables["orders"]
    rule = Inference(table, items, len(items), "").attributes["customerId"]
    (load,) = report(shop(attributes={"customerId": {key: each for key, each in rule.items() if each}})).loads
    assert load.keys[0].units / 1_500 == pytest.approx(share, rel=0.1)


def inferred(items, count):
    design = shop(indexes={"by_status": {"partition_key": "orderKey"}}, count=1, one={"delete": "order"})
    return Inference(predicted(design).sample.design.tables["orders"], items, count, "").attributes


def test_a_repeat_in_a_sample_is_no_hot_key():
    items = [{"customerId": {"S": f"c{max(1, number)}"}, "orderKey": {"S": f"m{number}"}} for number in range(20)]
    assert inferred(items, 100_000)["customerId"]["skew"] is None


def generated(attributes, name):
    """How often each value of the attribute occurs in 1,500 items, after a way through the file."""
    document = {
        "tables": {"things": {"partition_key": "customerId", "sort_key": "orderKey"}},
        "entities": {"thing": {"attributes": attributes}},
    }
    stored = predicted(tomllib.loads(toml_text(document))).sample.stored["things"]
    return Counter(dump(each.item[name]) for each in stored.values())


def with_states(states):
    return [{"customerId": {"S": f"c{n}"}, "orderKey": {"S": "m"}, "state": each} for n, each in enumerate(states)]


@pytest.mark.parametrize("count", [100, 100_000])
@pytest.mark.parametrize(
    ("usual", "rare"),
    [
        ({"N": "0"}, [{"N": "1"}]),
        ({"N": "7"}, [{"N": "-1"}, {"N": "0.5"}]),
        ({"N": "0"}, [{"N": str(number)} for number in range(1, 5)]),
        ({"BOOL": False}, [{"BOOL": True}]),
        ({"S": ""}, [{"S": "late"}]),
        ({"S": "open"}, [{"S": "late"}]),
    ],
)
def test_few_values_of_any_type_keep_their_shares(usual, rare, count):
    found = generated(inferred(with_states(rare + [usual] * (100 - len(rare))), count), "state")
    assert found == {dump(usual): 1_500 - 15 * len(rare)} | {dump(each): 15 for each in rare}


def test_only_the_tables_partition_key_repeats_by_chance():
    items = with_states([{"S": f"s{max(0, number - 19)}"} for number in range(60)])
    assert max(generated(inferred(items, 100_000), "state").values()) / 1_500 == pytest.approx(1 / 3, rel=0.15)


@pytest.mark.parametrize("prefix", ["", "ID#"])
@pytest.mark.parametrize(("hot", "even"), [("customerId", "orderKey"), ("orderKey", "customerId")])
def test_with_an_inverted_index_the_hot_side_stays_hot(hot, even, prefix):
    pairs = [(0, number) for number in range(90)] + [(1 + number % 30, number) for number in range(60)]
    items = [{hot: {"S": f"{prefix}h{one}"}, even: {"S": f"{prefix}e{other}"}} for one, other in pairs]
    found = generated(inferred(items, len(items)), hot)
    assert (found.total(), max(found.values()) / 1_500) == (1_500, pytest.approx(0.6, rel=0.1))


@pytest.mark.parametrize(
    "rule",
    [{"choices": [0, 1], "weights": each} for each in ([], [1], [1, 0], [1, "2"], [1, True], 1)]
    + [{"choices": {"a": 1}, "weights": [1]}, {"distinct": 2, "weights": [1, 1]}],
)
def test_weights_that_do_not_fit_are_refused(rule):
    with pytest.raises(DesignError, match="weights"):
        predicted(shop(attributes={"state": rule}))


def test_a_unique_table_key_leaves_the_key_of_an_index_as_it_is():
    items = [{"customerId": {"S": f"c{number // 2}"}, "orderKey": {"S": "ab"[number % 2]}} for number in range(100)]
    assert inferred(items, 100)["orderKey"] == {"choices": {"a": 50, "b": 50}}
