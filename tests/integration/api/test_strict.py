"""The setting `strict`, and its rules on tables, streams and auto scaling."""

import time
from contextlib import closing, nullcontext

import pytest

from tests.integration.api.streams import all_records, arn_of, create, key
from tests.support.endpoint import VALIDATION, Http, new_table, random_name, refused
from tests.support.launching import called
from tests.support.strict import both_positions
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.dynamo.strict import StrictRule
from trizone.toolkit.client.router_client import RouterClient, strict_rules_of
from trizone.toolkit.client.target import parse_endpoint

UNITS = {"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}}
BOUNDS = {"MinCapacity": 1, "MaxCapacity": 9}
OTHER_REGIONS = ["eu-west-1", "us-west-2"]


@pytest.fixture(scope="module")
def clusters():
    with Cluster(lazy_partitions=False) as lenient, Cluster(strict=True, lazy_partitions=False) as strict:
        yield {False: lenient, True: strict}


@pytest.fixture
def cluster(clusters, strict):
    return clusters[strict]


def refused_if(strict, text, error=VALIDATION):
    return refused(error, text) if strict else nullcontext()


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


@pytest.mark.parametrize("strict", [False, True])
def test_a_client_learns_the_rules(cluster, strict):
    with closing(RouterClient(parse_endpoint(cluster.endpoint), {})) as router:
        assert strict_rules_of(router) == (set(StrictRule) if strict else set())


def test_learning_the_rules_needs_no_permission():
    with (
        Cluster(credentials=("a", "b"), settings={"strict": True}, lazy_partitions=False) as cluster,
        closing(RouterClient(parse_endpoint(cluster.endpoint), {})) as router,
    ):
        assert strict_rules_of(router) == set(StrictRule)


@both_positions(StrictRule.EXPORT_WITHOUT_RECOVERY)
def test_an_export_without_recovery(cluster, strict):
    client = cluster.client()
    arn = client.create_table(**new_table(random_name(), "p:S"))["TableDescription"]["TableArn"]
    with refused_if(strict, "", "PointInTimeRecoveryUnavailableException"):
        client.export_table_to_point_in_time(TableArn=arn, S3Bucket="bucket")


@both_positions(StrictRule.BULK_PUT_WITHOUT_TOKEN, StrictRule.BULK_PUT_WITHOUT_KMS_KEY)
@pytest.mark.parametrize(
    ("token", "encryption", "text"),
    [
        ({}, {}, "Value null at 'clientToken' failed to satisfy constraint: Member must not be null"),
        ({"ClientToken": "one"}, {"S3SseAlgorithm": "KMS"}, "S3SseKmsKeyId cannot be empty"),
        ({"ClientToken": "two"}, {"S3SseAlgorithm": "KMS", "S3SseKmsKeyId": "alias/logs"}, ""),
    ],
)
def test_a_bulk_put_without_a_token_or_key(cluster, strict, token, encryption, text):
    request = {
        "TableName": create(cluster.client(), None),
        "InputS3Configuration": {"S3Bucket": "bucket", "InputFormat": "DYNAMODB_JSON"},
        "OutputS3Configuration": {"S3Bucket": "bucket", "OutputType": ["ERROR"], **encryption},
    }
    answer = Http(cluster.endpoint).send("StartBulkPutItems", request | token)  # an SDK would add a token
    assert answer.error == (VALIDATION if strict and text else "")
    assert not answer.error or answer.message.endswith(text)


@pytest.mark.extended_once
@both_positions(StrictRule.SEVERAL_REPLICAS, StrictRule.REPLICA_WITHOUT_AUTO_SCALING)
def test_new_replicas(strict):
    with Cluster(other_regions=OTHER_REGIONS, strict=strict) as cluster:
        client, scaling = cluster.client(), cluster.client("application-autoscaling")
        both = [{"Create": {"RegionName": each}} for each in OTHER_REGIONS]
        with refused_if(strict, "more than one create or delete replica actions not allowed"):
            client.update_table(TableName=create(client), ReplicaUpdates=both)
        client.update_table(TableName=create(client), ReplicaUpdates=both, MultiRegionConsistency="STRONG")
        for scaled, owner in enumerate(["Table", "GSI", ""]):
            resources = provisioned(client, ["by-p"])
            for resource in resources[:scaled]:
                scale(scaling, resource)
            with refused_if(strict and owner, f"{owner} write capacity should either be Pay-Per-Request or AutoScaled"):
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


@both_positions(StrictRule.DELETION_DURING_INDEX_BUILD)
def test_a_teardown_must_wait_for_a_new_index(cluster, strict):
    client = cluster.client()
    name = table_gaining_an_index(client)
    with refused_if(strict, "Cannot delete table while indexes are being created", "ResourceInUseException"):
        client.delete_table(TableName=name)
    name = table_gaining_an_index(client)
    eventually(
        lambda: client.describe_table(TableName=name)["Table"]["GlobalSecondaryIndexes"][0]["IndexStatus"] == "ACTIVE"
    )
    client.delete_table(TableName=name)


@pytest.mark.extended
def test_the_command_and_a_reset_delete_a_table_whose_index_takes_long(monkeypatch):
    monkeypatch.setattr("trizone.autoadmin.index_delay.IndexDelay._delay_of", lambda *_: 600.0)
    with Cluster(strict=True) as cluster:
        client = cluster.client()
        kept, name = table_gaining_an_index(client), table_gaining_an_index(client)
        with refused("ResourceInUseException", "Cannot delete table"):
            client.delete_table(TableName=name)
        assert called("table", "delete", name, "--endpoint", cluster.endpoint).returncode == 0
        eventually(lambda: client.list_tables()["TableNames"] == [kept])
        cluster.reset()
        assert client.list_tables()["TableNames"] == []


@both_positions(StrictRule.FUTURE_ITERATOR)
def test_an_iterator_at_a_future_time(cluster, strict):
    client = cluster.client()
    client.put_item(TableName=(table := create(client)), Item=key("a"))
    with refused_if(strict, "Timestamp must not be in the future"):
        streams, later = cluster.client("dynamodbstreams"), time.time() + 3600
        assert all_records(streams, arn_of(client, table), "AT_TIMESTAMP", Timestamp=later) == []


@both_positions(
    StrictRule.TAGS_FOR_REGISTERED_TARGET, StrictRule.POLICY_WITHOUT_TYPE, StrictRule.DIMENSION_WITHOUT_RESOURCE
)
def test_requests_that_auto_scaling_refuses(cluster, strict):
    scaling = cluster.client("application-autoscaling")
    policy, target = register(scaling, provisioned(cluster.client(), ["by-p"])[1], "Read")
    with refused_if(strict, "The scalable target that you tried to tag already exists."):
        arn = scaling.register_scalable_target(**target, Tags={"team": "a"})["ScalableTargetARN"]
        assert scaling.list_tags_for_resource(ResourceARN=arn)["Tags"] == {}
    with refused_if(strict, "PolicyType is required"):
        scaling.put_scaling_policy(**policy)
    resource = target.pop("ResourceId")
    with refused_if(strict, "without a resource ID"):
        assert resource in [
            each["ResourceId"] for each in scaling.describe_scalable_targets(**target)["ScalableTargets"]
        ]


@both_positions(StrictRule.PAGES_OF_TEN_POLICIES)
def test_a_page_of_scaling_policies(cluster, strict):
    scaling = cluster.client("application-autoscaling")
    for resource in provisioned(cluster.client(), [f"by-{each}" for each in range(5)]):
        scale(scaling, resource, "Read")
        scale(scaling, resource, "Write")
    page = scaling.describe_scaling_policies(ServiceNamespace="dynamodb")
    assert (len(page["ScalingPolicies"]) == 10, "NextToken" in page) == (strict, strict)
