"""A Kinesis destination on real servers gets every change, each item's in order."""

import json
from collections import defaultdict
from contextlib import ExitStack

import boto3
import pytest

from tests.clients.environments import INSTALL_SECONDS_MAX, NotHereError
from tests.clients.servers import kinesalite, ministack
from tests.support.waiting import eventually
from trizone import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX + 120)]
OPTIONS = {"region_name": "us-east-1", "aws_access_key_id": "trizone", "aws_secret_access_key": "trizone"}


@pytest.fixture(params=[ministack, kinesalite])
def url(request):
    with ExitStack() as stack:
        try:
            served = stack.enter_context(request.param())
        except NotHereError as reason:
            pytest.skip(str(reason))
        yield served


def records_in(kinesis, name):
    for shard in kinesis.list_shards(StreamName=name)["Shards"]:
        start = kinesis.get_shard_iterator(StreamName=name, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
        iterator = start["ShardIterator"]
        while (page := kinesis.get_records(ShardIterator=iterator))["Records"]:
            yield from (json.loads(record["Data"]) for record in page["Records"])
            iterator = page["NextShardIterator"]


def test_every_change_arrives(url):
    kinesis = boto3.client("kinesis", endpoint_url=url, **OPTIONS)
    with Cluster(settings={"kinesis_endpoint": url}) as cluster:
        client = boto3.client("dynamodb", endpoint_url=cluster.endpoint, **OPTIONS)
        client.create_table(
            TableName="orders",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )

        def state():
            listed = client.describe_kinesis_streaming_destination(TableName="orders")["KinesisDataStreamDestinations"]
            return listed[-1]["DestinationStatus"], listed[-1].get("DestinationStatusDescription")

        destination = {"TableName": "orders", "StreamArn": "arn:aws:kinesis:us-east-1:000000000000:stream/changes"}
        client.enable_kinesis_streaming_destination(**destination)
        assert state() == ("ENABLE_FAILED", "User does not have a permission to use kinesis stream")
        kinesis.create_stream(StreamName="changes", ShardCount=2)
        eventually(lambda: kinesis.describe_stream(StreamName="changes")["StreamDescription"]["Shards"], timeout=30)
        client.enable_kinesis_streaming_destination(**destination)
        assert state() == ("ACTIVE", None)
        for version in range(30):
            data = {"B": bytes(250_000 if version in (3, 4) else 1)}
            items = [{"id": {"S": str(id_)}, "version": {"N": str(version)}, "data": data} for id_ in range(8)]
            client.batch_write_item(RequestItems={"orders": [{"PutRequest": {"Item": item}} for item in items]})
        client.disable_kinesis_streaming_destination(**destination)
        assert state() == ("DISABLED", None)
    versions = defaultdict(list)
    for item in (record["dynamodb"]["NewImage"] for record in records_in(kinesis, "changes")):
        versions[item["id"]["S"]].append(int(item["version"]["N"]))
    assert versions == {str(id_): list(range(30)) for id_ in range(8)}
