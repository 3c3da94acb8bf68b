"""Further workloads for comparing servers: counters, mixes, batches, transactions, indexes and nested items."""

import random
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import uvloop

from bench.harness import nested, requests
from bench.harness.calls import prepare
from bench.harness.load import all_of, run
from bench.harness.requests import TOKEN, WORKLOADS, Make, Requests, create_table, item_of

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


@dataclass(frozen=True)
class TableWorkload:
    """A workload that needs a table of its own. `indexes` are as `INDEX_KEYS`, and `loading` gives the first puts."""

    make: Make
    loading: Callable[[Requests], list[bytes]]
    indexes: Mapping[str, int] = field(default_factory=dict)

    def start(self, endpoint: str, table: str) -> Iterator[bytes]:
        """Create and fill the table, and return the workload's requests."""
        made = Requests(endpoint, table)
        prepare(endpoint, table, **(_with_indexes(self.indexes) if self.indexes else {}))
        if errors := uvloop.run(run(endpoint, all_of(self.loading(made)), 16)).errors:
            sys.exit(f"{errors} items could not be loaded into {table} at {endpoint}.")
        # An indexed item needs several different puts: repeating its only one would change nothing.
        return made.workload("own table", self.make, variety=10 if self.indexes else 1)


def _with_indexes(names: Collection[str]) -> dict[str, Any]:
    keys = create_table("")["AttributeDefinitions"]
    return {
        "AttributeDefinitions": keys + [{"AttributeName": name, "AttributeType": "S"} for name in names],
        "GlobalSecondaryIndexes": [
            {
                "IndexName": name,
                "KeySchema": [{"AttributeName": name, "KeyType": "HASH"}],
                "Projection": {"ProjectionType": "ALL"},
            }
            for name in names
        ],
    }


def _indexed_puts(indexes: Mapping[str, int]) -> TableWorkload:
    """Return a workload of puts, of which nearly all change every index key."""

    def put(made: Requests, dice: random.Random) -> bytes:
        keys = {name: {"S": f"{dice.randrange(values):04}"} for name, values in indexes.items()}
        item = item_of(dice.randrange(requests.ITEMS), dice.randbytes) | keys
        return made.raw("PutItem", {"TableName": made.table, "Item": item})

    def loading(made: Requests) -> list[bytes]:
        dice = random.Random(made.seed)
        return [put(made, dice) for _ in range(requests.ITEMS)]

    return TableWorkload(put, loading, indexes)


TABLE_WORKLOADS = {
    "two-indexes-put": _indexed_puts(INDEX_KEYS),
    "eight-indexes-put": _indexed_puts(INDEX_KEYS | {f"label{number}": 500 for number in range(6)}),
    **{name: TableWorkload(make, nested.loading) for name, make in nested.WORKLOADS.items()},
}
