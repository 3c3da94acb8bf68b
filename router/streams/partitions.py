"""Finds the partitions that hold a stream's shards: the active ones and their sealed ancestors.

The catalog records a split after it has happened. Readers must not see a closed shard without its children, or be
refused a shard that another router has listed, so the partitions themselves are asked.

A partition that has split is *sealed*: it takes no more writes, but keeps its stream records. It refuses a read that
has `expect_active`. From that refusal the executor learns its children, and the call ends with `PartitionSplitError`.
"""

from collections.abc import Callable

from trizone.cluster.catalog.topology import Partition, PartitionState
from trizone.cluster.failures import error_of
from trizone.cluster.requests.call import Call, PartitionSplitError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table, TableStream
from trizone.router.core.context import RequestContext
from trizone.router.streams.shard_ids import parse_shard_id


def _known_partitions(table: Table, context: RequestContext) -> tuple[Partition, ...]:
    """The partitions that this router knows of."""
    topology = context.executor.topology
    return (*topology.sealed_partitions_of(table.id), *topology.partitions_of(table.id))


async def read_partitions(
    table: Table, read: Callable[[Partition], storage_pb2.ReadStream | None], context: RequestContext
) -> list[tuple[Partition, storage_pb2.StreamReply]]:
    """Send each partition its `read`, if any, including the children that turn up. Raises ApiError."""
    while True:
        partitions = _known_partitions(table, context)
        reads = [(each, wanted) for each in partitions if (wanted := read(each)) is not None]
        for partition, wanted in reads:
            wanted.expect_active = partition.state is PartitionState.ACTIVE
        calls = [Call.to(each, table, wanted, request_id=context.request_id) for each, wanted in reads]
        results = await context.executor.call_all(calls)
        try:
            return [(each, _stream_reply(result)) for (each, _), result in zip(reads, results, strict=True)]
        except PartitionSplitError:
            # Try again only if the refusal has revealed new partitions.
            if _known_partitions(table, context) == partitions:
                raise


async def find_shard(
    text: str, table: Table, stream: TableStream, context: RequestContext
) -> tuple[Partition, int] | None:
    """The partition and shard that a shard id stands for. Raises ApiError."""
    if (found := parse_shard_id(text, stream, _known_partitions(table, context))) is not None:
        return found
    await _learn_splits(table, stream, context)
    return parse_shard_id(text, stream, _known_partitions(table, context))


async def find_partition(id_: int, table: Table, stream: TableStream, context: RequestContext) -> Partition | None:
    """The table's partition with this id; None if it was dropped. Raises ApiError."""
    if context.executor.topology.partition(id_) is None:
        await _learn_splits(table, stream, context)
    found = context.executor.topology.partition(id_)
    return None if found is None or found.table != table.id or found.state is PartitionState.DROPPED else found


async def _learn_splits(table: Table, stream: TableStream, context: RequestContext) -> None:
    """Bring `_known_partitions` up to date. Raises ApiError."""

    def read(partition: Partition) -> storage_pb2.ReadStream | None:
        return storage_pb2.ReadStream(label=stream.label) if partition.state is PartitionState.ACTIVE else None

    await read_partitions(table, read, context)


def lacks_stream(partition: Partition, stream: TableStream, reply: storage_pb2.StreamReply) -> bool:
    """Return whether the partition has no shard of the stream: it has expired, or their lifetimes do not overlap.

    That is so if the partition does not know the stream (`reply.known`), with one exception: a disabled stream in a
    partition without parent or children is shown as one closed, empty shard.
    """
    return not reply.known and bool(partition.parent or partition.children or not stream.disabled)


def _stream_reply(result: storage_pb2.Reply | ApiError) -> storage_pb2.StreamReply:
    if isinstance(result, ApiError):
        raise result
    if result.HasField("failure"):
        raise error_of(result.failure)
    return result.stream
