"""Converts between `Writes` and the three messages that routers send below `Feature.MULTI_WRITES`."""

from __future__ import annotations

from trizone.cluster.requests.writes import atomic_writes, single_requests
from trizone.cluster.wire import storage_pb2


def older_message(writes: storage_pb2.Writes) -> storage_pb2.Transact | storage_pb2.Batch:
    """A transaction or a batch as every node reads it. Its writes share the request's operation id."""
    if writes.atomic:
        return storage_pb2.Transact(actions=writes.actions, transaction=writes.transaction, payload=writes.payload)
    return storage_pb2.Batch(keys=writes.keys, items=writes.items, sizes=writes.sizes)


def writes_of(request: storage_pb2.Request) -> storage_pb2.Writes:
    """The writes of a request that holds an `older_message`."""
    if request.HasField("transact"):
        return atomic_writes(request.transact.actions, request.transact.transaction, request.transact.payload)
    return storage_pb2.Writes(keys=request.batch.keys, items=request.batch.items, sizes=request.batch.sizes)


def requests_of(group: storage_pb2.WriteGroup) -> list[storage_pb2.Request]:
    """An older router's group as single requests. That router accepts a reply to each."""
    writes = storage_pb2.Writes(
        keys=[*group.keys, *(update.key for update in group.updates)],
        operation_ids=group.operation_ids,
        items=group.items,
        sizes=group.sizes,
        actions=[storage_pb2.Action(update=update) for update in group.updates],
    )
    request = storage_pb2.Request(
        id=group.first_id,
        count=len(group.operation_ids),
        partition=group.partition,
        table=group.table,
        epoch=group.epoch,
        schema_version=group.schema_version,
        request_id=" ".join(group.request_ids),
        writes=writes,
    )
    return single_requests(request)
