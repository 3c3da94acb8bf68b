"""Further workloads for comparing servers: counters, mixes, batches, transactions and indexes."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from itertools import islice

import uvloop

from bench.harness import requests
from bench.harness.calls import prepare
from bench.harness.load import all_of, run
from bench.harness.requests import TOKEN, WORKLOADS, Requests, create_table, item_of

COUNTERS = 1_000
BATCH = 25
INDEX_KEYS = {"author": 1_000, "day": 365}
"""The partition keys of two global indexes, with their numbers of values."""


def _update(made: Requests, dice: random.Random) -> bytes:
    return made.raw(
        "UpdateItem",
        {
            "TableName": made.table,
            "Key": {"pk": {"S": f"counter-{dice.randrange(COUNTERS):04}"}, "sk": {"S": "0"}},
            "UpdateExpression": "ADD n :one",
            "ExpressionAttributeValues": {":one": {"N": "1"}},
        },
    )


def _mixed(reads: float) -> Callable[[Requests, random.Random], bytes]:
    def make(made: Requests, dice: random.Random) -> bytes:
        return WORKLOADS["get eventual" if dice.random() < reads else "put 1 KB"](made, dice)

    return make


def _batch(made: Requests, dice: random.Random) -> bytes:
    items = [item_of(number, dice.randbytes) for number in dice.sample(range(requests.ITEMS), BATCH)]
    return made.raw(
        "BatchWriteItem", {"RequestItems": {made.table: [{"PutRequest": {"Item": item}} for item in items]}}
    )


def _transact(made: Requests, dice: random.Random) -> bytes:
    puts = [
        {"Put": {"TableName": made.table, "Item": item_of(number, dice.randbytes)}}
        for number in dice.sample(range(requests.ITEMS), 2)
    ]
    return made.raw("TransactWriteItems", {"ClientRequestToken": TOKEN, "TransactItems": puts})


COMPARISON: dict[str, Callable[[Requests, random.Random], bytes]] = {
    **WORKLOADS,
    "update ADD": _update,
    "half writes": _mixed(0.5),
    "5 % writes": _mixed(0.95),
    "batch of 25": _batch,
    "transact 2": _transact,
}


def _put_indexed(made: Requests, dice: random.Random) -> bytes:
    keys = {name: {"S": f"{dice.randrange(values):04}"} for name, values in INDEX_KEYS.items()}
    item = item_of(dice.randrange(requests.ITEMS), dice.randbytes) | keys
    return made.raw("PutItem", {"TableName": made.table, "Item": item})


def indexed_puts(endpoint: str, table: str) -> Iterator[bytes]:
    """Create and fill a table with two global indexes. Its puts, of which nearly all change both index keys."""
    keys = create_table(table)["AttributeDefinitions"]
    prepare(
        endpoint,
        table,
        AttributeDefinitions=keys + [{"AttributeName": name, "AttributeType": "S"} for name in INDEX_KEYS],
        GlobalSecondaryIndexes=[
            {
                "IndexName": name,
                "KeySchema": [{"AttributeName": name, "KeyType": "HASH"}],
                "Projection": {"ProjectionType": "ALL"},
            }
            for name in INDEX_KEYS
        ],
    )
    # An item needs several different puts: repeating its only one would change nothing.
    puts = Requests(endpoint, table).workload("indexed", _put_indexed, variety=10)
    uvloop.run(run(endpoint, all_of(list(islice(puts, requests.ITEMS))), 16))
    return puts
