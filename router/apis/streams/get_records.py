"""GetRecords."""

from typing import Any

import orjson

from trizone.dynamo.errors import resource_not_found
from trizone.router.access.permissions import on_stream
from trizone.router.core.api import OperationSpec
from trizone.router.core.context import RequestContext
from trizone.router.core.plan import Plan, Work
from trizone.router.core.request_weight import SHARD, WEIGHT_MIN, Weight
from trizone.router.streams.identifiers import (
    check_age,
    decode_iterator,
    encode_iterator,
    find_stream,
    trimmed_data,
)
from trizone.router.streams.records import shown_record
from trizone.router.streams.shards import read_shard

RECORDS_MAX = 1_000


def plan(body: dict[str, Any], context: RequestContext) -> Plan:
    """The next records of a shard, with the next iterator unless the shard is closed and fully read."""
    arn, iterator = decode_iterator(body["ShardIterator"])
    check_age(iterator, context.clock.wall())

    async def run() -> bytes:
        table, stream = find_stream(arn, context)
        # The iterator was issued for another table of the same name.
        if table.id != iterator.table:
            raise resource_not_found(f"Requested resource not found: Stream: {arn} not found")
        context.catalog.check_key(table)
        shard, limit = (iterator.partition, iterator.shard), body.get("Limit", RECORDS_MAX)
        page = await read_shard(table, stream, shard, iterator.place, limit, context)
        # The records at the iterator's position have expired.
        if page.trimmed:
            raise trimmed_data()
        records = [shown_record(record, stream, iterator.partition, context.region) for record in page.records]
        answer: dict[str, Any] = {"Records": records}
        if page.next is not None:
            following = iterator._replace(place=page.next, issued_ms=int(context.clock.wall() * 1000))
            answer["NextShardIterator"] = encode_iterator(following, arn)
        return orjson.dumps(answer)

    return Work(run)


SPEC = OperationSpec(plan, on_stream, "data", weight=Weight(SHARD, minimum=4 * WEIGHT_MIN))
