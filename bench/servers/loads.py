"""The loads: closed loops of one kind of request, on random keys."""

from collections.abc import Callable
from functools import partial
from itertools import count
from typing import NamedTuple

import orjson
import uvloop

from bench.harness import load
from bench.harness.requests import http_request
from bench.latency.clients import TABLE as SMALL
from bench.servers.cluster import ENDPOINT
from bench.servers.tables import BATCH_ITEMS, INDEXED, LARGE, Body, TableItems, key_of

type Call = tuple[str, Body]
"""An operation and its request."""
TRANSACTION_ITEMS = 4
MIXED_PUT_SHARE = 0.25


def _get(table: TableItems, *, consistent: bool = True) -> Call:
    return "GetItem", {"TableName": table.name, "Key": table.any_key(), "ConsistentRead": consistent}


def _get_missing(table: TableItems) -> Call:
    key = key_of(table.count + table.dice.randrange(10**9))
    return "GetItem", {"TableName": table.name, "Key": key, "ConsistentRead": True}


def _query(table: TableItems, attribute: str = "pk", **members: object) -> Call:
    values = {":key": table.any_key()["pk"]}
    condition = {"KeyConditionExpression": f"{attribute} = :key", "ExpressionAttributeValues": values}
    return "Query", {"TableName": table.name, **condition, **members}


def _scan(table: TableItems) -> Call:
    return "Scan", {"TableName": table.name, "Select": "COUNT", "ExclusiveStartKey": table.any_key()}


def _batch_get(table: TableItems) -> Call:
    keys = [key_of(number) for number in table.any_numbers(BATCH_ITEMS)]
    return "BatchGetItem", {"RequestItems": {table.name: {"Keys": keys}}}


def _transact_get(table: TableItems) -> Call:
    gets = [{"Get": {"TableName": table.name, "Key": key_of(each)}} for each in table.any_numbers(TRANSACTION_ITEMS)]
    return "TransactGetItems", {"TransactItems": gets}


def _put(table: TableItems) -> Call:
    return "PutItem", table.any_put()


def _update(table: TableItems) -> Call:
    change = {"UpdateExpression": "ADD visits :one", "ExpressionAttributeValues": {":one": {"N": "1"}}}
    return "UpdateItem", {"TableName": table.name, "Key": table.any_key(), **change}


def _mixed(table: TableItems) -> Call:
    return _put(table) if table.dice.random() < MIXED_PUT_SHARE else _get(table)


def _batch(table: TableItems) -> Call:
    return "BatchWriteItem", table.batch(table.any_numbers(BATCH_ITEMS))


def _transact_write(table: TableItems) -> Call:
    """Take the items in turn, so that transactions do not conflict."""
    items = map(table.item, table.next_numbers(TRANSACTION_ITEMS))
    return "TransactWriteItems", {"TransactItems": [{"Put": {"TableName": table.name, "Item": each}} for each in items]}


def _delete(table: TableItems) -> Call:
    return "DeleteItem", {"TableName": table.name, "Key": key_of(*table.next_numbers(1))}


def _has_item(answer: Body) -> bool:
    return "Item" in answer


def _has_items(answer: Body) -> bool:
    return bool(answer["Items"])


def _has_whole_batch(answer: Body) -> bool:
    return len(answer["Responses"].get(LARGE, ())) == BATCH_ITEMS


def is_processed(answer: Body) -> bool:
    return not answer.get("UnprocessedItems")


class ServerLoad(NamedTuple):
    """`items` is the number in one request, unless the answer counts them. An answer that is not right is a failure."""

    make: Callable[[TableItems], Call]
    connections: int
    items: int = 1
    table: str = LARGE
    is_right: Callable[[Body], bool] = is_processed

    def run(self, table: TableItems, seconds: float) -> tuple[load.Measured, int]:
        """Send requests for so long. Return their times, and the number of items that they have read or written."""
        items = 0

        def accept(content: bytes) -> bool:
            nonlocal items
            answer = orjson.loads(content)
            if is_right := self.is_right(answer):
                items += answer.get("ScannedCount", self.items)
            return is_right

        requests = (http_request(ENDPOINT, *self.make(table)) for _ in count())
        measured = uvloop.run(load.run(ENDPOINT, load.for_seconds(requests, seconds), self.connections, accept))
        return measured, items


LOADS = {
    "small": ServerLoad(_get, 64, table=SMALL, is_right=_has_item),
    "gets": ServerLoad(_get, 64, is_right=_has_item),
    "eventual-gets": ServerLoad(partial(_get, consistent=False), 64, is_right=_has_item),
    "missing-gets": ServerLoad(_get_missing, 64, is_right=lambda answer: not _has_item(answer)),
    "queries": ServerLoad(_query, 16, is_right=_has_items),
    "backward-queries": ServerLoad(partial(_query, ScanIndexForward=False), 16, is_right=_has_items),
    "scans": ServerLoad(_scan, 4),
    "batch-gets": ServerLoad(_batch_get, 16, BATCH_ITEMS, is_right=_has_whole_batch),
    "transact-gets": ServerLoad(
        _transact_get, 16, TRANSACTION_ITEMS, is_right=lambda answer: all(map(_has_item, answer["Responses"]))
    ),
    "puts": ServerLoad(_put, 64),
    "updates": ServerLoad(_update, 64),
    "mixed": ServerLoad(_mixed, 64),
    "batches": ServerLoad(_batch, 32, BATCH_ITEMS),
    "transact-writes": ServerLoad(_transact_write, 16, TRANSACTION_ITEMS),
    "deletes": ServerLoad(_delete, 64),
    "local-queries": ServerLoad(
        partial(_query, IndexName="local", Select="ALL_ATTRIBUTES"), 16, table=INDEXED, is_right=_has_items
    ),
    "global-queries": ServerLoad(partial(_query, attribute="buyer", IndexName="global"), 16, table=INDEXED),
    "indexed-puts": ServerLoad(_put, 64, table=INDEXED),
}
"""In the order in which they run. No load reads a table after its deletes."""
