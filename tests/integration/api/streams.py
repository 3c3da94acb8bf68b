"""Creates and follows streams through boto3."""

import uuid
from typing import Any

import pytest
from botocore.exceptions import ClientError


def create(client: Any, view: str | None = "NEW_AND_OLD_IMAGES", name: str = "", **members: Any) -> str:
    """A new table with a stream of this view, if any; its name."""
    name = name or f"stream-{uuid.uuid4()}"
    if view is not None:
        members["StreamSpecification"] = {"StreamEnabled": True, "StreamViewType": view}
    client.create_table(
        TableName=name,
        AttributeDefinitions=[
            {"AttributeName": "pk", "AttributeType": "S"},
            {"AttributeName": "sk", "AttributeType": "N"},
        ],
        KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
        BillingMode="PAY_PER_REQUEST",
        **members,
    )
    return name


def arn_of(client: Any, table: str) -> str:
    arn: str = client.describe_table(TableName=table)["Table"]["LatestStreamArn"]
    return arn


def key(pk: str, sk: int = 0) -> dict[str, Any]:
    return {"pk": {"S": pk}, "sk": {"N": str(sk)}}


def shards_of(streams: Any, arn: str) -> list[dict[str, Any]]:
    shards: list[dict[str, Any]] = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    return shards


def iterators(streams: Any, arn: str, kind: str = "TRIM_HORIZON", **members: Any) -> list[str]:
    return [
        streams.get_shard_iterator(StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType=kind, **members)[
            "ShardIterator"
        ]
        for shard in shards_of(streams, arn)
    ]


def follow(streams: Any, iterator: str | None, **members: Any) -> tuple[list[dict[str, Any]], str | None]:
    """Records until there are none; where to go on."""
    found: list[dict[str, Any]] = []
    while iterator is not None:
        answer = streams.get_records(ShardIterator=iterator, **members)
        iterator = answer.get("NextShardIterator")
        found += answer["Records"]
        if not answer["Records"]:
            break
    return found, iterator


def all_records(streams: Any, arn: str, kind: str = "TRIM_HORIZON", **members: Any) -> list[dict[str, Any]]:
    """All records of the stream, shard by shard."""
    return [record for one in iterators(streams, arn, kind, **members) for record in follow(streams, one)[0]]


def failure(call: Any, **request: Any) -> tuple[str, str]:
    with pytest.raises(ClientError) as caught:
        call(**request)
    return caught.value.response["Error"]["Code"], caught.value.response["Error"]["Message"]
