"""The calculator gives DynamoDB's units and AWS's prices, and explains bad input."""

from dataclasses import asdict

import pytest

from trizone.console.lab.calculator import estimate_of
from trizone.console.lab.inputs import number_text
from trizone.console.lab.workload import NUMBERS, PRESETS, PRICES, WRITE_TYPES, CostInputs, inputs_of
from trizone.data_tools.design.costs import Prices


def estimate(**members):
    return estimate_of(CostInputs(**members))


def typed(prices=(), **texts):
    fields = {name: number_text(value) if name in NUMBERS else value for name, value in asdict(CostInputs()).items()}
    shown = {name: number_text(getattr(Prices(), name)) for name in PRICES} | {"date": Prices().date}
    return inputs_of(fields | texts, shown | dict(prices))


@pytest.mark.parametrize(("consistency", "units"), [("eventual", 1), ("strong", 2), ("transaction", 4)])
def test_reading_7_kb(consistency, units):
    read = estimate(reads=10, item_kb=7, consistency=consistency).read
    assert (read.each, read.peak, read.reasons[0]) == (units, 10 * units, "7 KB rounds up to 2 steps of 4 KB.")


def test_a_query_rounds_its_sum_once_however_large_the_table_is():
    assert estimate(item_kb=0.1, items_per_read=100, storage_gb=500).read.each == 1.5
    assert estimate(item_kb=0.1, storage_gb=500).read.each == 0.5


@pytest.mark.parametrize(
    ("write_type", "item_kb", "projection", "units"),
    [
        ("put", 0.2, "ALL", 4),
        ("sparse", 0.2, "ALL", 1),
        ("transaction", 0.2, "ALL", 5),
        ("move", 0.2, "ALL", 5),
        ("move", 0.2, "KEYS_ONLY", 3),
        ("update", 0.2, "KEYS_ONLY", 1),
        ("delete", 0.2, "KEYS_ONLY", 4),
        ("put", 7, "ALL", 28),
        ("put", 7, "KEYS_ONLY", 10),
        ("put", 7.001, "KEYS_ONLY", 11),
    ],
)
def test_writing_with_three_indexes(write_type, item_kb, projection, units):
    assert estimate(indexes=3, write_type=write_type, item_kb=item_kb, projection=projection).write.each == units


def test_indexes_are_explained_and_their_cost_stands_beside_their_queries():
    reasons = " ".join(estimate(indexes=3).write.reasons)
    assert "300% more" in reasons
    assert "An exhausted index throttles the table's writes." in reasons
    one = estimate(reads=1, writes=1_500, indexes=1, index_percent=5)
    assert (one.costs[1].cost_share, one.costs[1].query_share) == pytest.approx((0.5, 0.05), abs=0.001)
    assert one.warnings[0].text == "It adds 100% to the table's cost and serves 5% of its reads."


def test_the_cost_of_1500_writes_a_second():
    shop = estimate_of(PRESETS["The food shop"])
    assert shop.totals == pytest.approx({"On demand": 2_463.75, "Provisioned": 711.75})
    assert "break even at 28.9%" in shop.advice
    assert estimate(writes=1_500, indexes=3).totals["Provisioned"] == pytest.approx(2_847)
    assert estimate(writes=1_500, average_percent=20).totals["On demand"] == pytest.approx(492.75)


@pytest.mark.parametrize(
    ("members", "on_demand", "provisioned"),
    [
        ({"reads": 2}, 2.628 * 0.125, 730 * 0.00013),
        ({"reads": 2, "table_class": "infrequent"}, 2.628 * 0.155, 730 * 0.00016),
        ({"writes": 1, "table_class": "infrequent"}, 2.628 * 0.78, 730 * 0.00081),
        ({"writes": 1, "regions": 3}, 3 * 2.628 * 0.625, 3 * 730 * 0.00065),
        ({"reads": 52, "writes": 25, "free_tier": True}, 2.628 * (26 * 0.125 + 25 * 0.625), 730 * 0.00013),
    ],
)
def test_the_prices_of_throughput(members, on_demand, provisioned):
    assert list(estimate(**members).totals.values()) == pytest.approx([on_demand, provisioned])


@pytest.mark.parametrize(
    ("members", "dollars"),
    [
        ({"storage_gb": 1_024}, 1_124 * 0.25),  # 100 bytes more for each item of 1,024
        ({"storage_gb": 1_024, "indexes": 1}, 2 * 1_124 * 0.25),
        ({"storage_gb": 1_024, "table_class": "infrequent"}, 1_124 * 0.10),
        ({"storage_gb": 1_024, "free_tier": True}, 1_099 * 0.25),
        ({"storage_gb": 1_024, "recovery": True}, 1_124 * (0.25 + 0.20)),
        ({"backup_gb": 100}, 10),
        ({"restore_gb": 100}, 15),
        ({"stream_reads": 100_000}, 0.02),
    ],
)
def test_the_prices_that_both_modes_share(members, dollars):
    assert list(estimate(**members).totals.values()) == pytest.approx([dollars] * 2)


def test_prices_are_dated_and_can_be_changed():
    assert estimate_of(typed()).prices.date == "2026-09-11"
    doubled = estimate_of(typed({"million_writes": "1.25"}, writes=" 1,500 "))
    assert (doubled.bill.on_demand, doubled.prices.date) == (pytest.approx(4_927.5), "2026-09-11, changed")
    assert estimate_of(typed({"gb_month": ".3", "date": "May"})).prices.date == "May"
    assert {*PRICES, "date"} == set(Prices.__struct_fields__)


def test_without_a_crossing_the_advice_says_so():
    assert "no break-even point" in estimate().advice
    assert "cheaper at any use" in estimate_of(PRESETS["A side project"]).advice
    assert estimate(writes=0.01).advice == "On demand is cheaper at any use."


@pytest.mark.parametrize("text", ["", "-1", "many", "nan", "inf", "1e3", "0,5", "0,500", "1.2.3", "9" * 400, "٣"])
def test_a_bad_number_is_named_with_its_bounds(text):
    with pytest.raises(ValueError, match=r"^Peak reads a second: enter a number from 0 to 100,000,000\.$"):
        typed(reads=text)


@pytest.mark.parametrize(
    ("texts", "message"),
    [
        ({"indexes": "21"}, "Global indexes: enter a whole number from 0 to 20"),
        ({"regions": "1.5"}, "Regions: enter a whole number"),
        ({"item_kb": "401"}, "from 0.1 to 400"),
        ({"item_kb": "400", "items_per_read": "11"}, "may cover 4 MB"),
        ({"consistency": "transaction", "items_per_read": "2"}, "each item by itself"),
        ({"write_type": "move"}, "at least 1 global index"),
        ({"indexes": "1", "index_percent": "5", "consistency": "strong"}, "only eventually consistent"),
        ({"indexes": "1", "index_percent": "5", "write_type": "sparse"}, "in no index"),
        ({"prices": {"gb_month": "free"}}, "GB-month: enter a number"),
        ({"prices": {"date": " "}}, "Date of the prices"),
    ],
)
def test_impossible_inputs_are_explained(texts, message):
    with pytest.raises(ValueError, match=message):
        estimate_of(typed(**texts))


@pytest.mark.parametrize("write_type", WRITE_TYPES)
@pytest.mark.parametrize(("item_kb", "least"), [(0.1, 1), (400, 400)])
def test_the_smallest_and_largest_items_work_with_all_indexes(write_type, item_kb, least):
    assert estimate(item_kb=item_kb, indexes=20, write_type=write_type, storage_gb=1e7).write.each >= least


@pytest.mark.parametrize("preset", PRESETS.values(), ids=list(PRESETS))
def test_each_preset_has_a_price(preset):
    assert estimate_of(preset).totals["On demand"] > 0
