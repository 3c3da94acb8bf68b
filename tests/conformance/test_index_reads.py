"""Filters, start keys and empty key values in reads of indexes that project only keys."""

import pytest

from tests.conformance.indexes import definitions, first_wanted, index
from tests.support.endpoint import VALIDATION, key, new_table, random_name, refused, s

ENTRY = key(p="1", c="2", i="3")
EMPTY = "cannot contain an empty string value. "

pytestmark = pytest.mark.parametrize("name", ["local", "global"])


@pytest.fixture(scope="module")
def table(client):
    request = new_table(
        random_name(),
        "p:S",
        "c:S",
        LocalSecondaryIndexes=[index("local", "p", "i", projection="KEYS_ONLY")],
        GlobalSecondaryIndexes=[index("global", "p", "i", projection="KEYS_ONLY")],
    )
    request["AttributeDefinitions"] += definitions("i:S")
    client.create_table(**request)
    table = request["TableName"]
    client.get_waiter("table_exists").wait(TableName=table)
    client.put_item(TableName=table, Item={**ENTRY, "extra": s()})
    yield table
    client.delete_table(TableName=table)


def query(client, table, name, **members):
    condition = {"KeyConditionExpression": "p = :p", "ExpressionAttributeValues": {":p": s("1")}}
    return client.query(TableName=table, IndexName=name, **condition | members)


def test_query_rejects_a_filter_on_an_unprojected_attribute(client, table, name):
    with refused(VALIDATION, f"Secondary index {name} does not project one or more filter attributes: [extra]"):
        query(client, table, name, FilterExpression="attribute_exists(extra.part)")


def test_scan_treats_an_unprojected_attribute_as_missing(client, table, name):
    request = {"TableName": table, "IndexName": name, "FilterExpression": "attribute_not_exists(extra)"}
    assert first_wanted(lambda: client.scan(**request), lambda page: page["ScannedCount"])["Items"] == [ENTRY]


def test_only_scan_names_the_index_for_an_empty_start_key_value(client, table, name):
    start = {**ENTRY, "i": s("")}
    with refused(VALIDATION, f"{EMPTY}Key: i"):
        query(client, table, name, ExclusiveStartKey=start)
    with refused(VALIDATION, f"{EMPTY}IndexName: {name}, IndexKey: i"):
        client.scan(TableName=table, IndexName=name, ExclusiveStartKey=start)


def test_the_start_key_is_checked_before_select(client, table, name):
    with refused(VALIDATION, "The provided starting key is invalid"):
        query(client, table, name, ExclusiveStartKey=key(p="1"), Select="ALL_ATTRIBUTES")


def test_an_empty_key_condition_value_names_the_index(client, table, name):
    values = {":p": s("1"), ":i": s("")}
    with refused(VALIDATION, f"{EMPTY}IndexName: {name}, IndexKey: i"):
        query(client, table, name, KeyConditionExpression="p = :p AND i > :i", ExpressionAttributeValues=values)
