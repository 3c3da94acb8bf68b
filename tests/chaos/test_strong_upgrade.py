"""Newly founded regions beside one of the release 288832b, which has no strong consistency."""

from contextlib import ExitStack

import boto3
import pytest

from tests.support.launching import Up, running, version_at
from tests.support.waiting import eventually

pytestmark = pytest.mark.slow
EAST, WEST, OLD = REGIONS = ("us-east-1", "eu-west-1", "us-west-2")


def client(up, region):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client("dynamodb", endpoint_url=up.endpoint(), region_name=region, **keys)


def test_the_creation_fails_with_its_reason_and_the_table_goes_on_alone(tmp_path):
    shared = ("--regions", ",".join(REGIONS), "--routers", "1", "--port", "0", "--data", str(tmp_path / "data"))
    with ExitStack() as stack:
        up = Up(*shared, "--only", OLD, command=(*version_at("288832b", tmp_path / "old"), "up"))
        stack.callback(up.stop)
        old = client(up, OLD)
        east, _ = (client(stack.enter_context(running(*shared, "--only", each)), each) for each in (EAST, WEST))
        east.create_table(
            TableName="orders",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        updates = [{"Create": {"RegionName": region}} for region in (WEST, OLD)]
        east.update_table(TableName="orders", MultiRegionConsistency="STRONG", ReplicaUpdates=updates)

        def failures():
            replicas = east.describe_table(TableName="orders")["Table"]["Replicas"]
            return [each for each in replicas if each["ReplicaStatus"] == "CREATION_FAILED"]

        reason = eventually(failures)[0]["ReplicaStatusDescription"]
        assert f"{OLD} runs a version without strong consistency" in reason
        east.put_item(TableName="orders", Item={"id": {"S": "a"}})
        assert old.list_tables()["TableNames"] == []
