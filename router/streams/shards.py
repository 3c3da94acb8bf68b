"""Lists and reads a stream's shards, for the Streams API and for triggers.

A shard is a stretch of one partition's log. Nodes name it by the time at which it opened, or by `FIRST`. It closes when
the partition splits, when the stream is disabled, or when it *rolls over* to a new shard. Old records are *trimmed*.
Position 0, the *horizon*, asks for the oldest record that is left. A node's reply is not `known` if the stream never
was in the partition, or if all of it is trimmed.
"""

from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.failures import error_of
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.stream_gaps import has_gap
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.table import Table, TableStream
from trizone.router.core.context import RequestContext
from trizone.router.streams.identifiers import GET_RECORDS_BYTES_MAX, HORIZON, RecordPosition, shard_start
from trizone.router.streams.partitions import find_partition, find_shard, lacks_stream, read_partitions
from trizone.router.streams.shard_ids import FIRST, first_after, shard_id


class ListedShard(NamedTuple):
    """One shard of a listing. `parent` is the id of the shard before it, or "".

    Its records lie above the log position `first`, and below `end` unless that is 0. None is above `applied`.

    `last` is the place of a closed shard's last record, or its start if it had none. If that was not asked for, or is
    not known, it is above all records.
    """

    id: str
    parent: str
    first: int
    end: int
    applied: int
    last: RecordPosition


class ShardPage(NamedTuple):
    """The records of one read, and the position at which to continue.

    `next` is None at the end of a closed shard. `at_head`: no record follows yet. `trimmed`: a wanted record has
    expired, so the records are the oldest ones left. `lacks_start`: the same for a read from the horizon.
    """

    records: Sequence[storage_pb2.StreamRecord]
    next: RecordPosition | None
    at_head: bool = True
    trimmed: bool = False
    lacks_start: bool = False


EXPIRED = ShardPage((), None, trimmed=True)


async def list_shards(
    table: Table,
    stream: TableStream,
    limit: int,
    context: RequestContext,
    *,
    parent: str = "",
    after: str = "",
    with_last: bool = False,
) -> list[ListedShard]:
    """The shards after an id, in the order of ids, up to `limit` of each partition; with `parent` its children.

    Raises ApiError.
    """
    if table.status == "CREATING":
        return []
    found = await find_shard(parent, table, stream, context) if parent else None

    def read(partition: Partition) -> storage_pb2.ReadStream | None:
        if not parent:
            start = first_after(after, stream, partition.id)
        # `found` is the parent's partition and shard. Its children are in that partition, or in those split from it.
        elif found is not None and found[0].id in (partition.id, partition.parent):
            start = found[1]
        else:
            return None
        return storage_pb2.ReadStream(label=stream.label, shard=start, list_shards=limit, with_last_records=with_last)

    shards = (
        ListedShard(
            shard_id(stream, partition.id, each.shard),
            _parent_id(each, stream, partition, reply.first),
            each.first,
            each.end,
            reply.applied,
            _last(each),
        )
        for partition, reply in await read_partitions(table, read, context)
        if not lacks_stream(partition, stream, reply)
        for each in _listed(reply)
    )
    return sorted((each for each in shards if each.id > after and parent in ("", each.parent)), key=attrgetter("id"))


async def read_shard(
    table: Table,
    stream: TableStream,
    shard: tuple[int, int],
    place: RecordPosition,
    limit: int,
    context: RequestContext,
    wait_ms: int = 0,
) -> ShardPage:
    """Up to `limit` records from `place` on. `shard` is a partition's id and its name for the shard. Raises ApiError.

    The leader holds the request for `wait_ms` while its log ends before `place`.
    """
    partition = await find_partition(shard[0], table, stream, context)
    if partition is None:
        return EXPIRED
    read = storage_pb2.ReadStream(
        label=stream.label,
        shard=shard[1],
        position=place.position,
        number=place.number,
        limit=limit,
        max_bytes=GET_RECORDS_BYTES_MAX,
        wait_ms=wait_ms,
    )
    answer = await context.executor.call(Call.to(partition, table, read, request_id=context.request_id))
    if answer.HasField("failure"):
        raise error_of(answer.failure)
    reply = answer.stream
    if reply.no_shard or not (reply.known or stream.disabled):
        return EXPIRED
    # `reply.end` is 0 while the shard is open.
    goes_on = reply.known and not 0 < reply.end <= reply.next_position
    following = RecordPosition(reply.next_position, reply.next_number) if goes_on else None
    lacks_records = has_gap(reply, *place)
    trimmed, lacks_start = lacks_records and place != HORIZON, lacks_records and place == HORIZON
    return ShardPage(reply.records, following, reply.next_position > reply.applied, trimmed, lacks_start)


def _listed(reply: storage_pb2.StreamReply) -> Sequence[storage_pb2.StreamShard]:
    """Return the shards in a partition's reply. A node lists none while there is only the first."""
    if reply.rolled_over or reply.shards:
        return reply.shards
    if reply.known:
        return [storage_pb2.StreamShard(first=reply.first, end=reply.end)]
    # A stream that the partition does not know has one closed shard: nothing was written to it, or nothing is left.
    return [storage_pb2.StreamShard(first=reply.first, end=reply.first + 1, last_position=reply.first)]


def _last(shard: storage_pb2.StreamShard) -> RecordPosition:
    """Return the value for `ListedShard.last`."""
    if not shard.HasField("last_position"):
        return RecordPosition(shard.end)
    if shard.last_position == shard.first:
        return shard_start(shard.first)
    return RecordPosition(shard.last_position, shard.last_number)


def _parent_id(shard: storage_pb2.StreamShard, stream: TableStream, partition: Partition, first: int) -> str:
    """Return the id of the shard's parent, or "" if it has none.

    `first` is where the stream begins in this partition. A shard that opens there continues one of the parent
    partition.
    """
    if shard.shard == FIRST:
        return ""
    return shard_id(
        stream, partition.parent if shard.first == first and partition.parent else partition.id, shard.parent
    )
