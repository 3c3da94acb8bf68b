"""GetRecords."""

from __future__ import annotations

from typing import Any

import orjson

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import resource_not_found
from trizone.router.access.permissions import on_stream
from trizone.router.api import OperationSpec
from trizone.router.context import RequestContext
from trizone.router.http.request_weight import SHARD, WEIGHT_MIN, Weight
from trizone.router.plan import Call, Plan, Work
from trizone.router.streams.identifiers import (
    GET_RECORDS_BYTES_MAX,
    RecordPosition,
    check_age,
    decode_iterator,
    encode_iterator,
    find_stream,
    trimmed_data,
)
from trizone.router.streams.partitions import find_partition
from trizone.router.streams.records import shown_record

RECORDS_MAX = 1_000


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """The next records of a shard, with the next iterator unless the shard is closed and fully read."""
    arn, iterator = decode_iterator(body["ShardIterator"])
    check_age(iterator, context.clock.wall())

    async def run() -> bytes:
        table, stream = await find_stream(arn, context)
        if table.id != iterator.table:
            raise resource_not_found(f"Requested resource not found: Stream: {arn} not found")
        partition = await find_partition(iterator.partition, table, stream, context)
        if partition is None:
            raise trimmed_data()
        read = storage_pb2.ReadStream(
            label=stream.label,
            shard=iterator.shard,
            position=iterator.place.position,
            number=iterator.place.number,
            limit=body.get("Limit", RECORDS_MAX),
            max_bytes=GET_RECORDS_BYTES_MAX,
        )
        reply = (await context.executor.call(Call.to(partition, table, read, request_id=context.request_id))).stream
        if reply.no_shard or not (reply.known or stream.disabled) or 0 < iterator.place.position <= reply.trimmed:
            raise trimmed_data()
        records = [shown_record(record, stream, partition.id, context.region) for record in reply.records]
        answer: dict[str, Any] = {"Records": records}
        if reply.known and not 0 < reply.end <= reply.next_position:
            place = RecordPosition(reply.next_position, reply.next_number)
            following = iterator._replace(place=place, issued_ms=int(context.clock.wall() * 1000))
            answer["NextShardIterator"] = encode_iterator(following, arn)
        return orjson.dumps(answer)

    return Work(run)


SPEC = OperationSpec(plan, on_stream, "data", weight=Weight(SHARD, minimum=4 * WEIGHT_MIN))
