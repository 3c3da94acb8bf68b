"""The kinds of requests that `test_overload.py` sends, and the tables that they need."""

import json
from collections.abc import Callable, Sequence
from typing import Any
from urllib.request import Request, urlopen

import uvloop

from bench.harness.load import all_of, run
from bench.harness.requests import AUTHORIZATION, create_table, http_request

SMALL, LARGE, LARGEST = 200, 100_000, 390_000
ROWS = 12_000
"""A filtered scan evaluates about 9,000 of them for one page."""
UNIQUE = "#" * 12
"""Stands for a number that differs in each request, so that writes do not conflict. It repeats after a while."""

type Body = dict[str, Any]
type Kind = Callable[[str], tuple[str, Body]]
"""Makes an operation and its body, given the endpoint."""


def _key(pk: object, sk: object = 0) -> Body:
    return {"pk": {"S": str(pk)}, "sk": {"S": f"{sk:05}"}}


def _item(pk: object, sk: object, size: int) -> Body:
    return _key(pk, sk) | {"data": {"S": "x" * size}}


def _batch(table: str, items: Sequence[Body]) -> Body:
    return {"RequestItems": {table: [{"PutRequest": {"Item": item}} for item in items]}}


def _transaction(items: int, size: int) -> Body:
    puts = [{"Put": {"TableName": "written", "Item": _item(f"{UNIQUE}-{n}", 0, size)}} for n in range(items)]
    return {"TransactItems": puts}


def _query(table: str, **members: Any) -> Body:
    values = {":pk": {"S": "list"}}
    return {"TableName": table, "KeyConditionExpression": "pk = :pk", "ExpressionAttributeValues": values, **members}


def _records(endpoint: str) -> tuple[str, Body]:
    arn = call(endpoint, "DescribeTable", {"TableName": "streamed"})["Table"]["LatestStreamArn"]
    pages = []
    for shard in call(endpoint, "DescribeStream", {"StreamArn": arn})["StreamDescription"]["Shards"]:
        start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
        iterator = call(endpoint, "GetShardIterator", start)
        pages.append((len(call(endpoint, "GetRecords", iterator)["Records"]), iterator))
    return "GetRecords", max(pages, key=lambda page: page[0])[1]


_FILTER = {"FilterExpression": "contains(#d, :y)", "ExpressionAttributeNames": {"#d": "data"}}
_FIXED: dict[str, tuple[str, Body]] = {
    "get": ("GetItem", {"TableName": "rows", "Key": _key(1)}),
    "large-get": ("GetItem", {"TableName": "largest", "Key": _key("list")}),
    "put": ("PutItem", {"TableName": "written", "Item": _item(UNIQUE, 0, 1_000)}),
    "large-put": ("PutItem", {"TableName": "written", "Item": _item(UNIQUE, 0, LARGEST)}),
    "large-update": (
        "UpdateItem",
        {
            "TableName": "largest",
            "Key": _key("list"),
            "UpdateExpression": "ADD n :one",
            "ExpressionAttributeValues": {":one": {"N": "1"}},
        },
    ),
    "batch": ("BatchWriteItem", _batch("written", [_item(UNIQUE, n, SMALL) for n in range(25)])),
    "large-batch": ("BatchWriteItem", _batch("written", [_item(UNIQUE, n, LARGE) for n in range(25)])),
    "batch-get": ("BatchGetItem", {"RequestItems": {"rows": {"Keys": [_key(n) for n in range(100)]}}}),
    "large-batch-get": ("BatchGetItem", {"RequestItems": {"pages": {"Keys": [_key("list", n) for n in range(100)]}}}),
    "transaction": ("TransactWriteItems", _transaction(2, SMALL)),
    "large-transaction": ("TransactWriteItems", _transaction(25, LARGE)),
    "query": ("Query", _query("streamed", Limit=20)),
    "large-query": ("Query", _query("pages")),
    "scan": ("Scan", {"TableName": "rows", **_FILTER, "ExpressionAttributeValues": {":y": {"S": "y"}}}),
    "large-scan": ("Scan", {"TableName": "pages"}),
    "partiql": ("ExecuteStatement", {"Statement": """SELECT * FROM "rows" WHERE pk = '1' AND sk = '00000'"""}),
    "large-partiql": ("ExecuteStatement", {"Statement": """SELECT * FROM "rows" WHERE contains("data", 'y')"""}),
}
KINDS: dict[str, Kind] = {name: (lambda _, made=made: made) for name, made in _FIXED.items()} | {"records": _records}


def _target(operation: str) -> str:
    streams = operation in ("DescribeStream", "GetShardIterator", "GetRecords")
    return f"DynamoDB{'Streams' * streams}_20120810.{operation}"


def call(endpoint: str, operation: str, body: Body) -> Body:
    """One request that must succeed."""
    headers = {"X-Amz-Target": _target(operation), "Authorization": AUTHORIZATION}
    with urlopen(Request(endpoint, json.dumps(body).encode(), headers), timeout=60) as answer:
        found: Body = json.load(answer)
    return found


def load_tables(endpoint: str) -> None:
    """Create and fill all tables."""
    for name in ("written", "rows", "pages", "largest"):
        call(endpoint, "CreateTable", create_table(name))
    stream = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}}
    call(endpoint, "CreateTable", create_table("streamed") | stream)
    tables = {
        "rows": [_item(n, 0, 90) for n in range(ROWS)],
        "pages": [_item("list", n, 20_000) for n in range(100)],
        "largest": [_item("list", 0, LARGEST)],
        "streamed": [_item("list", n, 500) for n in range(1_000)],
    }
    batches = [_batch(name, items[at : at + 25]) for name, items in tables.items() for at in range(0, len(items), 25)]
    loaded = uvloop.run(run(endpoint, all_of([http_request(endpoint, "BatchWriteItem", each) for each in batches]), 4))
    assert not loaded.errors
    call(endpoint, "TransactWriteItems", json.loads(json.dumps(_transaction(25, 1)).replace(UNIQUE, "ledger")))
