"""Both auto scaling APIs through boto3, in two regions."""

import uuid

import pytest
from botocore.exceptions import ClientError

from tests.integration.regions.linked import Regions
from tests.support.operations import asks_of
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.router.admin.policy_lint import policy_warnings

EAST, WEST = "us-east-1", "eu-west-1"
CONFIGURATION = "TargetTrackingScalingPolicyConfiguration"
BOUNDS = {"MinCapacity": 1, "MaxCapacity": 50}


@pytest.fixture(scope="module")
def regions(tmp_path_factory):
    with Regions(tmp_path_factory.mktemp("regions"), EAST, WEST) as regions:
        yield regions


@pytest.fixture(scope="module")
def east(regions):
    return regions.client(EAST)


@pytest.fixture(scope="module")
def scaling(regions):
    return regions.client(EAST, "application-autoscaling")


@pytest.fixture
def table(east):
    return create(east, f"scaled-{uuid.uuid4()}")


def create(east, name):
    shared = {
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
        "ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5},
    }
    east.create_table(
        TableName=name,
        AttributeDefinitions=[{"AttributeName": "pk", "AttributeType": "S"}],
        GlobalSecondaryIndexes=[{"IndexName": "idx", "Projection": {"ProjectionType": "ALL"}, **shared}],
        **shared,
    )
    return name


def target(table, direction="Write", index=""):
    return {
        "ServiceNamespace": "dynamodb",
        "ResourceId": f"table/{table}" + (f"/index/{index}" if index else ""),
        "ScalableDimension": f"dynamodb:{'index' if index else 'table'}:{direction}CapacityUnits",
    }


def policy(name="p", value=70.0, direction="Write"):
    metric = {"PredefinedMetricType": f"DynamoDB{direction}CapacityUtilization"}
    configuration = {"TargetValue": value, "PredefinedMetricSpecification": metric, "ScaleInCooldown": 0}
    return {"PolicyName": name, "PolicyType": "TargetTrackingScaling", CONFIGURATION: configuration}


def units(client, table):
    shown = client.describe_table(TableName=table)["Table"]["ProvisionedThroughput"]
    return shown["ReadCapacityUnits"], shown["WriteCapacityUnits"]


def refused(text, call, **request):
    with pytest.raises(ClientError, match=text):
        call(**request)


def replicate(regions, table, **members):
    """Add a replica, for which the writes of the table and its index need scaling policies."""
    east, scaling = regions.client(EAST), regions.client(EAST, "application-autoscaling")
    for index in ("", "idx"):
        scaling.register_scalable_target(**target(table, index=index), MinCapacity=5, MaxCapacity=50)
        name = f"DynamoDBWriteCapacityUtilization:{target(table, index=index)['ResourceId']}"
        scaling.put_scaling_policy(**target(table, index=index), **policy(name))
    east.update_table(TableName=table, ReplicaUpdates=[{"Create": {"RegionName": WEST, **members}}])
    eventually(
        lambda: east.describe_table(TableName=table)["Table"]["Replicas"][0]["ReplicaStatus"] == "ACTIVE",
        "it is active",
    )


def test_the_life_of_a_target_with_its_policy_and_tags(scaling, table):
    named = target(table)
    arn = scaling.register_scalable_target(**named, **BOUNDS, Tags={"a": "1", "b": "2"})["ScalableTargetARN"]
    put = scaling.put_scaling_policy(**named, **policy())
    scaling.register_scalable_target(**named, MaxCapacity=9, SuspendedState={"DynamicScalingInSuspended": True})
    found = scaling.describe_scalable_targets(ServiceNamespace="dynamodb", ResourceIds=[named["ResourceId"]])
    (shown,) = found["ScalableTargets"]
    assert (shown["MinCapacity"], shown["MaxCapacity"], shown["ScalableTargetARN"]) == (1, 9, arn)
    assert shown["SuspendedState"]["DynamicScalingInSuspended"]
    (shown,) = scaling.describe_scaling_policies(**named, PolicyNames=["p"])["ScalingPolicies"]
    assert shown == shown | policy() | named | {"PolicyARN": put["PolicyARN"]}
    scaling.tag_resource(ResourceARN=arn, Tags={"c": "3"})
    scaling.untag_resource(ResourceARN=arn, TagKeys=["a"])
    assert scaling.list_tags_for_resource(ResourceARN=arn)["Tags"] == {"b": "2", "c": "3"}
    scaling.delete_scaling_policy(**named, PolicyName="p")
    refused("ObjectNotFound", scaling.delete_scaling_policy, **named, PolicyName="p")
    scaling.deregister_scalable_target(**named)
    refused("ObjectNotFound", scaling.deregister_scalable_target, **named)
    with pytest.raises(scaling.exceptions.ResourceNotFoundException) as missing:
        scaling.list_tags_for_resource(ResourceARN=arn)
    assert (missing.value.response["ResourceName"], arn in missing.value.response["Message"]) == (arn, True)


def test_bounds_change_an_index_and_its_targets_outlive_it(east, scaling, table):
    for direction in ("Read", "Write"):
        scaling.register_scalable_target(**target(table, direction, "idx"), MinCapacity=8, MaxCapacity=9)
    named = target(table, "Write", "idx")
    (activity,) = eventually(lambda: scaling.describe_scaling_activities(**named)["ScalingActivities"], "it scales")
    assert activity["Description"] == "Setting write capacity units to 8."
    (index,) = east.describe_table(TableName=table)["Table"]["GlobalSecondaryIndexes"]
    assert (index["ProvisionedThroughput"]["WriteCapacityUnits"], units(east, table)) == (8, (5, 5))
    listing = {"ServiceNamespace": "dynamodb", "ResourceIds": [named["ResourceId"]], "MaxResults": 1}
    pages = scaling.get_paginator("describe_scalable_targets").paginate(**listing)
    assert [len(page["ScalableTargets"]) for page in pages] == [1, 1]
    east.update_table(TableName=table, GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "idx"}}])
    for direction in ("Read", "Write"):
        scaling.deregister_scalable_target(**target(table, direction, "idx"))
    assert scaling.describe_scalable_targets(**listing)["ScalableTargets"] == []


def test_a_target_outlives_its_table_and_applies_to_the_next_one(east, scaling, table):
    named, read = target(table), target(table, "Read")
    arn = scaling.register_scalable_target(**named, MinCapacity=8, MaxCapacity=9, Tags={"a": "1"})["ScalableTargetARN"]
    scaling.register_scalable_target(**read, MinCapacity=7, MaxCapacity=9)
    scaling.put_scaling_policy(**named, **policy())
    east.delete_table(TableName=table)
    assert len(scaling.describe_scaling_policies(**named)["ScalingPolicies"]) == 1
    scaling.tag_resource(ResourceARN=arn, Tags={"b": "2"})
    scaling.deregister_scalable_target(**read)
    refused("ObjectNotFound", scaling.deregister_scalable_target, **read)
    refused(f"DynamoDB table does not exist: table/{table}", scaling.register_scalable_target, **named, **BOUNDS)
    create(east, table)
    scaling.register_scalable_target(**named, MaxCapacity=10)
    eventually(lambda: units(east, table) == (5, 8), "the old minimum applies")
    assert scaling.list_tags_for_resource(ResourceARN=arn)["Tags"] == {"a": "1", "b": "2"}
    east.delete_table(TableName=table)
    create(east, table)
    scaling.register_scalable_target(**named, MaxCapacity=20)
    scaling.deregister_scalable_target(**named)
    assert scaling.describe_scaling_policies(**named)["ScalingPolicies"] == []


def test_a_program_can_read_every_setting_of_a_plain_table(east, scaling, table):
    described = east.describe_kinesis_streaming_destination(TableName=table)
    assert (described["TableName"], described["KinesisDataStreamDestinations"]) == (table, [])
    refused("Table: missing not found", east.describe_kinesis_streaming_destination, TableName="missing")
    destination = {"TableName": table, "StreamArn": "arn:aws:kinesis:us-east-1:000000000000:stream/orders"}
    refused("ACTIVE to perform DISABLE", east.disable_kinesis_streaming_destination, **destination)
    refused("only allowed in ACTIVE state", east.update_kinesis_streaming_destination, **destination)
    assert scaling.describe_scheduled_actions(**target(table))["ScheduledActions"] == []
    refused("No scalable target", scaling.delete_scheduled_action, **target(table), ScheduledActionName="nightly")
    scaling.register_scalable_target(**target(table), **BOUNDS)
    refused("action name: nightly", scaling.delete_scheduled_action, **target(table), ScheduledActionName="nightly")


def test_a_scheduled_action_is_stored_run_and_deleted(east, scaling, table):
    def listed():
        return scaling.describe_scheduled_actions(**target(table))["ScheduledActions"]

    named = {**target(table), "ScheduledActionName": "nightly"}
    put, nightly = scaling.put_scheduled_action, {"Schedule": "cron(0 2 * * ? 2199)", "Timezone": "Asia/Tokyo"}
    bounds = {"ScalableTargetAction": {"MinCapacity": 20}}
    refused("No scalable target", put, **named, **nightly, **bounds)
    scaling.register_scalable_target(**target(table), **BOUNDS)
    refused("Schedule is required", put, **named, **bounds)
    refused("At least one of", put, **named, **nightly)
    refused("before StartTime", put, **named, **nightly, **bounds, StartTime=2, EndTime=1)
    put(**named, **nightly, **bounds, EndTime=5)
    assert listed()[0].items() >= (named | nightly | bounds).items()
    assert listed()[0]["EndTime"].timestamp() == 5
    put(**named, Schedule="rate(1 day)")
    eventually(lambda: units(east, table) == (5, 20), "the action has run")
    assert (listed()[0]["Timezone"], "EndTime" in listed()[0]) == ("Asia/Tokyo", False)
    activities = scaling.describe_scaling_activities(**target(table))["ScalingActivities"]
    causes = ["minimum capacity was set to 20", "scheduled action name nightly was triggered"]
    assert [each["Cause"] for each in activities] == causes
    scaling.delete_scheduled_action(**named)
    assert listed() == []


def test_policies_come_in_pages(east, scaling):
    for table in [create(east, f"paged-{number}") for number in range(3)]:
        for direction, index in [("Read", ""), ("Write", ""), ("Read", "idx"), ("Write", "idx")]:
            scaling.register_scalable_target(**target(table, direction, index), **BOUNDS)
            scaling.put_scaling_policy(**target(table, direction, index), **policy("paged", direction=direction))
    pages = scaling.get_paginator("describe_scaling_policies").paginate(
        ServiceNamespace="dynamodb", PolicyNames=["paged"], PaginationConfig={"PageSize": 10}
    )
    assert [len(page["ScalingPolicies"]) for page in pages] == [10, 2]


def test_wrong_requests(east, scaling, table):
    named, register, put = target(table), scaling.register_scalable_target, scaling.put_scaling_policy
    refused("does not exist", register, **target("missing"), **BOUNDS)
    refused("does not exist", register, **target(table, index="missing"), **BOUNDS)
    refused("Unsupported service namespace", register, **named | {"ServiceNamespace": "ecs"}, **BOUNDS)
    refused("are required", register, **named)
    refused("less than minimum", register, **named, MinCapacity=2, MaxCapacity=1)
    refused("between 1 and", register, **named, MinCapacity=0, MaxCapacity=1)
    refused("ObjectNotFound", put, **named, **policy())
    register(**named, **BOUNDS)
    refused(
        "No scaling policy found for .*Units, policy name: p", scaling.delete_scaling_policy, **named, PolicyName="p"
    )
    refused("between '10.0' and '90.0', but was '90.1'", put, **named, **policy(value=90.1))
    refused("only the predefined metric", put, **named, **policy(direction="Read"))
    refused("only the policy type", put, **named, PolicyName="p", PolicyType="StepScaling")
    put(**named, **policy())
    refused("Only one", put, **named, **policy("second"))
    refused("InvalidNextToken", scaling.describe_scaling_policies, **named, NextToken="é")
    refused(f"Global table with name: '{table}' does not", east.describe_table_replica_auto_scaling, TableName=table)
    east.update_table(TableName=table, BillingMode="PAY_PER_REQUEST")
    refused("not scalable", register, **target(table, "Read"), **BOUNDS)


@pytest.mark.extended
def test_regions_share_write_targets_and_keep_their_own_read_units(regions, east, table):
    def update(minimum):
        return {
            "MinimumUnits": minimum,
            "MaximumUnits": 50,
            "ScalingPolicyUpdate": {CONFIGURATION: {"TargetValue": 60}},
        }

    def reads(region, members):
        replica = {"RegionName": region, "ReplicaProvisionedReadCapacityAutoScalingUpdate": members}
        return {"TableName": table, "ReplicaUpdates": [replica]}

    def settings():
        replicas = east.describe_table_replica_auto_scaling(TableName=table)["TableAutoScalingDescription"]["Replicas"]
        return {each["RegionName"]: each["ReplicaProvisionedReadCapacityAutoScalingSettings"] for each in replicas}

    west, change = regions.client(WEST), east.update_table_replica_auto_scaling
    replicate(regions, table)
    change(**reads(WEST, update(20)), ProvisionedWriteCapacityAutoScalingUpdate=update(7))
    eventually(lambda: (units(east, table), units(west, table)) == ((5, 7), (20, 7)), "both scale")
    assert settings()[EAST] == {"AutoScalingDisabled": True, "ScalingPolicies": []}
    assert settings()[WEST]["ScalingPolicies"][0]["PolicyName"] == f"DynamoDBReadCapacityUtilization:table/{table}"
    west.update_table_replica_auto_scaling(**reads(WEST, {"AutoScalingDisabled": True}))
    eventually(lambda: settings()[WEST] == settings()[EAST], "the change arrives")
    assert units(east, table) == (5, 7)
    refused("ResourceNotFound", change, **reads("sa-east-1", update(1)))
    refused("'MaximumUnits', 'ScalingPolicyUpdate' are required", change, **reads(WEST, {"MinimumUnits": 1}))

    change(**reads(EAST, update(2)))
    linked_role, own_role = settings()[EAST]["AutoScalingRoleArn"], "arn:aws:iam::000000000000:role/scaler"
    change(**reads(EAST, {**update(3), "AutoScalingRoleArn": linked_role}))
    denial = f"iam:PassRole on resource: {own_role}"
    refused(denial, change, **reads(EAST, {**update(4), "AutoScalingRoleArn": own_role}))
    assert settings()[EAST]["MinimumUnits"] == 3
    name = settings()[EAST]["ScalingPolicies"][0]["PolicyName"]
    regions.client(EAST, "application-autoscaling").delete_scaling_policy(**target(table, "Read"), PolicyName=name)
    assert settings()[EAST] == {"AutoScalingDisabled": True, "ScalingPolicies": []}


def test_a_replica_keeps_its_read_override(regions, east, table):
    west = regions.client(WEST)
    replicate(regions, table, ProvisionedThroughputOverride={"ReadCapacityUnits": 7})
    regions.client(EAST, "application-autoscaling").deregister_scalable_target(**target(table))
    listed = regions.client(WEST, "application-autoscaling").describe_scalable_targets
    asked = {"ServiceNamespace": "dynamodb", "ResourceIds": [f"table/{table}"]}
    eventually(lambda: not listed(**asked)["ScalableTargets"], "the writes are no longer scaled")
    east.update_table(TableName=table, ProvisionedThroughput={"ReadCapacityUnits": 6, "WriteCapacityUnits": 6})
    eventually(lambda: units(west, table) == (7, 6), "only the writes follow")
    update = {"RegionName": WEST, "ProvisionedThroughputOverride": {"ReadCapacityUnits": 9}}
    shown = east.update_table(TableName=table, ReplicaUpdates=[{"Update": update}])["TableDescription"]
    assert shown["Replicas"][0]["WarmThroughput"]["ReadUnitsPerSecond"] == 9
    eventually(lambda: units(west, table) == (9, 6), "the override arrives")


def test_a_signature_holds_only_for_its_own_service():
    def signed_for(client, service):
        client.meta.events.register_first(
            "choose-signer", lambda context, **_: context.update(signing={"signing_name": service})
        )
        return client

    with Cluster(credentials=("key", "secret"), lazy_partitions=False) as cluster:
        scaling = cluster.client("application-autoscaling")
        assert scaling.describe_scalable_targets(ServiceNamespace="dynamodb")["ScalableTargets"] == []
        describe = signed_for(scaling, "dynamodb").describe_scalable_targets
        refused("correct service: 'application-autoscaling'", describe, ServiceNamespace="dynamodb")
        refused("correct service: 'dynamodb'", signed_for(cluster.client(), "application-autoscaling").list_tables)


def test_policies_know_the_actions():
    action = "application-autoscaling:RegisterScalableTarget"
    own, *of_table = asks_of(action, target("orders", index="idx"), EAST)
    assert [(each.action, each.table, each.need.name) for each in (own, *of_table)] == [
        (action, "", "REQUIRED"),
        ("dynamodb:UpdateTable", "orders", "REQUIRED"),
        ("dynamodb:DescribeTable", "orders", "REQUIRED"),
    ]
    document = f'{{"Statement": {{"Effect": "Allow", "Action": "{action}", "Resource": "{own.resource}"}}}}'
    assert policy_warnings(document, "000000000000", [EAST]) == []
    assert action in policy_warnings(document.replace("Register", "Regster"), "000000000000", [EAST])[0]
