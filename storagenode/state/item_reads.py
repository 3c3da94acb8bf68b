"""Turns stored items into the replies of GetItem and TransactGetItems."""

from collections import deque
from typing import Final

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.expressions.lazy_item import view_of
from trizone.dynamo.expressions.projection import projector_of
from trizone.dynamo.indexes import charged_size
from trizone.dynamo.table import Table

STEP_BYTES: Final = 1 << 20
"""A step ends with the item that brings it to this much JSON. Projecting that takes a few milliseconds."""
PROJECTION_WEIGHT: Final = 128
"""Preparing a byte of an encoded projection takes about as long as projecting so many bytes of JSON."""


def item_reply(get: storage_pb2.Get, stored: bytes | None, schema: Table | None) -> storage_pb2.ItemReply:
    """Return the reply for a stored row. With a `schema`, its indexed vectors count by their dimensions."""
    if stored is None:
        return storage_pb2.ItemReply()
    size, whole = codec.opened(get.key, stored)
    body = projector_of(get.projection)([whole])[0] if get.projection else whole
    reply = storage_pb2.ItemReply(item=body, size=size)
    if schema is not None and schema.vector_indexes:
        reply.charged_size = charged_size(schema, view_of(whole, size), size)
    return reply


class TransactionItems:
    """The rows that a transaction has read at one moment. Calls of `step` move their items into the `reply`."""

    def __init__(self, schema: Table | None) -> None:
        self.reply = storage_pb2.TransactGetReply()
        self.held_bytes = 0
        self._schema = schema
        self._waiting: deque[tuple[storage_pb2.TransactRead, storage_pb2.Get, bytes | None]] = deque()

    def expect(self, read: storage_pb2.TransactRead, get: storage_pb2.Get, stored: bytes | None) -> None:
        """Keep the row for one of the reply's reads."""
        self._waiting.append((read, get, stored))
        self.held_bytes += len(stored or b"")

    def step(self) -> bool:
        """Add the next items, and return whether the reply is complete. Raises CorruptItem."""
        room = STEP_BYTES
        while self._waiting and room > 0:
            read, get, stored = self._waiting.popleft()
            read.item.CopyFrom(item_reply(get, stored, self._schema))
            room -= len(stored or b"") + PROJECTION_WEIGHT * len(get.projection)
        return not self._waiting
