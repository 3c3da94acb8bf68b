"""Queries and scans of ordinary records, in the table and in its indexes."""

from functools import partial
from typing import Any

from bench.width.clusters import global_index, string_attributes, wait_until
from bench.width.shapes import Item, Shapes, key, number, text
from bench.width.trial import Case, Trial

COLLECTION = "collection"
COLLECTION_ITEMS = 1_000
_LOCAL_INDEX = {
    "IndexName": "local",
    "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "email", "KeyType": "RANGE"}],
    "Projection": {"ProjectionType": "KEYS_ONLY"},
}
_FILTER = "price > :price AND begins_with(address.city, :city)"
_FILTER_VALUES = {":price": number(500), ":city": text("a")}


def records_table(trial: Trial) -> str:
    """Return a table with one item collection of records, and as many records under partition keys of their own."""

    def create() -> str:
        shapes = Shapes(f"{trial.seed} records")
        keys = [key(owner, position) for position in range(COLLECTION_ITEMS) for owner in (COLLECTION, position)]
        table = trial.cluster.new_table(
            (each | shapes.record() | {"owner": each["pk"]} for each in keys),
            AttributeDefinitions=string_attributes("owner", "email"),
            GlobalSecondaryIndexes=[global_index("owner")],
            LocalSecondaryIndexes=[_LOCAL_INDEX],
        )
        count = partial(trial.cluster.call, "Scan", TableName=table, IndexName="owner", Select="COUNT")
        wait_until(lambda: count()["Count"] == len(keys), "the global index")
        return table

    return trial.cluster.kept_table("records", create)


def query(trial: Trial, values: Item | None = None, **members: Any) -> None:
    """Read `size` records of the collection. The `members` are those of Query, and `values` what they refer to."""
    request = {
        "TableName": records_table(trial),
        "KeyConditionExpression": "pk = :key",
        "ExpressionAttributeValues": {":key": text(COLLECTION)} | (values or {}),
        "Limit": trial.size,
    }
    trial.send("Query", lambda _: request | members)


def _legacy_query(trial: Trial) -> None:
    request = {
        "TableName": records_table(trial),
        "KeyConditions": {"pk": {"ComparisonOperator": "EQ", "AttributeValueList": [text(COLLECTION)]}},
        "QueryFilter": {"price": {"ComparisonOperator": "GT", "AttributeValueList": [number(500)]}},
        "Limit": trial.size,
    }
    trial.send("Query", lambda _: request)


def _scan(trial: Trial, **members: Any) -> None:
    request = {"TableName": records_table(trial), "Limit": trial.size} | members
    trial.send("Scan", lambda _: request)


def _scan_in_segments(trial: Trial) -> None:
    """Read the whole table in `size` segments."""
    scan = partial(trial.cluster.call, "Scan", TableName=records_table(trial), TotalSegments=trial.size)

    def read_table(_: int) -> int:
        for segment in range(trial.size):
            start: dict[str, Any] = {}
            while last := scan(Segment=segment, **start).get("LastEvaluatedKey"):
                start = {"ExclusiveStartKey": last}
        return 1

    trial.repeat(read_table)


_QUERIES: dict[str, dict[str, Any]] = {
    "forwards": {},
    "backwards": {"ScanIndexForward": False},
    "count": {"Select": "COUNT"},
    "filter": {"FilterExpression": _FILTER, "values": _FILTER_VALUES},
    "projected": {"ProjectionExpression": "sk, price, email"},
    "nested-paths": {"ProjectionExpression": "sk, address.city, tags[0]"},
    "local-index": {"IndexName": "local"},
    "local-index-fetch": {"IndexName": "local", "Select": "ALL_ATTRIBUTES"},
    "global-index": {
        "IndexName": "owner",
        "KeyConditionExpression": "#owner = :key",
        "ExpressionAttributeNames": {"#owner": "owner"},
    },
}
CASES = [
    *(Case(f"query-{name}", partial(query, **members), 100, "get") for name, members in _QUERIES.items()),
    Case("query-legacy", _legacy_query, 100, "get"),
    Case("scan", _scan, 100, "get"),
    Case("scan-filter", partial(_scan, FilterExpression=_FILTER, ExpressionAttributeValues=_FILTER_VALUES), 100, "get"),
    Case("scan-segments", _scan_in_segments, 4, "get", unit="table"),
]
