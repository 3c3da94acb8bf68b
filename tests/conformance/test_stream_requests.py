"""Where a shard begins, and which stream requests are refused."""

import boto3
import pytest

from tests.support.endpoint import VALIDATION, key, new_table, random_name, refused


@pytest.fixture(scope="module")
def streams(url):
    return boto3.client(
        "dynamodbstreams", "us-east-1", endpoint_url=url, aws_access_key_id="a", aws_secret_access_key="a"
    )


@pytest.fixture(scope="module")
def shard(client, streams):
    """The only shard of a small provisioned table with one record, at its StartingSequenceNumber."""
    request = new_table(
        random_name(),
        "p:S",
        BillingMode="PROVISIONED",
        ProvisionedThroughput={"ReadCapacityUnits": 5, "WriteCapacityUnits": 5},
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"},
    )
    arn = client.create_table(**request)["TableDescription"]["LatestStreamArn"]
    client.get_waiter("table_exists").wait(TableName=request["TableName"])
    client.put_item(TableName=request["TableName"], Item=key(p="first"))
    (only,) = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    yield {
        "StreamArn": arn,
        "ShardId": only["ShardId"],
        "SequenceNumber": only["SequenceNumberRange"]["StartingSequenceNumber"],
    }
    client.delete_table(TableName=request["TableName"])


@pytest.mark.parametrize("kind", ["AT_SEQUENCE_NUMBER", "AFTER_SEQUENCE_NUMBER"])
def test_the_first_record_follows_the_start_of_its_shard(streams, shard, kind):
    iterator = streams.get_shard_iterator(**shard, ShardIteratorType=kind)["ShardIterator"]
    (record,) = streams.get_records(ShardIterator=iterator)["Records"]
    assert int(record["dynamodb"]["SequenceNumber"]) > int(shard["SequenceNumber"])


@pytest.mark.parametrize("kind", ["TRIM_HORIZON", "LATEST"])
def test_a_sequence_number_that_would_be_ignored_is_refused(streams, shard, kind):
    with refused(VALIDATION):
        streams.get_shard_iterator(**shard, ShardIteratorType=kind)


def test_a_listing_starts_at_a_stream_arn(streams):
    with refused(VALIDATION):
        streams.list_streams(ExclusiveStartStreamArn="x" * 40)
