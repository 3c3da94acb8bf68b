"""DescribeStream."""

from typing import Any

import orjson

from trizone.dynamo.definition.members import key_schema
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table, TableStream
from trizone.router.access.permissions import on_stream
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.streams.identifiers import find_stream, sequence_number, shard_start, stream_arn
from trizone.router.streams.shards import ListedShard, list_shards

SHARDS_MAX = 100


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """The stream with a page of its shards; their bounds come from the partitions' leaders."""
    wanted = body.get("ShardFilter") or {}
    if wanted and not (wanted.get("Type") and wanted.get("ShardId")):
        raise validation("ShardFilter must have both Type and ShardId")

    async def run() -> bytes:
        table, stream = find_stream(body["StreamArn"], context)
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
        # One shard more than the limit shows whether another page follows.
        shards = await list_shards(
            table,
            stream,
            limit + 1,
            context,
            parent=wanted.get("ShardId", ""),
            after=after,
            # Older streams lack `exact_ends`, and keep the higher ending numbers that their readers have seen.
            with_last=stream.exact_ends,
        )
        description["Shards"] = [_described(shard) for shard in shards[:limit]]
        if len(shards) > limit:
            description["LastEvaluatedShardId"] = shards[limit - 1].id
        return orjson.dumps({"StreamDescription": description})

    return Work(run)


def _status(table: Table, stream: TableStream) -> str:
    if stream.disabled:
        return "DISABLED"
    return "ENABLING" if table.status == "CREATING" else "ENABLED"


def _described(shard: ListedShard) -> dict[str, Any]:
    numbers = {"StartingSequenceNumber": sequence_number(shard_start(shard.first))}
    # `end` is 0 while the shard is open.
    if shard.end:
        numbers["EndingSequenceNumber"] = sequence_number(shard.last)
    return {"ShardId": shard.id, "SequenceNumberRange": numbers} | (
        {"ParentShardId": shard.parent} if shard.parent else {}
    )


SPEC = OperationSpec(plan, on_stream)
