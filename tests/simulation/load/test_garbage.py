"""Requests leave no reference cycles. Services collect garbage rarely, so a cycle would hold a request for long."""

import asyncio

import pytest

from tests.simulation.harness.client import SimulatedClient
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.scenarios.scenario import make_table, started
from tests.support.garbage import cyclic_garbage
from tests.support.samples.vectors import numbers
from tests.support.simulated.virtual_loop import run_virtual

NAME = {"TableName": "points"}
ALL = {"Projection": {"ProjectionType": "ALL"}}
TABLE = NAME | {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "tag")],
    "BillingMode": "PAY_PER_REQUEST",
    "GlobalSecondaryIndexes": [ALL | {"IndexName": "tags", "KeySchema": [{"AttributeName": "tag", "KeyType": "HASH"}]}],
    "VectorIndexes": [
        ALL
        | {
            "IndexName": "near",
            "VectorAttribute": {"AttributeName": "v"},
            "Dimensions": 1,
            "DistanceFunction": "COSINE",
        }
    ],
}
KEY, WRONG_KEY = NAME | {"Key": {"id": {"S": "a"}}}, NAME | {"Key": {"id": {"N": "1"}}}
PUT = NAME | {"Item": {"id": {"S": "a"}, "v": {"L": numbers([1])}}}
NEVER = {"ConditionExpression": "attribute_exists(absent)"}
INVALID, CANCELLED = "ValidationException", "TransactionCanceledException"
REQUESTS = [
    ("PutItem", PUT, ""),
    ("PutItem", PUT | NEVER, "ConditionalCheckFailedException"),
    ("PutItem", PUT | {"ConditionExpression": "a = = b"}, INVALID),
    ("GetItem", KEY, ""),
    ("UpdateItem", KEY | {"UpdateExpression": "SET a = absent"}, INVALID),
    ("UpdateItem", KEY | {"UpdateExpression": "SET tag = v"}, INVALID),
    ("Scan", NAME, ""),
    ("SearchVectors", NAME | {"IndexName": "near", "SearchVector": numbers([1]), "TopK": 1}, ""),
    ("TransactWriteItems", {"TransactItems": [{"Put": PUT}]}, ""),
    ("TransactWriteItems", {"TransactItems": [{"Put": PUT | NEVER}]}, CANCELLED),
    ("TransactWriteItems", {"TransactItems": [{"Delete": WRONG_KEY}]}, CANCELLED),
    ("TransactGetItems", {"TransactItems": [{"Get": WRONG_KEY}]}, CANCELLED),
    ("BatchExecuteStatement", {"Statements": [{"Statement": "SELECT"}, {"Statement": "SELECT * FROM points"}]}, ""),
]


@pytest.mark.rotating
def test_answered_and_refused_requests_leave_no_cycles():
    async def main():
        cluster, left = SimulatedCluster(1, small_stores=True, routers=1), []
        await started(cluster)
        client = SimulatedClient(cluster, "client")
        await make_table(client, TABLE)
        for operation, body, error in REQUESTS:
            await client.call(operation, body)  # loads its modules
            with cyclic_garbage() as garbage:
                assert (await client.call(operation, body)).error == error, body
                await asyncio.sleep(1)
            if garbage:
                left.append(f"{operation} {error}: {dict(garbage)}")
        await cluster.close()
        return left

    left = run_virtual(main())
    assert not left, "\n".join(left)
