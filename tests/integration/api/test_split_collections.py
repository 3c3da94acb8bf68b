"""One partition key with many sort keys splits, in a table and in its index, and no page of a query changes."""

import http.client
from contextlib import closing
from urllib.parse import urlsplit

import orjson
import pytest

import trizone

pytestmark = pytest.mark.extended

TABLE = {
    "TableName": "events",
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "N"} for name in ("pk", "sk", "kind")],
    "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
    "BillingMode": "PAY_PER_REQUEST",
    "GlobalSecondaryIndexes": [
        {
            "IndexName": "by_kind",
            "KeySchema": [{"AttributeName": "kind", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
}


def item(number):
    """Every tenth is in the index, all under one key value."""
    values = {"pk": 1, "sk": number, "rest": number % 7} | ({} if number % 10 else {"kind": 1})
    return {name: {"N": str(value)} for name, value in values.items()}


def call(connection, operation, body):
    """Plain HTTP, because boto3 would spend minutes on parsing the items."""
    connection.request("POST", "/", orjson.dumps(body), {"X-Amz-Target": f"DynamoDB_20120810.{operation}"})
    response = connection.getresponse()
    answer = response.read()
    assert response.status == 200, answer
    return answer


def pages(connection, query):
    """The response bodies, and the number of items in them."""
    body = {"TableName": "events", "ReturnConsumedCapacity": "INDEXES", **query}
    body["ExpressionAttributeValues"] = {":one": {"N": "1"}}
    found, count = [], 0
    while True:
        found.append(call(connection, "Query", body))
        page = orjson.loads(found[-1])
        count += page["Count"]
        if "LastEvaluatedKey" not in page:
            return found, count
        body["ExclusiveStartKey"] = page["LastEvaluatedKey"]


@pytest.mark.parametrize(
    "count", [1_000, pytest.param(200_000, marks=[pytest.mark.soak(minutes=3), pytest.mark.timeout(600)])]
)
def test_queries_return_the_same_bytes_after_splits(count):
    table = {"KeyConditionExpression": "pk = :one", "ConsistentRead": True}
    index = {"KeyConditionExpression": "kind = :one", "IndexName": "by_kind"}
    filtered = {**table, "FilterExpression": "rest = :one", "Limit": count // 5}  # a page ends exactly at a cut
    queries = [
        {**query, "ScanIndexForward": forward}
        for forward in (True, False)
        for query in (table, filtered, {**index, "Limit": count // 30})
    ]
    with (
        trizone.Cluster(settings={"index_wait_seconds": 5}, lazy_partitions=False) as cluster,
        closing(http.client.HTTPConnection(urlsplit(cluster.endpoint).netloc)) as connection,
    ):
        call(connection, "CreateTable", TABLE)
        for first in range(0, count, 25):
            puts = [{"PutRequest": {"Item": item(number)}} for number in range(first, first + 25)]
            call(connection, "BatchWriteItem", {"RequestItems": {"events": puts}})
        before = [pages(connection, query) for query in queries]
        assert [found for _, found in before] == [count, len(range(1, count, 7)), count // 10] * 2
        _, right = cluster.split("events", at=(1, count // 5))
        cluster.split("events", partition=right)
        _, right = cluster.split("events/by_kind", at=1)
        cluster.split("events/by_kind", partition=right)
        for query, expected in zip(queries, before, strict=True):
            assert pages(connection, query) == expected, query
