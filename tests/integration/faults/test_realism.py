"""Injected throttles have the responses and metrics of real ones."""

import pytest

from tests.integration.faults.programs import INDEXES, create_table, put, puts
from tests.support.throttled import KEY, create, error_of, item, maximum, read, units
from trizone.router.collector import RouterMetrics

OTHER = {"p": {"S": "other"}}


def responses(client, table):
    keys = [KEY, OTHER]
    writes = [{"Delete": {"TableName": table, "Key": key}} for key in keys]
    statement = {"Statement": f"DELETE FROM \"{table}\" WHERE p = 'hot'"}
    found = [
        error_of(client.delete_item, TableName=table, Key=KEY),
        error_of(read, client, table),
        error_of(client.batch_write_item, RequestItems={table: [{"DeleteRequest": {"Key": key}} for key in keys]}),
        error_of(client.transact_write_items, TransactItems=writes),
        error_of(client.transact_write_items, TransactItems=writes[:1]),
        error_of(client.transact_get_items, TransactItems=[{"Get": {"TableName": table, "Key": KEY}}]),
        error_of(client.execute_statement, **statement),
        error_of(client.execute_transaction, TransactStatements=[statement]),
        client.batch_execute_statement(Statements=[statement]),
    ]
    return [each | {"ResponseMetadata": each["ResponseMetadata"]["HTTPStatusCode"]} for each in found]


@pytest.mark.parametrize(("capacity", "reason"), [(units(1, 1), None), (maximum(1, 1), "MaxOnDemandThroughput")])
def test_an_injected_throttle_equals_a_real_one(trizone_cluster, trizone_faults, no_retries, capacity, reason):
    table = create(no_retries, capacity)
    with trizone_faults.throttle(table=table, reason=reason):
        injected = responses(no_retries, table)
    trizone_cluster.set_throttling(table, "on")
    no_retries.put_item(TableName=table, Item=item(kilobytes=400))
    read(no_retries, table)
    error_of(no_retries.put_item, TableName=table, Item=item("other", 400))  # its node may not know of the debt yet
    assert injected == responses(no_retries, table)


def test_injected_events_are_counted_by_table_until_it_is_deleted(trizone_cluster, trizone_faults, no_retries):
    table = create_table(no_retries, GlobalSecondaryIndexes=INDEXES)

    def counts(name):
        samples = [
            each for family in RouterMetrics(trizone_cluster._services.router).collect() for each in family.samples
        ]
        named = [each for each in samples if each.name == f"trizone_router_{name}_total" and each.value]
        return {(*each.labels.values(), each.value)[1:] for each in named if each.labels["table"] == table}

    with trizone_faults.throttle(table=table, index="by-id"):
        assert error_of(put, no_retries, table)
    with trizone_faults.unprocessed(items=2):
        no_retries.batch_write_item(RequestItems={table: puts("abc")})
    with trizone_faults.conflict():
        assert error_of(put, no_retries, table)
    hot = ("Write", "KeyRangeThroughput")
    assert counts("injected_throttle_events") == {("by-id", *hot, 1), ("", *hot, 3)}
    assert counts("injected_conflicts") == {(1,)}
    assert counts("table_throttled_requests") == {("PutItem", 1)}, "although no PutItem has succeeded yet"

    no_retries.delete_table(TableName=table)
    no_retries.get_waiter("table_not_exists").wait(TableName=table, WaiterConfig={"Delay": 0.02, "MaxAttempts": 1000})
    trizone_faults.clear()
    assert counts("injected_throttle_events") == set()
