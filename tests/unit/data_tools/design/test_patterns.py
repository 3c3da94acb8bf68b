"""The operation that serves each access pattern, or the remedy."""

import pytest

from tests.support.samples.designs import PLACE, example, findings, read, report, shop

pytestmark = pytest.mark.extended

BY_AMOUNT = read(given="customerId", order_by="amount", consistent=True)


def verdict(pattern, **design):
    return report(shop(wanted=pattern, **design)).patterns[0]


def test_a_customers_orders_take_a_query():
    every, period = verdict(read(given="customerId")), verdict(read(given="customerId", range="orderDate"))
    assert (every.operation, every.items_read, every.items_returned, every.failure) == ("Query", 25, 25, "")
    assert (period.operation, period.failure, "orderKey between" in period.condition) == ("Query", "", True)
    assert 12 <= period.items_read == period.items_returned < 16


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("pattern", "remedy"),
    [
        (read(given="storeId"), "global index with the partition key storeId. It would be hot, at 1,050 write units"),
        (
            read(where={"status": "PENDING"}),
            'at 1,500 write units a second for status = "PENDING": make it sparse or sharded',
        ),
        (read(where={"customerId": {"between": ["C020", "C029"]}}), "No Query takes a range of partition keys"),
    ],
)
def test_a_pattern_without_a_key_fails_unless_it_accepts_a_scan(pattern, remedy):
    use = verdict(pattern, place=PLACE)
    assert (use.operation, use.items_read, bool(use.failure), remedy in use.remedy) == ("Scan", 1_500, True, True)
    accepted = report(shop(wanted=pattern | {"scan": True}))
    assert (accepted.failed, [each.kind for each in accepted.findings]) == ([], ["scan"])


def test_a_query_that_ignores_what_the_caller_knows_is_no_better():
    use = verdict(read(given="customerId"), partition_key="status")
    assert (use.operation, use.items_read, use.failure[:16]) == ("Query", 1_500, "No key serves it")
    assert use.remedy == "Add a global index with the partition key customerId."


def test_an_order_by_id_needs_a_global_index():
    assert verdict(read(given="orderId")).remedy == "Add a global index with the partition key orderId."
    use = verdict(read(given="orderId"), indexes={"by_id": {"partition_key": "orderId"}})
    assert (use.operation, use.index, use.items_read, use.failure) == ("Query", "by_id", 1, "")


def test_a_strong_read_in_another_order_needs_a_local_index():
    (finding,) = findings(shop(wanted=BY_AMOUNT), "order")
    assert all(words in finding.remedy for words in ("local index", "created with the table", "10 GB"))
    indexes = {
        "global": {"partition_key": "customerId", "sort_key": "amount"},
        "local": {"local": True, "sort_key": "amount"},
    }
    use = verdict(BY_AMOUNT | {"limit": 3, "descending": True}, indexes=indexes)
    assert (use.index, use.items_read, use.failure) == ("local", 3, "")


@pytest.mark.parametrize("forced", [{}, {"index": "by_store"}])
def test_a_strong_read_of_a_global_index_is_impossible(forced):
    use = verdict(read(given="storeId", consistent=True, **forced), indexes={"by_store": {"partition_key": "storeId"}})
    assert use.failure == "A strongly consistent read of the global index by_store is impossible."


def test_prefixes_an_inverted_index_and_a_sparse_index():
    result = report(example("users"))
    assert [(each.operation, each.index, each.items_read, each.items_returned) for each in result.patterns] == [
        ("GetItem", "", 1, 1),
        ("Query", "", 2, 2),
        ("Query", "inverted", 2, 2),
        ("Scan", "placed", 1, 1),
    ]
    assert 'SK begins_with "ORDER#"' in result.patterns[1].condition
    assert (result.failed, result.findings) == ([], [])


def test_several_entities_are_read_with_one_query():
    design = example("users")
    design["patterns"] = {"all": {"read": ["profile", "order"], "where": {"userId": "123"}}}
    (use,) = report(design).patterns
    assert (use.operation, use.items_read, use.items_returned, use.failure) == ("Query", 5, 3, "")


def test_a_sparse_index_has_no_hot_key_and_serves_only_its_items():
    attributes = {
        "status": {"choices": {"PLACED": 9, "SHIPPED": 1}},
        "PlacedId": {"value": "{orderId}", "when": {"status": "PLACED"}},
    }
    sparse = {"attributes": attributes, "indexes": {"placed": {"partition_key": "PlacedId"}}}
    use = verdict(read(where={"status": "PLACED"}), **sparse)
    assert (use.index, use.items_read, use.items_returned, use.failure, use.remedy) == ("placed", 1_350, 1_350, "", "")
    assert not findings(shop(**sparse), "hot")
    assert verdict(read(index="placed"), **sparse).failure == "The index placed leaves out 150 of its items."


@pytest.mark.rotating
@pytest.mark.parametrize(("index", "requests"), [({"local": True}, 1), ({"partition_key": "customerId"}, 2)])
def test_attributes_that_an_index_lacks_cost_a_read_of_each_item(index, requests):
    indexes = {"by_amount": index | {"sort_key": "amount", "projection": "KEYS_ONLY"}}
    pattern = read(given="customerId", order_by="amount")
    use = verdict(pattern, indexes=indexes)
    assert (use.requests, use.read_units) == (requests, {"by_amount": 0.5, "": 12.5})
    assert findings(shop(wanted=pattern, indexes=indexes), "fetch")
    assert verdict(pattern | {"attributes": ["amount"]}, indexes=indexes).read_units == {"by_amount": 0.5}


@pytest.mark.parametrize(("field", "is_served"), [("{amount}", False), ("{amount:03}", True)])
def test_a_number_in_a_string_gives_ranges_only_if_it_is_padded(field, is_served):
    pattern = read(given="customerId", where={"amount": {">": 100}})
    use = verdict(pattern, attributes={"orderKey": field + "#{orderId}"})
    assert (use.failure, use.items_read < 20) == ("", is_served)


@pytest.mark.parametrize(
    ("codes", "comparison", "read_and_returned"),
    [
        (["120000", "125000", "990000"], {"begins_with": "12"}, (2, 2)),
        (["120000", "125000", "990000"], {"<": "13"}, (2, 2)),
        (["120000", "125000", "990000"], {"between": ["12", "13"]}, (2, 2)),
        (["1200", "1250", "9900"], {"begins_with": "12"}, (2, 2)),
        (["1200", "1250", "9900"], {">=": "1250"}, (2, 2)),
        (["120000", "12500000", "990000"], {"begins_with": "12"}, (2, 2)),
        (["12", "1250", "990000"], {"begins_with": "12"}, (3, 2)),
        (["12", "1250", "990000"], {"<": "13"}, (3, 2)),
    ],
)
def test_a_padded_string_is_compared_without_its_padding(codes, comparison, read_and_returned):
    part = {"count": 3, "items": [{"code": code} for code in codes], "attributes": {"PK": "P", "SK": "C#{code:06}"}}
    design = {
        "tables": {"shop": {"partition_key": "PK", "sort_key": "SK"}},
        "entities": {"part": part},
        "patterns": {"some": {"read": "part", "where": {"code": comparison}, "expect": 2}},
    }
    (use,) = report(design).patterns
    assert (use.items_read, use.items_returned) == read_and_returned


def test_an_update_cannot_change_a_part_of_the_key():
    assert verdict({"update": "order", "set": ["orderDate"]}).failure == "An update cannot change the key orderKey."


def test_a_wrong_expectation_or_a_transaction_without_a_key_fails():
    assert verdict(read(given="customerId", expect=24)).failure == "It returns 25 items instead of 24."
    assert "only by their whole key" in verdict(read(given="customerId", transaction=True)).failure


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("pattern", "items_read", "items_returned"),
    [
        (read(given="customerId"), 30, 30),
        (read(given="customerId", range="orderDate"), 15, 15),
        (read(given="customerId", limit=10), 10, 10),
        (read(given=["customerId", "orderKey"]), 1, 1),
        (read(where={"storeId": "S01"}), 3_000_000, 2_100_000),
        (read(given="orderId"), 3_000_000, 1),
    ],
)
def test_reads_are_scaled_to_production(pattern, items_read, items_returned):
    use = verdict(pattern, count=3_000_000, attributes={"customerId": {"distinct": 100_000, "format": "C{n}"}})
    assert (use.items_read, use.items_returned) == pytest.approx((items_read, items_returned))
    assert use.is_scaled == (items_read > 1)


def test_the_commonest_value_follows_zipfs_law():
    """With the exponent 1, the first of 100 values has 1 / (1 + 1/2 + … + 1/100), or 19 %."""
    (load,) = report(shop(attributes={"customerId": {"distinct": 100, "skew": 1}})).loads
    assert (load.keys[0].key, load.keys[0].units) == ("customerId = 1", pytest.approx(0.19 * 1_500, rel=0.1))


def test_a_sorted_index_that_ignores_the_caller_does_not_replace_the_table():
    pattern = read(given="customerId", where={"status": "PENDING"}, order_by="amount")
    use = verdict(pattern, indexes={"by_status": {"partition_key": "status", "sort_key": "amount"}})
    assert (use.index, use.failure) == ("", "")


def test_a_read_that_matches_nothing_fails_unless_it_expects_that():
    assert verdict(read(where={"customerId": "C1"})).failure == "No sample item matches it."
    assert verdict(read(where={"customerId": "C1"}, expect=0)).read_units == {"": 0.5}


def test_a_transaction_reads_several_entities_by_their_keys():
    design = example("users")
    design["entities"]["settings"] = {
        "items": [{"userId": "123"}],
        "attributes": {"PK": "USER#{userId}", "SK": "SETTINGS"},
    }
    design["patterns"] = {"both": {"read": ["profile", "settings"], "where": {"userId": "123"}, "transaction": True}}
    (use,) = report(design).patterns
    assert (use.operation, use.requests, use.items_returned, use.read_units) == ("TransactGetItems", 1, 2, {"": 4})


def test_a_sparse_index_needs_no_filter_for_its_own_condition():
    attributes = {
        "status": {"choices": {"OPEN": 1, "DONE": 9}},
        "openBy": {"value": "{customerId}", "when": {"status": "OPEN"}},
    }
    pattern = read(given="customerId", where={"status": "OPEN"}, attributes=["orderKey"])
    indexes = {"open": {"partition_key": "openBy", "projection": "KEYS_ONLY"}}
    design = shop(attributes=attributes, indexes=indexes, count=600_000, mine=pattern)
    (use,) = report(design).patterns
    assert (use.index, report(design).findings) == ("open", [])
    assert (use.items_read, use.items_returned) == pytest.approx((1_000, 1_000))


def test_a_scan_of_a_whole_index_is_a_scan():
    indexes = {"by_store": {"partition_key": "storeId", "projection": "KEYS_ONLY"}}
    assert findings(shop(indexes=indexes, stores=read(attributes=["storeId"])), "scan")


@pytest.mark.parametrize("shard", [{"shards": 4}, {"shards": 4, "of": "orderId"}])
def test_sharded_reads_are_scaled_to_production(shard):
    use = verdict(read(), partition_key="PK", attributes={"shard": shard, "PK": "ALL#{shard}"}, count=3_000_000)
    assert use.items_read == pytest.approx(3_000_000)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("where", "items_read"), [({"amount": {">": 180}}, 100), ({"orderDate": {">": "2026-09-29"}}, 10)]
)
def test_a_comparison_keeps_its_share_of_a_collection_that_the_sample_has_one_item_of(where, items_read):
    use = verdict(read(given="customerId", where=where), count=10**7, attributes={"customerId": {"distinct": 10**5}})
    assert (use.items_read, use.items_returned) == pytest.approx((items_read, 10), rel=0.1)


def test_generated_items_copy_what_only_the_given_ones_have():
    design = shop()
    design["entities"]["order"]["items"] = [{"note": "x" * 5_000}]
    assert report(design).patterns[0].write_units == {"": 5}


def test_seconds_since_the_epoch_keep_their_order_in_a_string():
    attributes = {"at": {"time": "epoch"}, "orderKey": "AT#{at}#{orderId}"}
    assert verdict(read(given="customerId", order_by="at", limit=2), attributes=attributes).items_read == 2


def test_a_search_with_a_limit_takes_no_request_for_each_item():
    assert verdict(read(given="orderId", limit=1, scan=True)).requests == 1
