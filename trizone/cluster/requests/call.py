"""A request to a partition, as submitted to the executor.

The executor (executor.py) sends each `Call` to a storage node and retries it. The functions here classify calls for it,
by the table of operations in kinds.py. An *internal* table holds the cluster's own state, such as the outcomes of
transactions. A partition that has split is *sealed*: its children own its keys, and it keeps only its past changes.
"""

import msgspec

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.kinds import BY_TYPE
from trizone.cluster.requests.writes import PlainPut
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table

type NodeOperation = (
    storage_pb2.Get
    | storage_pb2.Gets
    | PlainPut
    | storage_pb2.Put
    | storage_pb2.Update
    | storage_pb2.Delete
    | storage_pb2.Query
    | storage_pb2.Statistics
    | storage_pb2.IndexWrite
    | storage_pb2.ReadStream
    | storage_pb2.Writes
    | storage_pb2.Prepare
    | storage_pb2.Finish
    | storage_pb2.TransactGet
    | storage_pb2.RegionalWrite
    | storage_pb2.ReadChanges
    | storage_pb2.ReadRegion
    | storage_pb2.DropTombstones
    | storage_pb2.Digest
    | storage_pb2.ReadRange
    | storage_pb2.Evaluate
    | storage_pb2.Block
)


def is_client_read(call: Call) -> bool:
    """Whether the call reads a user's items or records."""
    return BY_TYPE[type(call.operation)].reads_items and not call.table.internal


def may_be_dropped(call: Call) -> bool:
    """Whether the call may be left undone once its caller has gone: a read, or writes that are no transaction's."""
    is_batch = isinstance(call.operation, storage_pb2.Writes) and not call.operation.atomic
    return is_client_read(call) or ((call.follows_key or is_batch) and not ends_transaction(call))


def ends_transaction(call: Call) -> bool:
    """Whether the call commits, aborts or settles a transaction. Shedding it would leave items locked.

    Every call to an internal table counts as one.
    """
    return BY_TYPE[type(call.operation)].ends_transaction or bool(call.table.internal)


def reads_changes(operation: NodeOperation) -> bool:
    """Whether the operation needs only a partition's changes, so that a sealed partition serves it."""
    if isinstance(operation, storage_pb2.ReadStream | storage_pb2.ReadChanges | storage_pb2.ReadRegion):
        return not operation.expect_active  # that flag asks for a refusal, from which the caller learns of a split
    if isinstance(operation, storage_pb2.Statistics):
        # It asks for the checkpoint of a reader of changes, or for changes to archive.
        return bool(operation.reader) or operation.archive.changes
    return False


class Call(msgspec.Struct):
    """One request to the partition with the id `partition`, or if that is 0, to the one that owns the row key `key`.

    After a split, a call for one item follows its key. Any other ends with `PartitionSplitError`, unless it names its
    partition and reads changes.

    `any_replica`: an eventually consistent read, which any replica may answer. `operation_id` is 0 for reads.
    `request_id` is the HTTP request's, for logs. `brief`: the reply may lack index units, item collection sizes and
    `charged_size`. `tag` is not 0 for an SDK's first attempt, and tells it from others with the same operation id.
    Nodes recognize a repeated write by its operation id. For a call without a `request_id`, `for_request` names the
    HTTP request whose diagnostics (trails.py) include it, and is not sent. `prefer_leader` sets `leader_until`.
    """

    table: Table
    key: bytes
    operation: NodeOperation
    operation_id: int = 0
    any_replica: bool = False
    request_id: str = ""
    leader_until: float = 0.0
    partition: int = 0
    brief: bool = False
    tag: int = 0
    for_request: str = ""

    @classmethod
    def to(
        cls,
        partition: Partition,
        table: Table,
        operation: NodeOperation,
        *,
        any_replica: bool = False,
        request_id: str = "",
    ) -> Call:
        """A call that no other partition may answer."""
        return cls(table, partition.low, operation, 0, any_replica, request_id, partition=partition.id)

    @property
    def follows_key(self) -> bool:
        """Whether the call is for one item, in whichever partition owns it."""
        return not self.partition and BY_TYPE[type(self.operation)].one_item

    def prefer_leader(self, until: float) -> None:
        """Send an eventually consistent Query to the leader until this boottime, then to any replica. 0 undoes it."""
        assert isinstance(self.operation, storage_pb2.Query)
        self.leader_until = until
        self.any_replica = not until
        self.operation.from_leader = bool(until)


SHORT_OF_SPACE = "The storage nodes are short of disk space: only reads and deletes are served"


class DiskFullError(ApiError):
    """The partition takes only reads and deletes, so the call changed nothing."""

    def __init__(self, detail: str) -> None:
        super().__init__("ServiceUnavailable", detail or SHORT_OF_SPACE, status=503)


class TableLockedError(ApiError):
    """The table's encryption key is refused. Clients get a ValidationException, although this may be temporary."""

    def __init__(self, message: str) -> None:
        super().__init__("ValidationException", message)


class StalePlanError(ApiError):
    """The table changed after planning, and the catalog now has the change. Plan again with the same operation ids, or
    return this error to the client, whose SDK retries it.
    """

    def __init__(self) -> None:
        super().__init__("InternalServerError", "The table changed while the request was under way", status=500)


class PartitionSplitError(StalePlanError):
    """The call's partition has split, and `Executor.topology` shows the children. An earlier try of the call may have
    been executed before the split.
    """
