"""Workloads on nested items: orders of 4 KB or of 1 KB, most of which is a list of maps."""

import random
from typing import Any

from bench.harness.requests import Make, Requests, key_of

ORDERS = 500
LINES = 43
SMALL_ORDERS, SMALL_LINES, ORDERS_PER_BUYER = 10_000, 10, 20
PAGE_ITEMS = 100
STAGES = 20
"""Each filter passes one item in this many."""


def _line(dice: random.Random) -> dict[str, Any]:
    return {
        "sku": {"S": dice.randbytes(6).hex()},
        "title": {"S": dice.randbytes(10).hex()},
        "amount": {"N": str(dice.randrange(1, 10))},
        "price": {"N": f"{dice.randrange(100)}.95"},
        "gift": {"BOOL": dice.random() < 0.5},
        "tags": {"L": [{"S": dice.randbytes(3).hex()} for _ in range(2)]},
    }


def _small_key(number: int) -> dict[str, Any]:
    buyer, order = divmod(number, ORDERS_PER_BUYER)
    return key_of(buyer) | {"sk": {"S": f"{order:03}"}}


def _put(made: Requests, dice: random.Random, number: int, *, is_small: bool = False) -> bytes:
    item = (_small_key(number) if is_small else key_of(number)) | {
        "stage": {"S": f"stage-{number % STAGES:02}"},
        "revision": {"N": "1"},
        "address": {"M": {name: {"S": dice.randbytes(6).hex()} for name in ("street", "city")}},
        "entries": {"L": [{"M": _line(dice)} for _ in range(SMALL_LINES if is_small else LINES)]},
    }
    return made.raw("PutItem", {"TableName": made.table, "Item": item})


def loading(made: Requests) -> list[bytes]:
    """Return the requests that fill the table."""
    dice = random.Random(made.seed)
    return [_put(made, dice, number) for number in range(ORDERS)]


def loading_small(made: Requests) -> list[bytes]:
    """Return the requests that fill the table of small orders."""
    dice = random.Random(made.seed)
    return [_put(made, dice, number, is_small=True) for number in range(SMALL_ORDERS)]


def _get_small(made: Requests, dice: random.Random) -> bytes:
    key = _small_key(dice.randrange(SMALL_ORDERS))
    return made.raw("GetItem", {"TableName": made.table, "Key": key, "ConsistentRead": True})


def _query_small(made: Requests, dice: random.Random) -> bytes:
    values = {":buyer": _small_key(dice.randrange(SMALL_ORDERS))["pk"]}
    members = {"KeyConditionExpression": "pk = :buyer", "ExpressionAttributeValues": values}
    return made.raw("Query", {"TableName": made.table, **members})


def _scan(**members: Any) -> Make:
    return lambda made, _: made.raw("Scan", {"TableName": made.table, "Limit": PAGE_ITEMS, **members})


def _filter(operator: str) -> Make:
    return _scan(FilterExpression=f"stage {operator} :stage", ExpressionAttributeValues={":stage": {"S": "stage-01"}})


def _update(path: str) -> Make:
    members = {
        "UpdateExpression": f"SET {path} = {path} + :one",
        "ConditionExpression": "revision >= :one",
        "ExpressionAttributeValues": {":one": {"N": "1"}},
    }
    return lambda made, dice: made.raw(
        "UpdateItem", {"TableName": made.table, "Key": key_of(dice.randrange(ORDERS)), **members}
    )


WORKLOADS: dict[str, Make] = {
    "nested-put": lambda made, dice: _put(made, dice, dice.randrange(ORDERS)),
    "nested-filter": _filter("="),
    "nested-range": _filter("<"),
    "nested-projection": _scan(ProjectionExpression="pk, stage, address.city"),
    "nested-update": _update("revision"),
    "nested-list-update": _update("entries[0].amount"),  # the worst case: it decodes nearly the whole item
}
SMALL_WORKLOADS: dict[str, Make] = {
    "order-get": _get_small,
    "order-put": lambda made, dice: _put(made, dice, dice.randrange(SMALL_ORDERS), is_small=True),
    "order-query": _query_small,
}
