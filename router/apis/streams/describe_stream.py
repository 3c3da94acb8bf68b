"""DescribeStream."""

from __future__ import annotations

from collections.abc import Sequence
from operator import itemgetter
from typing import Any

import orjson

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table, TableStream
from trizone.router.access.permissions import on_stream
from trizone.router.api import OperationSpec
from trizone.router.context import RequestContext
from trizone.router.plan import Plan, Work
from trizone.router.streams.identifiers import RecordPosition, find_stream, sequence_number, shard_start, stream_arn
from trizone.router.streams.partitions import find_shard, lacks_stream, read_partitions
from trizone.router.streams.shard_ids import FIRST, first_after, shard_id
from trizone.router.tables.description_parts import key_schema

SHARDS_MAX = 100


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """The stream with a page of its shards; their bounds come from the partitions' leaders."""
    wanted = body.get("ShardFilter") or {}
    if wanted and not (wanted.get("Type") and wanted.get("ShardId")):
        raise validation("ShardFilter must have both Type and ShardId")

    async def run() -> bytes:
        table, stream = await find_stream(body["StreamArn"], context)
        description: dict[str, Any] = {
            "StreamArn": stream_arn(table, stream, context.region, context.account_id),
            "StreamLabel": stream.label,
            "StreamStatus": _status(table, stream),
            "StreamViewType": stream.view,
            "CreationRequestDateTime": round(stream.enabled, 3),
            "TableName": table.name,
            "KeySchema": key_schema(table.keys),
        }
        after, limit = body.get("ExclusiveStartShardId", ""), min(body.get("Limit", SHARDS_MAX), SHARDS_MAX)
        shards = await _shards(table, stream, wanted.get("ShardId", ""), after, limit + 1, context)
        description["Shards"] = shards[:limit]
        if len(shards) > limit:
            description["LastEvaluatedShardId"] = shards[limit - 1]["ShardId"]
        return orjson.dumps({"StreamDescription": description})

    return Work(run)


def _status(table: Table, stream: TableStream) -> str:
    if stream.disabled:
        return "DISABLED"
    return "ENABLING" if table.status == "CREATING" else "ENABLED"


async def _shards(
    table: Table, stream: TableStream, parent: str, after: str, limit: int, context: RequestContext
) -> list[dict[str, Any]]:
    """The shards after an id, in the order of ids, up to `limit` of each partition; with `parent` its children."""
    if table.status == "CREATING":
        return []
    found = await find_shard(parent, table, stream, context) if parent else None

    def read(partition: Partition) -> storage_pb2.ReadStream | None:
        if not parent:
            start = first_after(after, stream, partition.id)
        elif found is not None and found[0].id in (partition.id, partition.parent):
            start = found[1]
        else:
            return None
        return storage_pb2.ReadStream(label=stream.label, shard=start, list_shards=limit)

    shards = [
        _described(shard, stream, partition, reply.first)
        for partition, reply in await read_partitions(table, read, context)
        if not lacks_stream(partition, stream, reply)
        for shard in _listed(reply)
    ]
    if parent:
        shards = [shard for shard in shards if shard.get("ParentShardId") == parent]
    return sorted((shard for shard in shards if shard["ShardId"] > after), key=itemgetter("ShardId"))


def _listed(reply: storage_pb2.StreamReply) -> Sequence[storage_pb2.StreamShard]:
    if reply.rolled_over:
        return reply.shards
    # A stream that the partition does not know has one closed shard: nothing was written to it, or nothing is left.
    return [storage_pb2.StreamShard(first=reply.first, end=reply.end if reply.known else reply.first + 1)]


def _described(shard: storage_pb2.StreamShard, stream: TableStream, partition: Partition, first: int) -> dict[str, Any]:
    """`first`: where the stream begins in the partition. The parent of the shard that opens there was split."""
    numbers = {"StartingSequenceNumber": sequence_number(shard_start(shard.first))}
    if shard.end:
        numbers["EndingSequenceNumber"] = sequence_number(RecordPosition(shard.end))
    described = {"ShardId": shard_id(stream, partition.id, shard.shard), "SequenceNumberRange": numbers}
    if shard.shard != FIRST:
        described["ParentShardId"] = shard_id(
            stream, partition.parent if shard.first == first else partition.id, shard.parent
        )
    return described


SPEC = OperationSpec(plan, on_stream)
