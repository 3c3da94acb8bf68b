"""The bounds of `trizone design advise`, and what it says of requests that it has missed."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from tests.support.samples.designs import predicted, shop
from trizone.cluster.monitoring.usage_feed import WEIGHT_MAX, KeyAccess, TableAccess, UsageFeed, UsagePage, UsageRecord
from trizone.data_tools.design.advice.advice import Advice
from trizone.data_tools.design.advice.observation import PATTERNS_MAX, Observation
from trizone.data_tools.design.advice.table_groups import GROUPS_MAX, TableGroups
from trizone.data_tools.design.advice.tallies import KEYS_KEPT, BusyKeys
from trizone.data_tools.design.costs import Prices
from trizone.data_tools.design.usage import TableUse
from trizone.dynamo.table import KeySchema, Table

pytestmark = pytest.mark.extended


def table(name, key="id"):
    return Table(1, name, 0, {key: "S"}, KeySchema((key,)), 0.0, billing="PAY_PER_REQUEST")


def key(number):
    return KeyAccess("", number.to_bytes(16, "big"), {"id": {"S": str(number)}}, 1.0)


def missed(*pages):
    observation = Observation()
    observation.add(*pages)
    return Advice(observation, 1, 1, has_real_rates=True).report(Prices(), {}).observed.missed


def test_the_feed_is_bounded_by_keys_and_the_report_says_what_it_lost():
    feed = UsageFeed("A", SimpleNamespace(boottime=lambda: 0, wall=lambda: 0))
    cursor, access = feed.poll(b"").cursor, TableAccess("BatchGetItem", 1, "get", keys=[key(1)] * 98)
    for _ in range(2 * WEIGHT_MAX // 100):
        feed.record(UsageRecord(0, [access]), [table("orders")])
    assert missed(feed.poll(cursor.encode())) == [
        "400 requests (50%) came too fast to be seen, so the rates are too low."
    ]
    assert "unknown number" in missed(UsagePage("A", 0, 0, True))[0]


def test_further_patterns_are_left_out_and_counted():
    records = [UsageRecord(0, [TableAccess("Scan", 1, "scan", condition=str(n))]) for n in range(PATTERNS_MAX + 7)]
    assert missed(UsagePage("A", 0, 0, False, 0, records, [table("orders")]))[0].startswith("7 requests are left out")


def test_a_key_that_gets_busy_late_is_found_among_any_number_of_others():
    keys = BusyKeys()
    for number in [*(n % 200 for n in range(2_000)), *(n if n % 20 else 777 for n in range(1_000, 41_000))]:
        keys.add(key(number), 1)
    assert len(keys.seen(0)) <= 2 * KEYS_KEPT
    assert (keys.seen(1)[0].key, 1_900 < keys.seen(1)[0].amount <= 2_000) == ({"id": {"S": "777"}}, True)


@pytest.mark.parametrize(
    ("names", "groups"),
    [
        (["orders", "users", "orders_v1", "orders_v2"], ["orders", "users", "orders_v1", "orders_v2"]),
        (["orders-3f9a1c", "orders-deadbeef", "users-17"], ["orders-*", "users-17"]),
        (["orders1", "orders22", "users1"], ["orders*", "users1"]),
        (["t_1700000000_x7Kq", "t_1700000009_qzxwvb"], ["t_*"]),
        ([f"{letter}able" for letter in "cfglmstv"], [*(f"{letter}able" for letter in "cfglms"), "*"]),
    ],
)
def test_new_tables_with_generated_names_are_one(names, groups):
    found = TableGroups()
    for name in names:
        found.of(table(name), is_new=True)
    assert [each.name for each in found.all] == groups


def test_older_tables_and_other_keys_stay_apart_up_to_a_limit():
    found = TableGroups()
    assert found.of(table("t-1", "a"), is_new=True) is not found.of(table("t-2", "b"), is_new=True)
    groups = [found.of(table(f"tenant-{number}"), is_new=False) for number in range(GROUPS_MAX)]
    assert (len(found.all), groups[-1]) == (GROUPS_MAX, None)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", ["orders", "orders-3f9a1c"])
@pytest.mark.parametrize("change", ["gains an index", "loses an index", "is created again"])
def test_a_table_that_changes_has_its_storage_counted_once(name, change):
    indexed = predicted(shop(indexes={"by_store": {"partition_key": "storeId"}})).sample.design.tables["orders"]
    indexed = replace(indexed, id=1, name=name)
    plain = replace(indexed, global_indexes=())
    versions = {"gains an index": (plain, indexed), "loses an index": (indexed, plain)}
    observation = Observation()
    for each in versions.get(change, (plain, replace(table(name), id=2))):
        observation.add(
            UsagePage("A", 0, 0, False, 0, [UsageRecord(0, [TableAccess("Scan", each.id, "scan")])], [each])
        )
    groups = observation.tables.all
    stored = {name: TableUse(groups[-1].table, {"": 0}, {"": 100 << 30})}
    report = Advice(observation, 1, 1, has_real_rates=True).report(Prices(), stored)
    assert len(groups) == (1 if change in versions else 2)
    assert sum(each.size for each in report.costs) == 100 << 30
