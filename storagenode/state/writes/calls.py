"""Reads every kind of write request as a list of calls, each with its own operation id and outcome."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from trizone.cluster.requests.writes import ItemWrite, PlainPut, operation_of
from trizone.cluster.wire import storage_pb2


class WriteCall(msgspec.Struct, frozen=True):
    """One write, or the writes that share an operation id. Those of a `transaction` all succeed or all fail."""

    operation_id: int
    writes: Sequence[ItemWrite]
    transaction: storage_pb2.Writes | storage_pb2.Transact | storage_pb2.Prepare | None = None


def calls_of(request: storage_pb2.Request, first: int) -> list[WriteCall]:
    """The calls from the one with index `first` on. Only groups and batches have more than one."""
    operation = getattr(request, request.WhichOneof("operation"))
    match operation:
        case storage_pb2.Put() | storage_pb2.Update() | storage_pb2.Delete():
            return [WriteCall(request.operation_id, (operation,))]
        case storage_pb2.Writes(atomic=False):
            writes = _columns(operation) + _actions(operation)
            if ids := operation.operation_ids[first:]:
                return list(map(WriteCall, ids, zip(writes[first:])))
            return [WriteCall(request.operation_id, writes)]
        case storage_pb2.Prepares():
            members = zip(operation.operation_ids[first:], operation.prepares[first:], strict=True)
            return [WriteCall(id_, _actions(prepare), prepare) for id_, prepare in members]
        case storage_pb2.Writes() | storage_pb2.Transact() | storage_pb2.Prepare():
            return [WriteCall(request.operation_id, _actions(operation), operation)]
    return [WriteCall(request.operation_id, _columns(operation))]  # a Batch


def _columns(writes: storage_pb2.Writes | storage_pb2.Batch) -> list[ItemWrite]:
    return [
        PlainPut(key, item, size) if item else storage_pb2.Delete(key=key)
        for key, item, size in zip(writes.keys[:], writes.items[:], writes.sizes[:], strict=False)
    ]


def _actions(writes: storage_pb2.Writes | storage_pb2.Transact | storage_pb2.Prepare) -> list[ItemWrite]:
    return list(map(operation_of, writes.actions[:]))
