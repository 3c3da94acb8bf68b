"""A table of small nested items with a stream, for the workloads that read whole pages."""

from collections.abc import Awaitable, Callable, Sequence
from itertools import batched
from typing import Any, Final

import orjson

from bench.harness.requests import create_table, http_request

TABLE: Final = "orders"
ITEMS: Final = 500
FILTER: Final[dict[str, Any]] = {
    "FilterExpression": "price > :price AND address.zip <> :zip",
    "ExpressionAttributeValues": {":price": {"N": "250"}, ":zip": {"N": "7"}},
}
PROJECTION: Final[dict[str, Any]] = {"ProjectionExpression": "sk, price"}

type Send = Callable[[Sequence[bytes], float], Awaitable[list[bytes]]]


async def prepare(send: Send) -> str:
    """Create and fill the table, and return an iterator at the start of its only shard."""

    async def call(operation: str, *, of_streams: bool = False, **body: Any) -> Any:
        request = http_request("http://localhost", operation, body)
        (reply,) = await send([for_streams(request) if of_streams else request], 0.2)
        return orjson.loads(reply.partition(b"\r\n\r\n")[2])

    stream = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
    created = await call("CreateTable", **create_table(TABLE), StreamSpecification=stream)
    for numbers in batched(range(ITEMS), 25, strict=True):
        await call("BatchWriteItem", RequestItems={TABLE: [{"PutRequest": {"Item": _item(each)}} for each in numbers]})
    arn = created["TableDescription"]["LatestStreamArn"]
    (shard,) = (await call("DescribeStream", of_streams=True, StreamArn=arn))["StreamDescription"]["Shards"]
    start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
    return str((await call("GetShardIterator", of_streams=True, **start))["ShardIterator"])


def for_streams(request: bytes) -> bytes:
    """Address an encoded request to the API of DynamoDB Streams."""
    return request.replace(b"DynamoDB_20120810", b"DynamoDBStreams_20120810", 1)


def _item(number: int) -> dict[str, Any]:
    address = {"M": {"city": {"S": f"city {number % 20}"}, "zip": {"N": str(number % 10)}}}
    return {"pk": {"S": "shop"}, "sk": {"S": str(number)}, "price": {"N": str(number)}, "address": address}
