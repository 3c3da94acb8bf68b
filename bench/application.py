"""A typical test of an application: it creates a table with indexes, makes 34 small requests and deletes the table.

Test runs that are timed import this module, so it imports nothing of the harness.
"""

import time
import uuid
from collections.abc import Sequence
from typing import Any

CUSTOMERS = 5
SEEDED, ADDED, SHIPPED, CANCELLED = range(25), range(25, 35), range(5), range(33, 35)
POLL_S = 0.002
STATUS = {"ExpressionAttributeNames": {"#status": "status"}, "ExpressionAttributeValues": {":new": {"S": "shipped"}}}


def _key(number: int) -> dict[str, Any]:
    return {"customer": {"S": f"customer-{number % CUSTOMERS}"}, "id": {"S": f"order-{number:03}"}}


def _order(number: int, indexes: Sequence[str]) -> dict[str, Any]:
    """Return an item that is in every index."""
    keys = _key(number) | {name: {"S": f"{name}-{number % 7}"} for name in indexes}
    return keys | {"status": {"S": "placed"}, "cents": {"N": str(number)}, "comment": {"S": "c" * 200}}


def _key_schema(partition_key: str) -> list[dict[str, str]]:
    return [{"AttributeName": partition_key, "KeyType": "HASH"}, {"AttributeName": "id", "KeyType": "RANGE"}]


def _create(client: Any, table: str, indexes: Sequence[str]) -> None:
    client.create_table(
        TableName=table,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=_key_schema("customer"),
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("customer", "id", *indexes)],
        GlobalSecondaryIndexes=[
            {"IndexName": name, "KeySchema": _key_schema(name), "Projection": {"ProjectionType": "ALL"}}
            for name in indexes
        ],
    )
    while client.describe_table(TableName=table)["Table"]["TableStatus"] != "ACTIVE":
        time.sleep(POLL_S)


def _write(client: Any, table: str, indexes: Sequence[str]) -> None:
    puts = [{"PutRequest": {"Item": _order(number, indexes)}} for number in SEEDED]
    assert not client.batch_write_item(RequestItems={table: puts})["UnprocessedItems"]
    for number in ADDED:
        client.put_item(TableName=table, Item=_order(number, indexes), ConditionExpression="attribute_not_exists(id)")
    for number in SHIPPED:
        update = {"UpdateExpression": "SET #status = :new", "ReturnValues": "ALL_NEW", **STATUS}
        assert client.update_item(TableName=table, Key=_key(number), **update)["Attributes"]["status"]["S"] == "shipped"
    for number in CANCELLED:
        client.delete_item(TableName=table, Key=_key(number))


def _read(client: Any, table: str, indexes: Sequence[str]) -> None:
    shipped = client.query(TableName=table, IndexName="status", KeyConditionExpression="#status = :new", **STATUS)
    assert shipped["Count"] == len(SHIPPED)
    for number in SEEDED[5:15]:
        assert client.get_item(TableName=table, Key=_key(number))["Item"] == _order(number, indexes)
    for number in range(3):
        values = {":customer": _key(number)["customer"]}
        found = client.query(
            TableName=table, KeyConditionExpression="customer = :customer", ExpressionAttributeValues=values
        )
        assert found["Count"] == (len(SEEDED) + len(ADDED)) // CUSTOMERS
    for _ in range(2):
        assert client.scan(TableName=table)["Count"] == len(SEEDED) + len(ADDED) - len(CANCELLED)


def _delete(client: Any, table: str, _indexes: Sequence[str]) -> None:
    client.delete_table(TableName=table)


PHASES = {"create": _create, "18 writes": _write, "16 reads": _read, "delete": _delete}


def application_test(client: Any, index_count: int = 1) -> dict[str, float]:
    """Run it with a boto3 client, and check the answers. The milliseconds of the whole test and of each phase."""
    table, spent = f"test-{uuid.uuid4().hex}", {}
    indexes = ["status", *(f"facet{number}" for number in range(1, index_count))]
    for name, phase in PHASES.items():
        began = time.perf_counter()
        phase(client, table, indexes)
        spent[name] = 1e3 * (time.perf_counter() - began)
    return {"whole test": sum(spent.values()), **spent}
