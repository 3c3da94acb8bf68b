"""Hot partitions, keys that are not unique, and growth."""

import pytest

from tests.support.samples.designs import PLACE, example, findings, predicted, read, report, shop

pytestmark = pytest.mark.extended


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("key", "busiest", "is_hot"),
    [
        ("status", 1_500, True),
        ("orderDate", 1_500, True),
        ("storeId", 1_050, True),
        ("customerId", 275, False),
        ("orderId", 207, False),
    ],
)
def test_the_busiest_of_eight_partitions(key, busiest, is_hot):
    (load,) = report(shop(key)).loads
    assert (len(load.partitions), sum(load.partitions), load.limit) == (8, 1_500, 1_000)
    assert (max(load.partitions), bool(findings(shop(key), "hot"))) == (busiest, is_hot)


@pytest.mark.parametrize(("per_second", "is_hot"), [(6_000, False), (6_002, True)])
def test_a_partition_allows_3000_read_units(per_second, is_hot):
    popular = read(where={"orderId": "O0001"}, per_second=per_second)
    assert bool(findings(shop("orderId", None, popular=popular), "hot")) == is_hot


def test_busy_keys_that_share_a_partition_are_hot_but_an_even_load_never_is():
    counter = example("counter")
    counter["patterns"]["like the post"]["per_second"] = 2_400
    assert "1,200 write units" in findings(counter, "hot")[0].text
    assert not findings(shop("orderId", None, place=PLACE | {"per_second": 10_000_000}), "hot")


def test_a_hot_index_throttles_its_table():
    (finding,) = findings(shop(indexes={"by_store": {"partition_key": "storeId"}}), "hot")
    assert finding.subject == "orders/by_store"
    assert '"S01" takes 1,050' in finding.text
    assert "throttles the table's writes" in finding.text


def test_a_sharded_counter_takes_four_reads_and_lands_on_three_partitions():
    prediction = predicted(example("counter"))
    ((_, reading),) = prediction.reads["count the likes"]
    assert sorted(each.item["PK"]["S"] for each in reading.items) == [f"POST#001#{shard}" for shard in range(4)]
    assert (reading.requests, sum(int(each.item["likes"]["N"]) for each in reading.items)) == (4, 9_999)
    assert sorted(filter(None, prediction.usage.loads[0].partitions)) == [375, 375, 750]


@pytest.mark.parametrize(("shard", "requests"), [({"shards": 4}, 4), ({"shards": 4, "of": "orderId"}, 1)])
def test_only_a_computed_suffix_finds_an_item_with_one_read(shard, requests):
    attributes = {"shard": shard, "PK": "{status}#{shard}"}
    design = shop("PK", "orderId", attributes=attributes, one=read(given="orderId"), all=read(), place=PLACE)
    one, every, _ = report(design).patterns
    assert (one.operation, one.requests, one.items_returned, one.failure) == ("GetItem", requests, 1, "")
    assert (every.operation, every.requests, every.items_returned) == ("Query", 4, 1_500)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("sort_key", "is_unique", "has_periods"),
    [("orderKey", True, True), ("orderDate", False, True), ("orderId", True, False)],
)
def test_only_date_and_id_together_are_unique_and_give_periods(sort_key, is_unique, has_periods):
    design = shop("customerId", sort_key, period=read(given="customerId", range="orderDate"))
    (period,) = report(design).patterns
    assert (not findings(design, "unique"), not period.failure) == (is_unique, is_unique)
    assert (f"{sort_key} between" in period.condition) == has_periods


def test_a_new_order_has_the_key_of_today():
    sample = predicted(shop()).sample
    assert {"S": "2026-10-08#O1088"} in [
        each.item["orderKey"] for each in sample.new_items(sample.design.entities["order"])
    ]


def test_a_key_that_is_unique_only_by_luck_is_reported_once_more_items_come():
    attributes = {"time": {"time": "millisecond"}}
    assert not findings(shop("customerId", "time", attributes=attributes, one=read(given="customerId")), "unique")
    assert "may overwrite" in findings(shop("customerId", "time", attributes=attributes), "unique")[0].text


def test_two_entities_that_share_keys_are_reported():
    design = example("users")
    design["entities"]["membership"]["attributes"]["SK"] = "PROFILE"
    assert [each.subject for each in findings(design, "unique")] == ["profile", "membership"]


def test_an_unbounded_list_should_become_items():
    design = shop(attributes={"favorites": ["456"]}, add={"update": "order", "append": "favorites"})
    (finding,) = findings(design, "growth")
    assert ("400 KB" in finding.text, "CUSTOMER#123 / FAVORITE#456" in finding.remedy) == (True, True)


def test_a_local_index_limits_a_growing_collection_to_10_gb():
    """One customer takes 25 orders a second, of about 100 bytes in the table and as many in the index."""
    (finding,) = findings(shop(indexes={"by_amount": {"local": True, "sort_key": "amount"}}), "growth")
    assert "fail at 10 GB, in 24." in finding.text


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("change", "grows"),
    [
        ({}, True),
        ({"reader": {"limit": 10}}, False),
        ({"reader": {"range": "orderDate"}}, False),
        ({"table": {"time_to_live": "amount"}}, False),
        ({"patterns": {"archive": {"delete": "order", "per_second": 1}}}, False),
        ({"table": {"partition_key": "orderDate"}, "reader": {"given": "orderDate"}}, False),
    ],
)
def test_a_collection_that_is_read_whole_grows_unless_something_bounds_it(change, grows):
    reader = read(given="customerId") | change.get("reader", {})
    design = shop(place={"put": "order"}, reader=reader, **change.get("patterns", {}))
    design["tables"]["orders"] |= change.get("table", {})
    assert bool(findings(design, "growth")) == grows


def test_updates_spread_their_new_values():
    move = {"update": "order", "set": ["customerId"], "per_second": 1_200}
    design = shop("orderId", None, indexes={"by_customer": {"partition_key": "customerId"}}, move=move)
    assert max(each.keys[0].units for each in report(design).loads) < 50


@pytest.mark.rotating
def test_the_two_sides_of_a_relation_can_be_its_identity():
    design = shop("customerId", "amount", place=PLACE, mine=read(given="customerId"))
    assert report(design).failed
    design["entities"]["order"]["identity"] = ["customerId", "amount"]
    assert (report(design).failed, findings(design, "unique")) == ([], [])


def test_the_largest_collection_is_charged_its_own_reads():
    """The first of 100,000 customers has 9 % of the orders and of the reads, each of about 9,000 units."""
    attributes = {"customerId": {"distinct": 100_000, "skew": 1}}
    (load,) = report(shop(attributes=attributes, count=10_000_000, mine=read(given="customerId"))).loads
    assert (load.keys[0].key, load.keys[0].units) == ("customerId = 1", pytest.approx(900, rel=0.2))


def test_a_read_whose_only_item_was_overwritten_asks_for_a_unique_key():
    (use,) = report(shop("customerId", None, one=read(where={"orderId": "O0001"}, given="customerId"))).patterns
    assert (use.failure, use.remedy[:22]) == ("It finds 0 of its items instead of 1.", "Add a unique attribute")
