"""Evaluates a partition's share of a BatchWriteItem. Each write is independent; successful ones share an entry."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeAlias

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import transaction_conflict
from trizone.storagenode.state.decisions import Answer, Propose
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.transaction_commands import (
    NO_PAYLOAD,
    NO_TRANSACTION,
    TransactCommand,
    WrittenItem,
    encode_transact,
)
from trizone.storagenode.state.transaction_marks import Marks
from trizone.storagenode.state.write_results import WriteDecision, refuse, result_of
from trizone.storagenode.state.writes import Changed, OldItem, Unchanged

_Members: TypeAlias = Iterable[tuple[bytes, bytes, int, tuple[OldItem, int]]]
"""Per write: row key, new item (none for a delete), its size, the old item, and the position that it depends on.

Keys are unique.
"""


class _Done(msgspec.Struct, frozen=True):
    """The result of a batch. If it writes nothing, its reply depends on the entries up to `resting_on`."""

    reply: storage_pb2.TransactReply
    writes: list[WrittenItem]
    resting_on: int


class Batches:
    """The decisions on batches in one partition."""

    def __init__(
        self, items: Items, marks: Marks, remember: Callable[[int, int, storage_pb2.TransactReply], None]
    ) -> None:
        """`remember(operation_id, position, reply)` records the entry that executes a request."""
        self._items = items
        self._marks = marks
        self._remember = remember

    def decide(self, request: storage_pb2.Request, wall_ms: int, position: int) -> Propose | Answer:
        """Evaluate a batch, like `PartitionMachine.decide`."""
        batch = request.batch
        # Read all rows before putting any write in flight, because a damaged row fails the whole batch.
        found = [self._items.current(key) for key in batch.keys]
        members = zip(batch.keys, batch.items, batch.sizes, found, strict=True)
        stamp = self._items.next_stamp(wall_ms)
        everything_is_done = not self._marks and not self._items.is_indexed
        done = (self._write_all if everything_is_done else self._weigh_all)(members, stamp, position)
        if not done.writes:
            return Answer(done.reply, done.resting_on)
        reply = done.reply.SerializeToString()
        command = TransactCommand(
            request.operation_id, stamp, NO_TRANSACTION, NO_PAYLOAD, (), tuple(done.writes), reply
        )
        self._remember(request.operation_id, position, done.reply)
        return Propose(encode_transact(command), done.reply)

    def _write_all(self, members: _Members, stamp: int, position: int) -> _Done:
        """The fast path, for when no write can fail and the reply needs only sizes."""
        writes, old_sizes, resting_on = [], [], 0
        for key, item, size, (old, since) in members:
            old_size = old.size
            old_sizes.append(old_size)
            if item or old.stored is not None:
                stored = self._items.put_in_flight(key, Changed(item or None, size, b""), 0, stamp, position)
                writes.append(WrittenItem(key, stored, old_size))
            else:
                resting_on = max(resting_on, since)
        return _Done(storage_pb2.TransactReply(old_sizes=old_sizes), writes, resting_on)

    def _weigh_all(self, members: _Members, stamp: int, position: int) -> _Done:
        writes, results, resting_on = [], [], 0
        for key, item, size, (old, since) in members:
            each = self._weigh(key, item, size, old, since)
            results.append(each.result)
            resting_on = max(resting_on, each.resting_on)
            if isinstance(each.outcome, Changed):
                stored = self._items.put_in_flight(key, each.outcome, each.growth, stamp, position)
                writes.append(WrittenItem(key, stored, each.old.size))
        return _Done(storage_pb2.TransactReply(results=results), writes, resting_on)

    def _weigh(self, key: bytes, item: bytes, size: int, old: OldItem, resting_on: int) -> WriteDecision:
        mark, since = self._marks.current(key)
        if mark is not None:
            return refuse(key, old, transaction_conflict(), since)
        return result_of(self._items, key, old, _outcome(item, size, old), resting_on)


def _outcome(item: bytes, size: int, old: OldItem) -> Changed | Unchanged:
    return Changed(item or None, size, b"") if item or old.stored is not None else Unchanged()
