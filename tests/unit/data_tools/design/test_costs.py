"""Prices, bills, and what indexes add to them."""

import pytest

from tests.support.samples.designs import PLACE, findings, read, report, shop
from trizone.data_tools.design.costs import GB, BilledUse, Prices, bill_of, billed_size

pytestmark = pytest.mark.extended

THREE_INDEXES = {f"by_{name}": {"partition_key": name} for name in ("orderId", "amount", "storeId")}


def dollars(**use):
    bill = bill_of(BilledUse(**use), Prices())
    return tuple(round(each, 2) for each in (bill.on_demand, bill.provisioned, bill.storage, bill.other))


@pytest.mark.rotating
def test_1500_writes_a_second():
    plain, indexed, quiet = (
        report(each) for each in (shop(), shop(indexes=THREE_INDEXES), shop() | {"utilization": 0.2})
    )
    assert (plain.bill.provisioned, indexed.bill.provisioned) == pytest.approx((711.75, 2_847.00))
    assert (plain.bill.on_demand, quiet.bill.on_demand) == pytest.approx((2_463.75, 492.75))
    assert {round(each.break_even, 3) for each in (plain, indexed, quiet)} == {0.289}


@pytest.mark.parametrize(
    ("infrequent_access", "million_writes", "million_reads", "write_hour", "read_hour", "gb_month"),
    [(False, 0.625, 0.125, 0.00065, 0.00013, 0.25), (True, 0.78, 0.155, 0.00081, 0.00016, 0.10)],
)
def test_prices_of_both_table_classes(
    infrequent_access, million_writes, million_reads, write_hour, read_hour, gb_month
):
    writes = dollars(write_units=1_000, size=100 * GB, infrequent_access=infrequent_access)
    reads = dollars(read_units=1_000, infrequent_access=infrequent_access)
    assert writes == pytest.approx((2_628 * million_writes, 730_000 * write_hour, 100 * gb_month, 0))
    assert reads == pytest.approx((2_628 * million_reads, 730_000 * read_hour, 0, 0))


@pytest.mark.parametrize(
    ("use", "other"),
    [
        ({"size": 100 * GB, "recovery": True}, 20),
        ({"backup_gb": 100}, 10),
        ({"restore_gb": 100}, 15),
        ({"stream_reads": 100_000}, 0.02),
    ],
)
def test_recovery_backups_restores_and_streams(use, other):
    assert dollars(**use)[3] == other


def test_the_free_tier_has_25_gb_and_25_units_of_each_kind():
    assert dollars(read_units=25, write_units=25, size=25 * GB, free_tier=True)[1:3] == (0, 0)
    assert dollars(read_units=25, write_units=125, size=29 * GB, free_tier=True)[1:3] == (47.45, 1)


def test_a_replicated_write_costs_as_much_as_a_plain_one():
    assert dollars(write_units=500, regions=3) == dollars(write_units=1_500)


def test_storage_adds_100_bytes_for_each_item():
    assert billed_size(5_000, 10) == 6_000


def test_prices_are_dated_and_can_be_overridden():
    assert report(shop()).prices.date == "2026-09-11"
    changed = report(shop() | {"prices": {"million_writes": 1.25}})
    assert (changed.bill.on_demand, changed.prices.date) == (pytest.approx(4_927.5), "2026-09-11, changed")


@pytest.mark.rotating
def test_an_index_that_doubles_the_cost_for_a_twentieth_of_the_queries():
    patterns = {"own": read(given="customerId", per_second=0.95), "by_id": read(given="orderId", per_second=0.05)}
    design = shop(indexes={"by_id": {"partition_key": "orderId"}}, place=PLACE, **patterns)
    assert findings(design, "index")[0].text == "It adds 100% to the table's cost and serves 5% of its reads."
    patterns["by_id"]["per_second"] = 1
    assert not findings(design, "index")
    del design["patterns"]["by_id"]
    assert findings(design, "index")[0].remedy.startswith("Remove it")


def test_an_index_without_enough_capacity_throttles_the_tables_writes():
    design = shop(indexes={"by_id": {"partition_key": "orderId", "write_units": 1_499}})
    design["tables"]["orders"] |= {"read_units": 1, "write_units": 1_500}
    (finding,) = findings(design, "capacity")
    assert finding.text == "It needs 1,500 write units and has 1,499. An exhausted index throttles the table's writes."
