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
