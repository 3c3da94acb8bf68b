"""Requests on tables, streams and auto scaling that Trizone could serve, but refuses as AWS does."""

import time
from contextlib import nullcontext

import pytest

from tests.integration.api.streams import all_records, arn_of, create, key
from tests.support.endpoint import VALIDATION, Http, new_table, random_name, refused
from tests.support.launching import called
from tests.support.waiting import eventually
from trizone import Cluster

UNITS = {"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}}
BOUNDS = {"MinCapacity": 1, "MaxCapacity": 9}
OTHER_REGIONS = ["eu-west-1", "us-west-2"]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as running:
        yield running


def provisioned(client, indexes):
    """Create a table, and return the resource ids of it and its indexes."""
    request = new_table(name := random_name(), "p:S", BillingMode="PROVISIONED", **UNITS)
    shared = {"KeySchema": request["KeySchema"], "Projection": {"ProjectionType": "ALL"}, **UNITS}
    client.create_table(**request, GlobalSecondaryIndexes=[{"IndexName": each, **shared} for each in indexes])
    return [f"table/{name}", *(f"table/{name}/index/{each}" for each in indexes)]


def register(scaling, resource, direction="Write"):
    """Register a target, and return the request for its policy, without PolicyType, and the target's members."""
    dimension = f"dynamodb:{'index' if '/index/' in resource else 'table'}:{direction}CapacityUnits"
    target = {"ServiceNamespace": "dynamodb", "ResourceId": resource, "ScalableDimension": dimension}
    scaling.register_scalable_target(**target, **BOUNDS)
    metric = {"PredefinedMetricType": f"DynamoDB{direction}CapacityUtilization"}
    configuration = {"TargetValue": 50, "PredefinedMetricSpecification": metric}
    return target | {"PolicyName": "half", "TargetTrackingScalingPolicyConfiguration": configuration}, target


def scale(scaling, resource, direction="Write"):
    scaling.put_scaling_policy(**register(scaling, resource, direction)[0], PolicyType="TargetTrackingScaling")


def test_an_export_without_recovery(cluster):
    client = cluster.client()
    arn = client.create_table(**new_table(random_name(), "p:S"))["TableDescription"]["TableArn"]
    with refused("PointInTimeRecoveryUnavailableException", ""):
        client.export_table_to_point_in_time(TableArn=arn, S3Bucket="bucket")


@pytest.mark.parametrize(
    ("token", "encryption", "text"),
    [
        ({}, {}, "Value null at 'clientToken' failed to satisfy constraint: Member must not be null"),
        ({"ClientToken": "one"}, {"S3SseAlgorithm": "KMS"}, "S3SseKmsKeyId cannot be empty"),
        ({"ClientToken": "two"}, {"S3SseAlgorithm": "KMS", "S3SseKmsKeyId": "alias/logs"}, ""),
    ],
)
def test_a_bulk_put_without_a_token_or_key(cluster, token, encryption, text):
    request = {
        "TableName": create(cluster.client(), None),
        "InputS3Configuration": {"S3Bucket": "bucket", "InputFormat": "DYNAMODB_JSON"},
        "OutputS3Configuration": {"S3Bucket": "bucket", "OutputType": ["ERROR"], **encryption},
    }
    answer = Http(cluster.endpoint).send("StartBulkPutItems", request | token)  # an SDK would add a token
    assert answer.error == (VALIDATION if text else "")
    assert not answer.error or answer.message.endswith(text)


@pytest.mark.extended_once
def test_new_replicas():
    with Cluster(other_regions=OTHER_REGIONS) as cluster:
        client, scaling = cluster.client(), cluster.client("application-autoscaling")
        both = [{"Create": {"RegionName": each}} for each in OTHER_REGIONS]
        with refused(VALIDATION, "more than one create or delete replica actions not allowed"):
            client.update_table(TableName=create(client), ReplicaUpdates=both)
        client.update_table(TableName=create(client), ReplicaUpdates=both, MultiRegionConsistency="STRONG")
        for scaled, owner in enumerate(["Table", "GSI", ""]):
            resources = provisioned(client, ["by-p"])
            for resource in resources[:scaled]:
                scale(scaling, resource)
            text = f"{owner} write capacity should either be Pay-Per-Request or AutoScaled"
            with refused(VALIDATION, text) if owner else nullcontext():
                client.update_table(TableName=resources[0].removeprefix("table/"), ReplicaUpdates=both[:1])


def table_gaining_an_index(client):
    client.create_table(**new_table(name := random_name(), "p:S"))
    index = {
        "IndexName": "by-g",
        "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
    }
    client.update_table(
        TableName=name,
        AttributeDefinitions=[{"AttributeName": "g", "AttributeType": "S"}],
        GlobalSecondaryIndexUpdates=[{"Create": index}],
    )
    return name


def test_a_teardown_must_wait_for_a_new_index(cluster):
    client = cluster.client()
    name = table_gaining_an_index(client)
    with refused("ResourceInUseException", "Cannot delete table while indexes are being created"):
        client.delete_table(TableName=name)
    name = table_gaining_an_index(client)
    eventually(
        lambda: client.describe_table(TableName=name)["Table"]["GlobalSecondaryIndexes"][0]["IndexStatus"] == "ACTIVE"
    )
    client.delete_table(TableName=name)


@pytest.mark.extended
def test_the_command_and_a_reset_delete_a_table_whose_index_takes_long(monkeypatch):
    monkeypatch.setattr("trizone.autoadmin.index_delay.IndexDelay._delay_of", lambda *_: 600.0)
    with Cluster() as cluster:
        client = cluster.client()
        kept, name = table_gaining_an_index(client), table_gaining_an_index(client)
        with refused("ResourceInUseException", "Cannot delete table"):
            client.delete_table(TableName=name)
        assert called("table", "delete", name, "--endpoint", cluster.endpoint).returncode == 0
        eventually(lambda: client.list_tables()["TableNames"] == [kept])
        cluster.reset()
        assert client.list_tables()["TableNames"] == []


def test_an_iterator_at_a_future_time(cluster):
    client = cluster.client()
    client.put_item(TableName=(table := create(client)), Item=key("a"))
    with refused(VALIDATION, "Timestamp must not be in the future"):
        streams, later = cluster.client("dynamodbstreams"), time.time() + 3600
        all_records(streams, arn_of(client, table), "AT_TIMESTAMP", Timestamp=later)


def test_requests_that_auto_scaling_refuses(cluster):
    scaling = cluster.client("application-autoscaling")
    policy, target = register(scaling, provisioned(cluster.client(), ["by-p"])[1], "Read")
    with refused(VALIDATION, "The scalable target that you tried to tag already exists."):
        scaling.register_scalable_target(**target, Tags={"team": "a"})
    with refused(VALIDATION, "PolicyType is required"):
        scaling.put_scaling_policy(**policy)
    target.pop("ResourceId")
    with refused(VALIDATION, "without a resource ID"):
        scaling.describe_scalable_targets(**target)


def test_a_page_of_scaling_policies(cluster):
    scaling = cluster.client("application-autoscaling")
    for resource in provisioned(cluster.client(), [f"by-{each}" for each in range(5)]):
        scale(scaling, resource, "Read")
        scale(scaling, resource, "Write")
    page = scaling.describe_scaling_policies(ServiceNamespace="dynamodb")
    assert (len(page["ScalingPolicies"]) == 10, "NextToken" in page) == (True, True)


def test_the_retired_setting_strict_changes_nothing():
    with Cluster(strict=False, settings={"strict": False}) as cluster, refused(VALIDATION, "Unexpected keyword"):
        cluster.client().execute_statement(Statement="SELECT * FROM books WHERE offset = 1")


def test_an_index_with_the_tables_only_key_has_no_second_page(cluster):
    client, item = cluster.client(), {"p": {"S": "a"}}
    name = provisioned(client, ["by-p"])[0].removeprefix("table/")
    client.put_item(TableName=name, Item=item)
    query = {"TableName": name, "IndexName": "by-p", "KeyConditionExpression": "p = :p"}
    query["ExpressionAttributeValues"] = {":p": item["p"]}
    eventually(lambda: client.query(**query)["Items"])
    assert "LastEvaluatedKey" not in client.query(**query, Limit=1)
    with refused(VALIDATION, "The provided exclusive start key is invalid"):
        client.query(**query, ExclusiveStartKey=item)


def test_an_import_needs_a_token_and_takes_no_warm_throughput_for_an_index(cluster):
    table = new_table(random_name(), "p:S")
    index = {"IndexName": "by-p", "KeySchema": table["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
    table["GlobalSecondaryIndexes"] = [index | {"WarmThroughput": {"ReadUnitsPerSecond": 13_000}}]
    request = {"S3BucketSource": {"S3Bucket": "bucket"}, "InputFormat": "CSV", "TableCreationParameters": table}
    assert "'clientToken'" in Http(cluster.endpoint).send("ImportTable", request).message
    with refused(VALIDATION, "WarmThroughput is not supported"):
        cluster.client().import_table(**request)
