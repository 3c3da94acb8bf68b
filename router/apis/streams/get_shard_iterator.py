"""GetShardIterator: asks the shard's partition for its bounds, and encodes the requested position in an iterator.

The node's reply has positions in the partition's log. The shard's records lie above `first` and below `end`, which is 0
while it is open. All acknowledged writes are at or below `applied`. One position may have several records, which
`number` counts.
"""

from typing import Any

import orjson

from trizone.api.tables.table_checks import INVALID
from trizone.cluster.catalog.recoveries import STREAM_JUMP
from trizone.cluster.requests.stream_gaps import has_gap
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, resource_not_found, validation
from trizone.router.access.permissions import on_stream
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Call, Plan, Work
from trizone.router.streams.identifiers import (
    HORIZON,
    RecordPosition,
    ShardIterator,
    encode_iterator,
    find_stream,
    place_of,
    shard_start,
    trimmed_data,
)
from trizone.router.streams.partitions import find_shard, lacks_stream

TIME_MS_MAX = 1 << 62
CLOCK_SKEW_S = 1.0
"""How far a client's "now" may be ahead of the router's."""
BY_SEQUENCE = ("AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER")


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """Resolve the iterator's position now, so that it does not move before it is used."""
    kind = body["ShardIteratorType"]
    if kind in BY_SEQUENCE and "SequenceNumber" not in body:
        raise validation(f"{INVALID}SequenceNumber cannot be null")
    if kind not in BY_SEQUENCE and "SequenceNumber" in body:
        raise validation(f"SequenceNumber must not be specified for ShardIteratorType {kind}")
    if kind == "AT_TIMESTAMP" and "Timestamp" not in body:
        raise validation(f"Timestamp must be specified for ShardIteratorType {kind}")
    if kind == "AT_TIMESTAMP" and body["Timestamp"] > context.clock.wall() + CLOCK_SKEW_S:
        raise validation("Timestamp must not be in the future")

    async def run() -> bytes:
        table, stream = find_stream(body["StreamArn"], context)
        context.catalog.check_key(table)
        arn = body["StreamArn"]
        found = await find_shard(body["ShardId"], table, stream, context)
        if found is None:
            raise _no_shard()
        partition, shard = found
        read = storage_pb2.ReadStream(label=stream.label, shard=shard)
        if kind == "AT_TIMESTAMP":
            # At least 1, because 0 would mean that no time is given.
            read.since_ms = int(min(max(1, body["Timestamp"] * 1000), TIME_MS_MAX))
        reply = await context.executor.call(Call.to(partition, table, read, request_id=context.request_id))
        if reply.stream.no_shard or lacks_stream(partition, stream, reply.stream):
            raise _no_shard()
        place = _place(body, reply.stream)
        iterator = ShardIterator(table.id, stream.label, partition.id, place, int(context.clock.wall() * 1000), shard)
        return orjson.dumps({"ShardIterator": encode_iterator(iterator, arn)})

    return Work(run)


def _no_shard() -> ApiError:
    return resource_not_found("Requested resource not found: Shard does not exist")


def _place(body: dict[str, Any], reply: storage_pb2.StreamReply) -> RecordPosition:
    """Where the iterator begins. Raises ApiError."""
    kind = body["ShardIteratorType"]
    if kind == "TRIM_HORIZON":
        return HORIZON
    if kind == "AT_TIMESTAMP":
        return RecordPosition(reply.next_position)
    if kind == "LATEST":
        return RecordPosition(reply.end or reply.applied + 1)
    return _at_sequence(body["SequenceNumber"], reply, after=kind == "AFTER_SEQUENCE_NUMBER")


def _at_sequence(sequence: str, reply: storage_pb2.StreamReply, *, after: bool) -> RecordPosition:
    place = place_of(sequence)
    # The StartingSequenceNumber is below all records, so both "at" and "after" it mean the first record.
    # So does a number from before a forced recovery that has renumbered the whole shard.
    if place == shard_start(reply.first) or (place and place.position // STREAM_JUMP < reply.first // STREAM_JUMP):
        place, after = RecordPosition(reply.first + 1), False
    elif place == (reply.expired_position, reply.expired_number):
        # Whoever knows a record's number has read it, and version 1 of the KCL resumes "at" its checkpoint.
        after = True
    if place is None or not reply.first < place.position <= max(reply.end or reply.applied + 1, reply.first + 1):
        raise validation(f"Invalid SequenceNumber: {sequence} is not in the range of the shard")
    if after:
        place = place._replace(number=place.number + 1)
    if has_gap(reply, *place):
        raise trimmed_data()
    return place


SPEC = OperationSpec(plan, on_stream, "data")
