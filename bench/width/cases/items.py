"""Puts, gets and deletes of items of many shapes, singly and in batches."""

from functools import partial
from typing import Any

from bench.width.clusters import puts_of
from bench.width.shapes import Shape, Shapes, key, number
from bench.width.trial import Case, Trial

PLAIN_BYTES = 1_000
KEYS = 8
"""The items of a load, whose requests take them in turns."""
SHAPES = {
    "attributes": (Shapes.attributes, 100),
    "nested": (Shapes.nested, 3),
    "text": (Shapes.ascii_text, 38_000),
    "unicode": (Shapes.unicode_text, 12_000),
    "json-text": (Shapes.json_text, 38_000),
    "binary": (Shapes.binary, 38_000),
    "numbers": (Shapes.numbers, 1_000),
    "string-set": (Shapes.string_set, 1_000),
    "number-set": (Shapes.number_set, 1_000),
    "maps": (Shapes.maps, 200),
}


def put(trial: Trial, shape: Shape = Shapes.ascii_text, table: str = "") -> None:
    """Replace items of one shape. Each put changes its item."""
    table, content = table or trial.cluster.shared_table(), shape(trial.shapes, trial.size or PLAIN_BYTES)
    trial.send(
        "PutItem",
        lambda serial: {"TableName": table, "Item": key(serial % KEYS) | content | {"revision": number(serial)}},
    )


def get(trial: Trial, shape: Shape = Shapes.ascii_text, table: str = "", **members: Any) -> None:
    """Read items of one shape consistently. The `members` are those of GetItem."""
    table, content = table or trial.cluster.shared_table(), shape(trial.shapes, trial.size or PLAIN_BYTES)
    trial.cluster.fill(table, (key(position) | content for position in range(KEYS)))
    request = {"TableName": table, "ConsistentRead": True} | members
    trial.send("GetItem", lambda serial: request | {"Key": key(serial % KEYS)})


def _conditional_put(trial: Trial, *, is_refused: bool = False, **members: Any) -> None:
    content = trial.shapes.attributes(trial.size)
    request = {"TableName": trial.cluster.shared_table(key(position) | content for position in range(KEYS))} | members
    trial.send(
        "PutItem",
        lambda serial: request | {"Item": key(serial % KEYS) | content | {"revision": number(serial)}},
        is_refused=is_refused,
    )


def _delete(trial: Trial) -> None:
    count, content = 500, trial.shapes.attributes(trial.size)
    table = trial.cluster.shared_table(key(position) | content for position in range(count))
    trial.send("DeleteItem", lambda serial: {"TableName": table, "Key": key(serial)}, at_most=count)


def batch_write(trial: Trial) -> None:
    """Put new records in batches of `size`."""
    table, prefix, record = trial.cluster.shared_table(), trial.cluster.new_name(), trial.shapes.record()

    def body_of(serial: int) -> dict[str, Any]:
        items = (key(f"{prefix} {position}", serial) | record for position in range(trial.size))
        return {"RequestItems": {table: puts_of(items)}}

    trial.send("BatchWriteItem", body_of)


def _batch_get(trial: Trial, **members: Any) -> None:
    keys = [key(position) for position in range(trial.size)]
    table = trial.cluster.shared_table(each | trial.shapes.record() for each in keys)
    trial.send("BatchGetItem", lambda _: {"RequestItems": {table: {"Keys": keys} | members}})


_EXISTS = {"ConditionExpression": "attribute_exists(pk)"}
CASES = [
    Case("put", put),
    Case("get", get, plain="get"),
    *(Case(f"put-{name}", partial(put, shape=shape), size) for name, (shape, size) in SHAPES.items()),
    *(Case(f"get-{name}", partial(get, shape=shape), size, "get") for name, (shape, size) in SHAPES.items()),
    Case("get-projected", partial(get, shape=Shapes.maps, ProjectionExpression="pk, content[0].id"), 200, "get"),
    Case("put-condition", partial(_conditional_put, **_EXISTS), 10),
    Case("put-refused", partial(_conditional_put, is_refused=True, ConditionExpression="attribute_not_exists(pk)"), 10),
    Case("put-return-old", partial(_conditional_put, ReturnValues="ALL_OLD"), 10),
    Case("put-legacy", partial(_conditional_put, Expected={"pk": {"ComparisonOperator": "NOT_NULL"}}), 10),
    Case("delete", _delete, 10),
    Case("batch-write", batch_write, 2),
    Case("batch-get", _batch_get, 10, "get"),
    Case("batch-get-projected", partial(_batch_get, ProjectionExpression="pk, price, email"), 10, "get"),
]
