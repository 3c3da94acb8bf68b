"""What a partition charges, what it throttles, and what it never refuses."""

from collections import Counter
from random import Random

import pytest
from msgspec.structs import replace

from tests.support.samples import partition as partition_samples
from tests.support.samples.partition import INDEXED, NOW_MS, TABLE, Leader, item, key, outline
from tests.support.samples.transactions import MISSING, batch, finish, prepare, put, together, transact
from trizone.cluster.catalog.topology import CatalogTable, CatalogUpdate, Topology
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.table import Throughput
from trizone.dynamo.values import dump
from trizone.storagenode.capacity.meters import Meters
from trizone.storagenode.state.writes.decisions import Answer, Propose, Repeat

LARGE = {"S": "x" * 10_000}


class Metered(Leader):
    """A leader whose table has five write units, with a clock that stands still."""

    def __init__(self, table=TABLE, **changes):
        table = replace(table, **{"throttling": "on", "throughput": Throughput(5, 5), **changes})
        super().__init__(table=table)
        self.now = 0.0
        meters = Meters(1, lambda: self.now, lambda _: None, lambda _: None)
        meters.follow(Topology().with_update(CatalogUpdate("c", 1, 0, 1, tables=(CatalogTable(table),))))
        self.meter = self.partition.items.meter = meters.of(1, table.id)

    @property
    def units(self):
        return self.meter.usage.writes.consumed


def writes(*numbers, **members):
    keys, items = [key("w", number) for number in numbers], [dump(item("w", number)) for number in numbers]
    message = storage_pb2.Writes(keys=keys, operation_ids=numbers, items=items, sizes=[9] * len(keys), **members)
    return storage_pb2.Request(writes=message)


def test_a_page_costs_its_bytes_and_fetched_items_unless_the_service_reads_it():
    meter, reply = Metered().meter, storage_pb2.QueryReply(size=9 * 1024, count=7, fetched_units=2)
    meter.charge_page(storage_pb2.Query(), reply)
    meter.charge_page(storage_pb2.Query(unmetered=True), reply)
    assert (meter.usage.reads.consumed, meter.usage.returned_items) == (2.5, 7)


def test_every_form_of_a_transaction_costs_twice_its_writes():
    leader = Metered(throttling="off")
    first, second, third = (prepare(put(item("a", n, v=LARGE)), operation_id=n, attempt=str(n)) for n in (1, 2, 3))
    for request, units in (first, 20), (together(second, third), 60), (transact(put(item("b", 1)), operation_id=4), 62):
        leader.decide(request)
        assert leader.units == units


def test_prepares_beyond_the_capacity_are_admitted_one_by_one():
    leader = Metered()
    first, second = (prepare(put(item("a", n, v=LARGE)), operation_id=n, attempt=str(n)) for n in (1, 2))
    group = together(first, second)
    group.request_id = "first second"
    admitted, refused = leader.decide_all(group)
    assert (type(admitted), refused.throttled, leader.units) == (Propose, True, 20)
    assert leader.meter.usage.writes.throttled["ProvisionedThroughput"] == 1


def test_a_transaction_doubles_the_tables_units_but_not_those_of_local_indexes():
    leader = Metered(INDEXED, throttling="off")
    leader.put(item("a", 1, a={"S": "a"}, v=LARGE))
    assert leader.units == 10 + 10
    leader.decide(transact(put(item("a", 2, a={"S": "a"}, v=LARGE)), operation_id=90))
    assert leader.units == 20 + 2 * 10 + 10


@pytest.mark.parametrize("table", [TABLE, INDEXED])
def test_deletes_of_missing_items_cost_one_unit_each(table):
    leader = Metered(table)
    leader.decide(batch(delete=(("a", 1), ("a", 2)), operation_id=90))
    assert leader.units == 2


def test_a_failed_condition_is_charged_once_and_a_conflict_is_free():
    leader = Metered(throttling="off")
    leader.put(item("a", 1))
    for _ in range(2):
        leader.decide(transact(put(item("a", 1), MISSING), put(item("a", 2)), operation_id=90))
    leader.decide(prepare(put(item("a", 3)), operation_id=91, attempt="one"))
    leader.put(item("a", 3))
    usage = leader.meter.usage
    assert (usage.conditional_check_failed, usage.transaction_conflicts, leader.units) == (1, 1, 1 + 1 + 2)


@pytest.mark.parametrize("table", [TABLE, INDEXED])
def test_writes_share_an_entry_until_one_is_throttled(table):
    leader, single = Metered(table), Metered(table)
    admitted = sum(isinstance(single.put(item("w", number)), Propose) for number in range(9))
    assert 1 < admitted < 9
    assert outline(leader.decide_all(writes(*range(91, 100)))) == [(Propose, admitted)] + [(Answer, 1)] * (9 - admitted)
    assert outline(leader.decide_all(writes(101, 102, 103, unmetered=True))) == [(Propose, 3)]
    assert leader.meter.usage == single.meter.usage


def test_a_throttled_write_of_a_group_succeeds_when_its_client_retries():
    leader, group = Metered(), writes(*range(91, 100))
    group.count, group.request_id = 9, " ".join("abcdefghi")
    assert leader.decide_all(group)[-1].throttled
    leader.now = 60
    assert leader.decide_all(group)[-1].throttled, "a late duplicate"
    group.request_id = " ".join("abcdefghz")
    assert outline(leader.decide_all(group))[-1] == (Propose, 1)


def test_a_late_duplicate_of_a_throttled_write_stores_nothing_but_the_clients_retry_does():
    leader, request = Metered(), partition_samples.put(item("a", 2), operation_id=90)
    leader.put(item("a", 1, v=LARGE))
    for leader.now, request.request_id in ((0, "first"), (0, "second"), (60, "first"), (60, "second")):
        assert leader.decide(request).throttled
    request.request_id = "third"
    assert isinstance(leader.decide(request), Propose)
    assert leader.meter.usage.writes.throttled["ProvisionedThroughput"] == 2


def test_retries_and_second_phases_are_served_in_debt_and_charged_only_once():
    leader = Metered()
    leader.decide(prepare(put(item("a", 1)), operation_id=90, attempt="one"))
    first = leader.put(item("a", 2, v=LARGE), operation_id=91)
    assert leader.put(item("a", 3)).throttled
    assert leader.put(item("a", 2, v=LARGE), operation_id=91).reply == first.reply
    leader.apply()
    assert isinstance(leader.put(item("a", 2, v=LARGE), operation_id=91), Repeat)
    assert isinstance(leader.decide(finish("one", ("a", 1), commit=True)), Propose)
    assert leader.units == 2 + 10


def test_expiry_and_each_index_row_are_counted_in_debt():
    leader = Metered(ttl_attribute="t")
    leader.put(item("a", 1, v=LARGE, t={"N": str(NOW_MS // 1000 - 5)}))
    rows = [
        storage_pb2.IndexRow(key=row, stored=codec.encode(row, b"{}", (0, 0, 3000, 1, 1)), position=1)
        for row in (key("i", 1), key("i", 2))
    ]
    request = storage_pb2.Request(index_write=storage_pb2.IndexWrite(source=2, position=1, rows=rows))
    assert isinstance(leader.decide(request), Propose)
    assert leader.partition.expire(key("a", 1), NOW_MS, leader.position + 1) is not None
    assert leader.units == 10 + 2 * 3 + 10


def test_another_regions_changes_take_capacity_but_leave_one_second_of_debt():
    leader = Metered(region="east", origins=("east", "east", "west"))
    stamp = codec.make_stamp(NOW_MS, 0)
    rows = [
        storage_pb2.RegionalRow(key=key("r", n), body=b"{}", size=10_000, stamp=stamp, region="west", position=1)
        for n in range(9)
    ]
    write = storage_pb2.RegionalWrite(life=1, source=2, position=1, rows=rows)
    assert leader.decide(storage_pb2.Request(regional_write=write)).reply.won == 9
    assert leader.units == 90
    assert leader.put(item("a", 1)).throttled
    leader.now = 1.1
    assert isinstance(leader.put(item("a", 1)), Propose)


def test_a_few_samples_keep_each_keys_share_of_the_units():
    gate, random, weights = Metered().meter.reads, Random(3), Counter()
    for _ in range(100):
        for _ in range(random.choice((5, 50))):
            gate.count(b"large", 30)
            gate.count_each([b"small"] * 10, [1] * 10, 10)
        samples = gate.report(16).samples
        assert len(samples.keys) <= 32
        for row, weight in zip(samples.keys, samples.weights, strict=True):
            weights[row] += weight
    assert weights.keys() == {b"large", b"small"}
    assert weights[b"large"] / weights.total() == pytest.approx(0.75, abs=0.04)
