"""Builds the `Writes` message, and takes groups apart."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from trizone.cluster.wire import storage_pb2

GROUP_BYTES_MAX: Final = 128 << 10
"""The limit on a group's item bytes: a group becomes one log entry, which cannot be split."""


def action_key(action: storage_pb2.Action) -> bytes:
    """The row key of the action's item."""
    key: bytes = getattr(action, action.WhichOneof("action")).key
    return key


def atomic_writes(actions: Sequence[storage_pb2.Action], transaction: bytes, payload: bytes) -> storage_pb2.Writes:
    """A transaction within one partition. `transaction` is empty if the client sent no token."""
    writes = storage_pb2.Writes(keys=map(action_key, actions), atomic=True, transaction=transaction, payload=payload)
    for action in actions:
        writes.actions.add().CopyFrom(action)  # the constructor would serialize and parse it
    return writes


def single_requests(request: storage_pb2.Request) -> list[storage_pb2.Request]:
    """One request for each call of a group, or for each write of a batch whose writes have their own operation ids."""
    if request.HasField("commits"):
        singles = [storage_pb2.Request(finish=commit) for commit in request.commits.commits]
    elif request.HasField("prepares"):
        members = zip(request.prepares.prepares, request.prepares.operation_ids, strict=True)
        singles = [storage_pb2.Request(prepare=prepare, operation_id=operation_id) for prepare, operation_id in members]
    else:
        singles = _single_writes(request.writes)
    request_ids = request.request_id.split(" ") if request.count else [request.request_id] * len(singles)
    for index, single in enumerate(singles):
        single.id = request.id + index
        single.partition = request.partition
        single.table = request.table
        single.deadline_ms = request.deadline_ms
        single.epoch = request.epoch
        single.schema_version = request.schema_version
        single.request_id = request_ids[index]
    return singles


def _single_writes(writes: storage_pb2.Writes) -> list[storage_pb2.Request]:
    singles = [
        storage_pb2.Request(put=storage_pb2.Put(key=key, item=item, size=size))
        if item
        else storage_pb2.Request(delete=storage_pb2.Delete(key=key))
        for key, item, size in zip(writes.keys, writes.items, writes.sizes, strict=False)
    ]
    for action in writes.actions:
        kind = action.WhichOneof("action")
        singles.append(storage_pb2.Request(**{kind: getattr(action, kind)}))
    for single, operation_id in zip(singles, writes.operation_ids, strict=True):
        single.operation_id, single.unmetered = operation_id, writes.unmetered
    return singles
