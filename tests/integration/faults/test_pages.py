"""The faults that end pages early, and the option that spares an SDK's retries."""

import pytest

from tests.integration.faults.programs import KEY_SCHEMA, create_table, get, increment, key, put

SORTED = [*KEY_SCHEMA, {"AttributeName": "at", "KeyType": "RANGE"}]
VALUES = {"S": ["a", "ab", "b ", "é"], "N": ["-1", "0", "2.5", "1700000000"], "B": [b"\0\0", b"\1", b"ab", b"\xff"]}


def pages_of(client, operation, **request):
    return [page["Items"] for page in client.get_paginator(operation).paginate(ConsistentRead=True, **request)]


def test_a_short_page_has_half_of_the_rows_or_as_many_as_asked(faults, client, table):
    for name in "abcdef":
        put(client, table, name)
    whole = client.scan(TableName=table, ConsistentRead=True)["Items"]
    with faults.short_page(table=table) as fault:
        assert pages_of(client, "scan", TableName=table) == [whole[:3], whole[3:4], whole[4:5], whole[5:]]
        assert fault.hits == 3
    faults.short_page(items=2, next=1)
    first = client.execute_statement(Statement=f'SELECT * FROM "{table}"')
    rest = client.execute_statement(Statement=f'SELECT * FROM "{table}"', NextToken=first["NextToken"])
    assert (first["Items"], rest["Items"]) == (whole[:2], whole[2:])


@pytest.mark.rotating
@pytest.mark.parametrize("type_", VALUES)
def test_an_empty_page_comes_before_each_page_and_hides_no_item(faults, client, type_):
    values = [{type_: each} for each in VALUES[type_]]
    hashed, ordered = create_table(client, type_), create_table(client, type_, SORTED)
    for value in values:
        client.put_item(TableName=hashed, Item={"id": value})
        client.put_item(TableName=ordered, Item={"id": values[1], "at": value})
    query = {
        "TableName": ordered,
        "KeyConditionExpression": "id = :id",
        "ExpressionAttributeValues": {":id": values[1]},
    }
    for operation, request in (
        ("scan", {"TableName": hashed}),
        ("scan", {"TableName": ordered}),
        ("query", query),
        ("query", query | {"ScanIndexForward": False}),
    ):
        (items,) = pages_of(client, operation, **request)
        with faults.empty_page():
            assert pages_of(client, operation, **request, Limit=3) == [[], items[:3], [], items[3:]]


def test_a_query_for_one_key_has_no_empty_page(faults, client, table):
    put(client, table)
    fault, values = faults.empty_page(), {":id": key("a")["id"]}
    pages = pages_of(
        client, "query", TableName=table, KeyConditionExpression="id = :id", ExpressionAttributeValues=values
    )
    assert (pages, fault.hits) == ([[key("a")]], 0)


def test_only_first_attempts_lose_their_reply(faults, client, table):
    fault = faults.lost_reply(table=table, attempts="first")
    retries = [client.update_item(**increment(table))["ResponseMetadata"]["RetryAttempts"] for _ in range(2)]
    assert (retries, fault.hits, get(client, table)["n"]) == ([1, 1], 2, {"N": "4"})
