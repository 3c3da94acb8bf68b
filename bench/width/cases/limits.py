"""Requests whose large inputs are near DynamoDB's limits, and so are the likeliest to hold an event loop."""

from functools import partial
from typing import Any

from bench.width.cases import items, transactions, updates
from bench.width.cases.statements import insertion
from bench.width.clusters import BATCH_ITEMS, puts_of
from bench.width.shapes import Item, Shapes, key, number, text
from bench.width.trial import Case, Trial

LARGE_ITEMS = 10
"""Of 400 KB each, these fill a transaction's 4 MB."""


def _large_items(trial: Trial) -> list[Item]:
    content = trial.shapes.maps(trial.size)
    return [key("large", position) | content for position in range(LARGE_ITEMS)]


def _batch_write(trial: Trial) -> None:
    table, large = trial.cluster.shared_table(), _large_items(trial)
    trial.send(
        "BatchWriteItem",
        lambda serial: {"RequestItems": {table: puts_of(item | {"revision": number(serial)} for item in large)}},
    )


def _batch_get(trial: Trial) -> None:
    table = trial.cluster.shared_table(_large_items(trial))
    keys = [key("large", position) for position in range(LARGE_ITEMS)]
    trial.send("BatchGetItem", lambda _: {"RequestItems": {table: {"Keys": keys}}})


def _transact_large_items(trial: Trial) -> None:
    table, large, prefix = trial.cluster.shared_table(), _large_items(trial), trial.cluster.new_name()

    def body_of(serial: int) -> dict[str, Any]:
        new = (item | key(f"{prefix} {position}", serial) for position, item in enumerate(large))
        return {"TransactItems": [{"Put": {"TableName": table, "Item": item}} for item in new]}

    trial.send("TransactWriteItems", body_of)


def _filter_large_items(trial: Trial) -> None:
    request = {
        "TableName": trial.cluster.shared_table(_large_items(trial)),
        "KeyConditionExpression": "pk = :key",
        "FilterExpression": "contains(content, :event)",
        "ExpressionAttributeValues": {":key": text("large"), ":event": trial.shapes.maps(1)["content"]["L"][0]},
    }
    trial.send("Query", lambda _: request)


def _batch_of_inserts(trial: Trial) -> None:
    """Insert items of `size` attributes. The statements may have 16,384 words and signs together."""
    table, prefix, names = (
        trial.cluster.shared_table(),
        trial.cluster.new_name(),
        [*trial.shapes.attributes(trial.size)],
    )

    def body_of(serial: int) -> dict[str, Any]:
        partitions = (f"{prefix} {position}" for position in range(BATCH_ITEMS))
        return {"Statements": [insertion(table, partition, names, serial) for partition in partitions]}

    trial.send("BatchExecuteStatement", body_of)


CASES = [
    Case("limit-put-numbers", partial(items.put, shape=Shapes.numbers), 5_500),
    Case("limit-put-number-set", partial(items.put, shape=Shapes.number_set), 6_000),
    Case("limit-put-string-set", partial(items.put, shape=Shapes.string_set), 2_800),
    Case("limit-put-attributes", partial(items.put, shape=Shapes.attributes), 2_200),
    Case("limit-append", updates.append, 1_300),
    Case("limit-add-number", partial(updates.add_member, shape=Shapes.number_set), 6_000),
    Case("limit-filter", _filter_large_items, 1_300, "get"),
    Case("limit-batch-write", _batch_write, 1_300),
    Case("limit-batch-get", _batch_get, 1_300, "get"),
    Case("limit-transact-bytes", _transact_large_items, 1_300),
    Case("limit-transact-put", transactions.put, 10),
    Case("limit-transact-get", transactions.get, 10, "get"),
    Case("limit-partiql-batch", _batch_of_inserts, 15),
]
