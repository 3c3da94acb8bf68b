"""Random table operations on one name, from several clients at once and without retries."""

import asyncio
import random
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from trizone import Cluster
from trizone.cluster.clients.changes import CatalogChanges

pytestmark = pytest.mark.extended

NAME = {"TableName": "orders"}
ARN = {"ResourceArn": "arn:aws:dynamodb:us-east-1:000000000000:table/orders"}
KEY = {"id": {"S": "a"}}
SCHEMA = {
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
}
STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"}}
INDEX = {"IndexName": "by-id", "KeySchema": SCHEMA["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
POLICY = '{"Statement": {"Effect": "Allow", "Principal": "*", "Action": "dynamodb:GetItem", "Resource": "*"}}'
CALLS = [
    *[("create_table", NAME | SCHEMA | more) for more in ({}, {}, STREAM, {"GlobalSecondaryIndexes": [INDEX]})],
    *[("delete_table", NAME)] * 4,
    ("update_table", NAME | STREAM),
    ("update_table", NAME | {"StreamSpecification": {"StreamEnabled": False}}),
    ("update_table", NAME | {"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "by-id"}}]}),
    (
        "update_table",
        NAME
        | {"GlobalSecondaryIndexUpdates": [{"Create": INDEX}], "AttributeDefinitions": SCHEMA["AttributeDefinitions"]},
    ),
    ("update_time_to_live", NAME | {"TimeToLiveSpecification": {"Enabled": True, "AttributeName": "ends"}}),
    ("update_continuous_backups", NAME | {"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True}}),
    ("update_contributor_insights", NAME | {"ContributorInsightsAction": "ENABLE"}),
    ("tag_resource", ARN | {"Tags": [{"Key": "stage", "Value": "test"}]}),
    ("untag_resource", ARN | {"TagKeys": ["stage"]}),
    ("put_resource_policy", ARN | {"Policy": POLICY}),
    ("delete_resource_policy", ARN),
    ("create_backup", NAME | {"BackupName": "daily"}),
    (
        "restore_table_to_point_in_time",
        {"SourceTableName": "source", "TargetTableName": "orders", "UseLatestRestorableTime": True},
    ),
    *[(name, NAME) for name in ("describe_table", "describe_time_to_live", "describe_continuous_backups", "scan")],
    ("list_tags_of_resource", ARN),
    ("put_item", NAME | {"Item": KEY}),
    ("get_item", NAME | {"Key": KEY, "ConsistentRead": True}),
    ("transact_write_items", {"TransactItems": [{"Put": NAME | {"Item": {"id": {"S": id_}}}} for id_ in "bc"]}),
]
CLIENTS = 6


def outcomes(endpoint, calls, seed, count):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any", "region_name": "us-east-1"}
    config = Config(retries={"total_max_attempts": 1}, max_pool_connections=CLIENTS)
    client = boto3.client("dynamodb", endpoint_url=endpoint, config=config, **keys)

    def send(call):
        try:
            getattr(client, call[0])(**call[1])
        except ClientError as error:
            return call[0], error.response["ResponseMetadata"]["HTTPStatusCode"], error.response["Error"]["Message"]
        return call[0], 200, ""

    with ThreadPoolExecutor(CLIENTS) as threads:
        return Counter(threads.map(send, random.Random(seed).choices(calls, k=count)))


@pytest.mark.rotating
@pytest.mark.parametrize(
    ("seed", "count"), [(1, 300), *(pytest.param(n, 2_000, marks=pytest.mark.slow) for n in (2, 3))]
)
@pytest.mark.parametrize("calls", [pytest.param(CALLS, id="all"), pytest.param(CALLS[:8], id="create and delete")])
def test_concurrent_operations_on_one_name_never_answer_with_a_server_error(calls, seed, count):
    with Cluster(lazy_partitions=False) as cluster:
        client = cluster.client()
        client.create_table(TableName="source", **SCHEMA)
        recovery = {"PointInTimeRecoveryEnabled": True}
        client.update_continuous_backups(TableName="source", PointInTimeRecoverySpecification=recovery)
        seen = outcomes(cluster.endpoint, calls, seed, count)
    assert {outcome: times for outcome, times in seen.items() if outcome[1] >= 500} == {}
    assert seen["create_table", 200, ""] > 0
    assert seen["delete_table", 200, ""] > 0


def test_a_deletion_that_is_sent_again_spares_the_next_table_of_that_name(monkeypatch):
    delete = CatalogChanges.delete_table

    async def sent_twice(changes, *arguments):
        """Act as if auto-admin's reply was lost, and a client created the table again before the second call."""
        monkeypatch.undo()
        await delete(changes, *arguments)
        await asyncio.to_thread(client.create_table, **NAME, **SCHEMA)
        await asyncio.to_thread(client.put_item, **NAME, Item=KEY)
        return await delete(changes, *arguments)

    with Cluster(lazy_partitions=False) as cluster:
        (client := cluster.client()).create_table(**NAME, **SCHEMA)
        monkeypatch.setattr(CatalogChanges, "delete_table", sent_twice)
        with pytest.raises(ClientError, match="ResourceNotFoundException"):
            client.delete_table(**NAME)
        assert client.scan(**NAME)["Items"] == [KEY]
