"""Builds a lane's messages from single requests and groups."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import chain
from typing import Final, NamedTuple

from trizone.cluster.features import Feature
from trizone.cluster.requests.call import Call, NodeOperation, PlainPut
from trizone.cluster.requests.groups import grouped
from trizone.cluster.requests.older_writes import older_message
from trizone.cluster.requests.pending import PendingRequest
from trizone.cluster.wire import storage_pb2

_GATHERED: Final = frozenset(
    {
        PlainPut,
        storage_pb2.Put,
        storage_pb2.Update,
        storage_pb2.Delete,
        storage_pb2.Prepare,
        storage_pb2.Finish,
    }
)

_READS: Final = frozenset({storage_pb2.Get, storage_pb2.Query})

_FIELDS: Final = {
    storage_pb2.Get: "get",
    storage_pb2.Put: "put",
    storage_pb2.Update: "update",
    storage_pb2.Delete: "delete",
    storage_pb2.Query: "query",
    storage_pb2.Statistics: "statistics",
    storage_pb2.IndexWrite: "index_write",
    storage_pb2.ReadStream: "read_stream",
    storage_pb2.Transact: "transact",
    storage_pb2.Prepare: "prepare",
    storage_pb2.Finish: "finish",
    storage_pb2.TransactGet: "transact_get",
    storage_pb2.Writes: "writes",
    storage_pb2.Batch: "batch",
    storage_pb2.RegionalWrite: "regional_write",
    storage_pb2.ReadChanges: "read_changes",
    storage_pb2.ReadRegion: "read_region",
    storage_pb2.DropTombstones: "drop_tombstones",
    storage_pb2.Digest: "digest",
    storage_pb2.ReadRange: "read_range",
}


class Message(NamedTuple):
    """A serialized batch, and its requests by their ids on the stream."""

    data: bytes
    requests: dict[int, PendingRequest]


def gathers(call: Call) -> bool:
    """Whether the call is held while writes are in flight. Batches are not: they already carry many writes."""
    operation = call.operation
    return operation.atomic if type(operation) is storage_pb2.Writes else type(operation) in _GATHERED


def reads(call: Call) -> bool:
    """Whether the call is one of many reads that a node answers at once."""
    return type(call.operation) in _READS


def message_of(
    cluster_id: str, requests: Sequence[PendingRequest], first_id: int, now: float, enabled: Callable[[Feature], bool]
) -> Message:
    """One message with these requests, whose ids count up from `first_id`. `now`: boottime, seconds.

    `enabled` checks the cluster's feature level.
    """
    alone, groups = grouped(requests, enabled)
    batch = storage_pb2.RequestBatch(cluster_id=cluster_id)
    add = batch.requests.add
    for id_, request in enumerate(alone, first_id):
        call = request.call
        sent = add()
        sent.id = id_
        sent.partition = request.partition.id
        sent.table = call.table.id
        sent.epoch = request.epoch
        sent.schema_version = call.table.schema_version
        sent.deadline_ms = max(1, int((request.deadline - now) * 1000))
        sent.operation_id = call.operation_id
        sent.request_id = call.request_id
        operation: NodeOperation | storage_pb2.Transact | storage_pb2.Batch = call.operation
        if type(operation) is PlainPut:
            operation = operation.message()
        elif type(operation) is storage_pb2.Writes and not enabled(Feature.MULTI_WRITES):
            operation = older_message(operation)
        getattr(sent, _FIELDS[type(operation)]).CopyFrom(operation)
    id_ = first_id + len(alone)
    for group in groups:
        group.fill(add(), id_, now)
        id_ += len(group.requests)
    in_order = chain(alone, *[group.requests for group in groups])
    return Message(batch.SerializeToString(), dict(enumerate(in_order, first_id)))
