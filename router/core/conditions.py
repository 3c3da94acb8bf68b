"""Builds the protobuf messages that carry a request's conditions, updates and writes to a storage node.

`body` is the client's decoded request, and `compiled` has its parsed expressions.
"""

from typing import Any

import orjson

from trizone.cluster.requests.writes import PlainPut
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import request_validation
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.values import Item, dump


def wire_condition(compiled: Compiled, body: dict[str, Any]) -> storage_pb2.Condition | None:
    """Return the message for the request's condition; None if there is none."""
    if compiled.condition is None:
        return None
    return storage_pb2.Condition(
        tree=compiled.encoded_condition,
        values=orjson.dumps(compiled.values),
        return_old=body.get("ReturnValuesOnConditionCheckFailure") == "ALL_OLD",
    )


def wire_update(row: bytes, key: Item, compiled: Compiled, body: dict[str, Any]) -> storage_pb2.Update:
    """Return the message that updates one item. `row` is its encoded key, and `key` has its key attributes."""
    update = storage_pb2.Update()
    update.key = row
    update.key_attributes = dump(key)
    update.tree = compiled.encoded_update
    if condition := compiled.encoded_condition:
        update.condition = condition
    if body.get("ReturnValuesOnConditionCheckFailure") == "ALL_OLD":
        update.condition_return_old = True
    if "ReturnValues" in body:
        update.return_values = body["ReturnValues"]
    if compiled.values:
        update.values = orjson.dumps(compiled.values)
    return update


def wire_action(
    write: PlainPut | storage_pb2.Put | storage_pb2.Update | storage_pb2.Delete | storage_pb2.Check,
) -> storage_pb2.Action:
    """Wrap a write as an action of a transaction, or of a strongly consistent global table's journal."""
    if isinstance(write, storage_pb2.Update):
        return storage_pb2.Action(update=write)
    if isinstance(write, storage_pb2.Delete):
        return storage_pb2.Action(delete=write)
    if isinstance(write, storage_pb2.Check):
        return storage_pb2.Action(check=write)
    return storage_pb2.Action(put=write.message() if isinstance(write, PlainPut) else write)


def check_return_values(body: dict[str, Any]) -> None:
    """Check that a PutItem or DeleteItem asks for the old item or for nothing. Raises ValidationException."""
    if body.get("ReturnValues", "NONE") not in ("NONE", "ALL_OLD"):
        raise request_validation("ReturnValues can only be ALL_OLD or NONE")
