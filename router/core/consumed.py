"""Renders `ConsumedCapacity` and `ItemCollectionMetrics` as JSON for responses. Pure."""

from typing import Any

import orjson

from trizone.cluster.cost import Cost
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item

GIGABYTE = 1 << 30


def is_brief(body: dict[str, Any]) -> bool:
    """Return whether a request asks for neither consumed capacity nor item collection metrics.

    The node then need not work out what its indexes and vectors cost.
    """
    asked = body.get("ReturnConsumedCapacity", "NONE"), body.get("ReturnItemCollectionMetrics", "NONE")
    return asked == ("NONE", "NONE")


def consumed(table: Table, cost: Cost, detail: str) -> dict[str, Any]:
    """Return one table's `ConsumedCapacity`; `detail` is ReturnConsumedCapacity, TOTAL or INDEXES."""
    capacity: dict[str, Any] = {"TableName": table.name, "CapacityUnits": cost.total}
    if detail == "INDEXES":
        capacity["Table"] = {"CapacityUnits": cost.table}
        for kind, indexes in (("Local", cost.local_indexes), ("Global", cost.global_indexes)):
            if indexes:
                capacity[f"{kind}SecondaryIndexes"] = {
                    name: {"CapacityUnits": units} for name, units in indexes.items()
                }
        if cost.vector_bytes:
            capacity["VectorIndexes"] = {
                name: {"VectorWriteRequestBytes": size} for name, size in cost.vector_bytes.items()
            }
    return capacity


def consumed_member(table: Table, cost: Cost, detail: str | None) -> bytes:
    """Return `,"ConsumedCapacity":{…}` for `body_of`, or nothing unless `detail` asks for it."""
    if detail is None or detail == "NONE":
        return b""
    return b',"ConsumedCapacity":' + orjson.dumps(consumed(table, cost, detail))


def collection(table: Table, key: Item, size: int) -> dict[str, Any]:
    """Return the `ItemCollectionMetrics` of the items that share `key`'s partition key.

    `size` is their bytes as DynamoDB counts them, including their entries in local indexes.
    """
    name = table.keys.hash[0]
    low = float(size // GIGABYTE)
    return {"ItemCollectionKey": {name: key[name]}, "SizeEstimateRangeGB": (low, low + 1)}


def collection_member(table: Table, key: Item, size: int, wanted: str | None) -> bytes:
    """Return `,"ItemCollectionMetrics":{…}` for `body_of`, if SIZE is `wanted` and the table has local indexes."""
    if wanted != "SIZE" or not table.local_indexes:
        return b""
    return b',"ItemCollectionMetrics":' + orjson.dumps(collection(table, key, size))


def body_of(*members: bytes) -> bytes:
    """Return a JSON object of members that each begin with a comma, or are empty."""
    return b"{" + b"".join(members)[1:] + b"}"
