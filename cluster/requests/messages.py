"""Builds a lane's messages, grouping the puts and updates of each partition.

Most writes return no attributes. A group of them is sent, evaluated, logged and applied as a
unit, which saves a fifth of the cluster's CPU. Each write keeps its own request id.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from typing import Final, NamedTuple, TypeAlias

from trizone.cluster.requests.call import Call, NodeOperation
from trizone.cluster.requests.older_writes import older_message
from trizone.cluster.requests.routing import RetryCounts
from trizone.cluster.requests.writes import GROUP_BYTES_MAX
from trizone.cluster.topology import Partition
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError

GROUP_WRITES_MAX: Final = 100
"""A retry scans the whole group, so groups stay small."""

_GATHERED: Final = frozenset(
    {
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


_Write: TypeAlias = storage_pb2.Put | storage_pb2.Update


class PendingRequest(RetryCounts, eq=False):
    """A call in flight. `done` is None once it is answered, and any queue that still holds it then drops it."""

    call: Call
    done: Callable[[storage_pb2.Reply | ApiError], None] | None
    deadline: float
    partition: Partition
    node: int = 0
    epoch: int = 0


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
    cluster_id: str, requests: Sequence[PendingRequest], first_id: int, now: float, *, multi_writes: bool = True
) -> Message:
    """One message with these requests, whose ids count up from `first_id`. `now`: boottime, seconds.

    `multi_writes`: every node reads `Writes`.
    """
    alone, groups = _together(requests) if multi_writes and len(requests) > 1 else (requests, [])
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
        if not multi_writes and isinstance(operation, storage_pb2.Writes):
            operation = older_message(operation)
        getattr(sent, _FIELDS[type(operation)]).CopyFrom(operation)
    id_ = first_id + len(alone)
    for group in groups:
        group.fill(add(), id_)
        id_ += len(group)
    in_order = chain(alone, *[group.requests for group in groups])
    return Message(batch.SerializeToString(), dict(enumerate(in_order, first_id)))


def _together(requests: Sequence[PendingRequest]) -> tuple[list[PendingRequest], list[_Group]]:
    """Split the requests into single ones and write groups."""
    alone: list[PendingRequest] = []
    groups: list[_Group] = []
    open_groups: dict[int, _Group] = {}  # by partition
    for request in requests:
        write = request.call.operation
        if isinstance(write, _Write) and (size := _size_in_group(write, request.call)) is not None:
            group = open_groups.get(request.partition.id)
            if group is None or not group.has_room(size):
                group = open_groups[request.partition.id] = _Group(request)
                groups.append(group)
            if group.add(write, size, request):
                continue
        alone.append(request)
    together = [group for group in groups if len(group) > 1]
    if not together:
        return list(requests), []
    alone += chain.from_iterable(group.requests for group in groups if len(group) == 1)
    return alone, together


def _size_in_group(write: _Write, call: Call) -> int | None:
    """The bytes that the write adds to a group. None if it cannot join one: its reply may hold more than sizes."""
    if not call.operation_id or call.table.local_indexes or call.table.global_indexes:
        return None
    if isinstance(write, storage_pb2.Update):
        return None if write.return_values or write.condition_return_old else len(write.values)
    if write.return_old:
        return None
    if write.HasField("condition"):
        return None if write.condition.return_old else write.ByteSize()
    return write.size


class _Group:
    """Puts and updates of distinct items, planned with the same view of partition and table."""

    __slots__ = ("_action_requests", "_actions", "_epoch", "_keys", "_put_requests", "_puts", "_size", "_table")

    def __init__(self, first: PendingRequest) -> None:
        self._epoch = first.epoch
        self._table = first.call.table
        self._keys: set[bytes] = set()
        self._puts: list[storage_pb2.Put] = []
        self._put_requests: list[PendingRequest] = []
        self._actions: list[_Write] = []  # updates and conditional puts
        self._action_requests: list[PendingRequest] = []
        self._size = 0

    def __len__(self) -> int:
        return len(self._keys)

    @property
    def requests(self) -> list[PendingRequest]:
        """In the order of their ids."""
        return self._put_requests + self._action_requests

    def has_room(self, size: int) -> bool:
        """Whether a write of this size fits."""
        return self._size + size <= GROUP_BYTES_MAX and len(self._keys) < GROUP_WRITES_MAX

    def add(self, write: _Write, size: int, request: PendingRequest) -> bool:
        """Add a write if it is compatible with the group and its item is not in it yet."""
        key = write.key
        if request.epoch != self._epoch or request.call.table is not self._table or key in self._keys:
            return False
        if isinstance(write, storage_pb2.Put) and not write.HasField("condition"):
            self._puts.append(write)
            self._put_requests.append(request)
        else:
            self._actions.append(write)
            self._action_requests.append(request)
        self._keys.add(key)
        self._size += size
        return True

    def fill(self, sent: storage_pb2.Request, first_id: int) -> None:
        """Write the group into a request. It has no deadline, which writes do not use."""
        requests = self.requests
        sent.id = first_id
        sent.count = len(requests)
        sent.partition = requests[0].partition.id
        sent.table = self._table.id
        sent.epoch = self._epoch
        sent.schema_version = self._table.schema_version
        sent.request_id = " ".join([each.call.request_id for each in requests])
        writes = sent.writes
        writes.operation_ids.extend([each.call.operation_id for each in requests])
        if self._puts:
            writes.keys.extend([put.key for put in self._puts])
            writes.items.extend([put.item for put in self._puts])
            writes.sizes.extend([put.size for put in self._puts])
        if self._actions:
            writes.keys.extend([write.key for write in self._actions])
            add = writes.actions.add
            for write in self._actions:
                getattr(add(), _FIELDS[type(write)]).CopyFrom(write)


def replies_to_group(reply: storage_pb2.Reply) -> Iterator[storage_pb2.Reply]:
    """Expand a group's reply into one reply per write. A refusal or failure of the whole group applies to each."""
    all_writes, node_ms = reply.transact, reply.node_ms
    old_sizes, new_sizes = all_writes.old_sizes[:], all_writes.new_sizes[:]
    for index, id_ in enumerate(range(reply.id, reply.id + reply.count)):
        each = storage_pb2.Reply()  # setting fields one by one is twice as fast as the constructor
        each.id, each.node_ms = id_, node_ms
        if old_sizes:
            write = each.write
            write.old_size, write.new_size = old_sizes[index], new_sizes[index]
        else:
            result = all_writes.results[index] if all_writes.results else reply
            kind = result.WhichOneof("result")
            getattr(each, kind).CopyFrom(getattr(result, kind))
        yield each
