"""Distributions that are guessed from a live table's items."""

import pytest

from tests.support.samples.designs import predicted, report, shop
from trizone.design.drafts.inference import Inference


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


def test_a_number_that_most_items_have_is_skewed():
    keys = [{"customerId": {"S": f"c{number}"}, "orderKey": {"S": "m"}} for number in range(100)]
    items = [key | {"state": {"N": str(max(0, number - 95))}} for number, key in enumerate(keys)]
    assert inferred(items, 100)["state"]["skew"] > 2


def test_a_unique_table_key_leaves_the_key_of_an_index_as_it_is():
    items = [{"customerId": {"S": f"c{number // 2}"}, "orderKey": {"S": "ab"[number % 2]}} for number in range(100)]
    assert inferred(items, 100)["orderKey"] == {"choices": {"a": 50, "b": 50}}
