"""The forms in which writes travel to storage nodes.

Concurrent writes to one partition are combined into one request, a *group* (groups.py). A put consists of the encoded
row key, the item as JSON, and its size as DynamoDB counts it.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from trizone.cluster.wire import storage_pb2

GROUP_BYTES_MAX: Final = 128 << 10
"""The limit on a group's item bytes: a group becomes one log entry, which cannot be split."""


class PlainPut(msgspec.Struct, frozen=True):
    """A `Put` without a condition or return values. A group sends only these fields, so it needs no message."""

    key: bytes
    item: bytes
    size: int

    def message(self) -> storage_pb2.Put:
        """The equivalent message."""
        return storage_pb2.Put(key=self.key, item=self.item, size=self.size)


type ItemWrite = PlainPut | storage_pb2.Put | storage_pb2.Update | storage_pb2.Delete | storage_pb2.Check


def operation_of(action: storage_pb2.Action) -> ItemWrite:
    """The put, update, delete or check."""
    operation: ItemWrite = getattr(action, action.WhichOneof("action"))
    return operation


def atomic_writes(actions: Sequence[storage_pb2.Action], transaction: bytes, payload: bytes) -> storage_pb2.Writes:
    """Return the message for a transaction within one partition.

    `transaction` identifies the client's idempotency token, and is empty if it sent none. `payload` is the hash of the
    actions as the client sent them.
    """
    keys = [operation_of(action).key for action in actions]
    writes = storage_pb2.Writes(keys=keys, atomic=True, transaction=transaction, payload=payload)
    for action in actions:
        writes.actions.add().CopyFrom(action)  # the constructor would serialize and parse it
    return writes
