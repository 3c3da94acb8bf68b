"""Stacks create, change and delete resources, and roll back."""

import dataclasses
import json

import pytest

from tests.integration.stacks.driver import ITEM, StackDriver, refusal
from tests.support.samples.stacks import (
    PROTECTED,
    RECOVERY,
    STREAM,
    TTL,
    index,
    mapping,
    scaling_policy,
    table,
    target,
    units,
)
from trizone.console.model.templates import cloudformation
from trizone.dynamo.definition.spec import TableSpec
from trizone.router.stacks.calls import StackCalls

pytestmark = pytest.mark.extended

POLICY = {"Statement": [{"Effect": "Allow", "Principal": "*", "Action": "dynamodb:*", "Resource": "*"}]}
EVERYTHING = {
    **TTL,
    **PROTECTED,
    "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": "true", "RecoveryPeriodInDays": "7"},
    "StreamSpecification": {"StreamViewType": "KEYS_ONLY", "ResourcePolicy": {"PolicyDocument": POLICY}},
    "ResourcePolicy": {"PolicyDocument": POLICY},
    "ContributorInsightsSpecification": {"Enabled": True},
    "SSESpecification": {"SSEEnabled": True},
    "TableClass": "STANDARD_INFREQUENT_ACCESS",
    "OnDemandThroughput": {"MaxReadRequestUnits": 50},
    "WarmThroughput": {"ReadUnitsPerSecond": 12_001},
    "Tags": [{"Key": "team", "Value": "shop"}],
}


def settings(stack, logical_id="Orders"):
    client, shown = stack.dynamodb, stack.table(logical_id)
    name = {"TableName": shown["TableName"]}
    recovery = client.describe_continuous_backups(**name)["ContinuousBackupsDescription"]
    policies = []
    for arn in (shown["TableArn"], *([shown["LatestStreamArn"]] if "StreamSpecification" in shown else [])):
        try:
            policies.append(json.loads(client.get_resource_policy(ResourceArn=arn)["Policy"])["Statement"][0]["Effect"])
        except client.exceptions.PolicyNotFoundException:
            policies.append(None)
    return {
        "ttl": client.describe_time_to_live(**name)["TimeToLiveDescription"].get("AttributeName"),
        "protected": shown["DeletionProtectionEnabled"],
        "days": recovery["PointInTimeRecoveryDescription"].get("RecoveryPeriodInDays"),
        "view": shown.get("StreamSpecification", {}).get("StreamViewType"),
        "policies": policies,
        "insights": client.describe_contributor_insights(**name)["ContributorInsightsStatus"].startswith("EN"),
        "encrypted": "SSEDescription" in shown,
        "class": shown.get("TableClassSummary", {}).get("TableClass", "STANDARD"),
        "ceiling": shown.get("OnDemandThroughput", {}).get("MaxReadRequestUnits", -1),
        "warm": shown["WarmThroughput"]["ReadUnitsPerSecond"],
        "tags": {
            each["Key"]: each["Value"] for each in client.list_tags_of_resource(ResourceArn=shown["TableArn"])["Tags"]
        },
    }


ALL_ON = {
    "ttl": "expires", "protected": True, "days": 7, "view": "KEYS_ONLY", "policies": ["Allow", "Allow"],
    "insights": True, "encrypted": True, "class": "STANDARD_INFREQUENT_ACCESS", "ceiling": 50, "warm": 12_001,
    "tags": {"team": "shop", "stage": "test"},
}  # fmt: skip
STACK_TAGS = {"Tags": [{"Key": "stage", "Value": "test"}]}


def test_a_new_table_has_all_its_properties_and_a_second_deployment_changes_nothing(stack):
    assert stack.deploy(None, STACK_TAGS, Orders=table(**EVERYTHING)) == "CREATE_COMPLETE"
    assert settings(stack) == ALL_ON
    assert stack.deploy(Orders=table(**EVERYTHING)) == "unchanged"


@pytest.mark.rotating
def test_settings_are_turned_on_and_off_in_place_and_others_tags_stay(stack):
    stack.deploy(Orders=table())
    name = stack.fill()
    assert stack.deploy(None, STACK_TAGS, Orders=table(**EVERYTHING)) == "UPDATE_COMPLETE"
    assert settings(stack) == ALL_ON
    stack.dynamodb.tag_resource(ResourceArn=stack.table()["TableArn"], Tags=[{"Key": "own", "Value": "x"}])
    assert stack.deploy(None, {"Tags": []}, Orders=table(**TTL)) == "UPDATE_COMPLETE"
    assert settings(stack) == {
        "ttl": "expires", "protected": False, "days": None, "view": None, "policies": [None], "insights": False,
        "encrypted": False, "class": "STANDARD", "ceiling": -1, "warm": 12_001, "tags": {"own": "x"},
    }  # fmt: skip
    assert stack.items(name) == [ITEM]


@pytest.mark.rotating
def test_indexes_and_billing_change_in_updates_that_follow_at_once(stack):
    stack.deploy(Orders=table())
    stack.fill()
    for names in (["one"], ["one", "two"]):
        assert stack.deploy(Orders=table(indexes=names)) == "UPDATE_COMPLETE"
    kept = [index("two", ProvisionedThroughput=units(3, 4)["ProvisionedThroughput"])]
    assert stack.deploy(Orders=table(indexes=["two"], GlobalSecondaryIndexes=kept, **units(1, 2))) == "UPDATE_COMPLETE"
    owners = (shown := stack.table(), *shown["GlobalSecondaryIndexes"])
    assert [each["ProvisionedThroughput"]["WriteCapacityUnits"] for each in owners] == [2, 4]


@pytest.mark.parametrize("policy", ["Delete", "Retain"])
def test_a_replacement_deletes_the_old_table_last_unless_it_is_retained(stack, policy):
    stack.deploy(Orders=table())
    old = stack.fill()
    assert stack.deploy(Orders=table("other", policies={"UpdateReplacePolicy": policy})) == "UPDATE_COMPLETE"
    assert set(stack.tables()) == {stack.physical(), *([old] if policy == "Retain" else [])}
    events = stack.api.describe_stack_events(StackName=stack.name)["StackEvents"]
    assert (events[1]["PhysicalResourceId"], events[1]["ResourceStatus"][:6]) == (old, "DELETE")


def test_a_change_that_must_fail_rolls_back_before_anything_is_done(stack):
    stack.deploy(Orders=table())
    assert stack.deploy(Added=table(), Orders=table(indexes=["one", "two"])) == "UPDATE_ROLLBACK_COMPLETE"
    assert "more than one GSI" in stack.reason
    assert stack.tables() == [stack.physical()]
    assert stack.deploy(Orders=table()) == "unchanged"


@pytest.mark.rotating
def test_a_late_failure_undoes_a_replacement_a_removal_and_changes_in_place(stack, refuse):
    before = {"Orders": table(), "Removed": table(), "Changed": table(indexes=["one"])}
    stack.deploy(**before)
    name, tables = stack.fill(), stack.tables()
    refuse("TableClass")
    changed = table(indexes=["one", "two"], TableClass="STANDARD_INFREQUENT_ACCESS", **TTL, **RECOVERY, **STREAM)
    assert stack.deploy(Orders=table("other", **PROTECTED), Changed=changed) == "UPDATE_ROLLBACK_COMPLETE"
    assert (stack.physical(), stack.tables(), stack.items(name)) == (name, tables, [ITEM])
    shown = stack.table("Changed")
    assert ([each["IndexName"] for each in shown["GlobalSecondaryIndexes"]], "StreamSpecification" in shown) == (
        ["one"],
        False,
    )
    assert stack.deploy(**before) == "unchanged"
    assert stack.deploy(**before | {"Changed": changed}) == "UPDATE_COMPLETE"  # time to live was never touched


@pytest.mark.parametrize(("policy", "left"), [("Delete", 0), ("RetainExceptOnCreate", 0), ("Retain", 1)])
def test_a_failed_creation_rolls_back(stack, refuse, policy, left):
    refuse("UpdateTimeToLive")
    assert stack.deploy(Orders=table(policies={"DeletionPolicy": policy}, **TTL)) == "ROLLBACK_COMPLETE"
    assert len(stack.tables()) == left
    assert "can not be updated" in refusal(stack.deploy, Orders=table())[1]
    assert stack.delete() == "DELETE_COMPLETE"


def test_a_stack_neither_adopts_nor_deletes_a_table_that_took_its_tables_name(stack, cluster):
    wanted = table(TableName=stack.name)
    stack.deploy(Orders=wanted)
    stack.dynamodb.delete_table(TableName=stack.name)
    request = {name: value for name, value in wanted["Properties"].items() if value}
    foreign = stack.dynamodb.create_table(**request)["TableDescription"]["TableId"]
    rival = StackDriver(cluster)
    assert (rival.deploy(Orders=wanted), rival.delete()) == ("ROLLBACK_COMPLETE", "DELETE_COMPLETE")
    assert stack.deploy(Orders=table(TableName=stack.name, **STREAM)) == "UPDATE_ROLLBACK_COMPLETE"
    assert stack.delete() == "DELETE_COMPLETE"
    shown = stack.dynamodb.describe_table(TableName=stack.name)["Table"]
    assert (shown["TableId"], "StreamSpecification" in shown) == (foreign, False)


def test_a_table_that_takes_the_name_at_the_last_moment_is_not_deleted(stack, monkeypatch):
    wanted, invoke = table(TableName=stack.name), StackCalls.invoke
    stack.deploy(Orders=wanted)

    async def racing(self, name, request, fixed_id=""):
        if name == "DeleteTable":
            await invoke(self, name, request)
            await invoke(self, "CreateTable", {name: value for name, value in wanted["Properties"].items() if value})
        return await invoke(self, name, request, fixed_id)

    monkeypatch.setattr(StackCalls, "invoke", racing)
    assert (stack.delete(), stack.tables()) == ("DELETE_COMPLETE", [stack.name])


def test_a_table_that_was_deleted_outside_is_made_again(stack):
    stack.deploy(Orders=table())
    stack.dynamodb.delete_table(TableName=stack.physical())
    assert (stack.deploy(Orders=table()), stack.table()["TableStatus"]) == ("UPDATE_COMPLETE", "ACTIVE")


def test_protection_stops_a_deletion_before_anything_is_deleted(stack):
    stack.deploy(Orders=table(**PROTECTED), Plain=table(), Kept=table(policies={"DeletionPolicy": "Retain"}))
    kept = sorted([stack.physical(), stack.physical("Kept")])
    assert (stack.delete(), len(stack.tables())) == ("DELETE_FAILED", 3)
    assert (stack.delete(RetainResources=["Orders"]), stack.tables()) == ("DELETE_COMPLETE", kept)


def test_keep_items_refuses_to_lose_items(stack):
    stack.keep_items()
    stack.deploy(Orders=table())
    assert stack.deploy(Orders=table(key_type="N")) == stack.deploy(Orders=table()) == "UPDATE_COMPLETE"
    name = stack.fill()
    assert refusal(stack.deploy, Orders=table("other"))[0] == refusal(stack.delete)[0] == "TableHasItems"
    assert (stack.status(), stack.tables()) == ("UPDATE_COMPLETE", [name])


def test_keep_items_spares_a_table_that_gets_an_item_during_the_update(stack, monkeypatch):
    stack.keep_items()
    stack.deploy(Orders=table())
    old, invoke = stack.physical(), StackCalls.invoke

    async def writing(self, name, request, fixed_id=""):
        if name == "CreateTable":
            await invoke(self, "PutItem", {"TableName": old, "Item": ITEM})
        return await invoke(self, name, request, fixed_id)

    monkeypatch.setattr(StackCalls, "invoke", writing)
    assert (stack.deploy(Orders=table("other")), stack.items(old)) == ("UPDATE_COMPLETE", [ITEM])
    assert "has items" in stack.reason


def test_targets_and_policies_are_made_replaced_and_deleted(stack, cluster):
    def policies():
        asked = {"ServiceNamespace": "dynamodb", "ResourceId": f"table/{name}"}
        found = scaling.describe_scaling_policies(**asked)["ScalingPolicies"]
        return [(each["PolicyName"], each["ScalableDimension"].split(":")[2]) for each in found]

    scaling, orders = cluster.client("application-autoscaling"), table(**units(2, 2))
    assert stack.deploy(Orders=orders, Target=target(), Policy=scaling_policy()) == "CREATE_COMPLETE"
    name = stack.physical()
    assert stack.deploy(Orders=orders, Target=target(), Policy=scaling_policy("new")) == "UPDATE_COMPLETE"
    assert stack.deploy(Orders=orders, Target=target(), Policy=scaling_policy(value=5)) == "UPDATE_ROLLBACK_COMPLETE"
    assert policies() == [("new", "ReadCapacityUnits")]
    assert stack.deploy(Orders=orders, Target=target("Write"), Policy=scaling_policy(way="Write")) == "UPDATE_COMPLETE"
    assert policies() == [("follow", "WriteCapacityUnits")]
    assert stack.delete() == "DELETE_COMPLETE"
    assert not scaling.describe_scalable_targets(ServiceNamespace="dynamodb", ResourceIds=[f"table/{name}"])[
        "ScalableTargets"
    ]


@pytest.mark.rotating
def test_a_mapping_follows_its_stream_also_through_a_rollback(stack, refuse):
    keys_only = {"StreamSpecification": {"StreamViewType": "KEYS_ONLY"}}
    stack.deploy(Orders=table(**STREAM), Audit=mapping(BatchSize=5))
    for orders, audit, status in (
        (table(**STREAM), mapping(), "UPDATE_COMPLETE"),
        (table(**STREAM), mapping(StartingPosition="TRIM_HORIZON"), "UPDATE_ROLLBACK_COMPLETE"),
        (table(**keys_only), mapping(), "UPDATE_COMPLETE"),
        (table(**STREAM, **TTL), mapping(), "UPDATE_ROLLBACK_COMPLETE"),
    ):
        if "TimeToLiveSpecification" in orders["Properties"]:
            refuse("UpdateTimeToLive")
        assert stack.deploy(Orders=orders, Audit=audit) == status
        assert stack.mappings() == [(stack.table()["LatestStreamArn"], 100)]
    assert stack.deploy(Orders=table(**keys_only), Audit=mapping()) == "unchanged"
    assert (stack.delete(), stack.mappings()) == ("DELETE_COMPLETE", [])


def test_scheduled_actions_follow_the_template(stack, cluster):
    def deploy(*actions):
        stack.deploy(Orders=table(**units(2, 2)), Target=target(ScheduledActions=list(actions)))
        asked = {"ServiceNamespace": "dynamodb", "ResourceId": f"table/{stack.physical()}"}
        found = cluster.client("application-autoscaling").describe_scheduled_actions(**asked)["ScheduledActions"]
        return {each["ScheduledActionName"]: each.get("Timezone") for each in found}

    action = {
        "Schedule": "cron(0 8 * * ? *)",
        "ScalableTargetAction": {"MinCapacity": "3"},
        "StartTime": "2099-01-01T00:00:00Z",
    }
    first, second = ({"ScheduledActionName": name, **action} for name in ("first", "second"))
    assert deploy(first | {"Timezone": "UTC"}, second) == {"first": "UTC", "second": None}
    assert deploy(first) == {"first": None}


def test_the_consoles_template_gives_an_equal_table(stack):
    def describe():
        shown = stack.dynamodb.describe_table(TableName=stack.name)["Table"]
        same = {name: shown[name] for name in request if name in shown and name != "GlobalSecondaryIndexes"}
        indexes = [
            {name: each[name] for name in ("IndexName", "KeySchema", "Projection")}
            for each in shown["GlobalSecondaryIndexes"]
        ]
        return same, indexes, shown["TableClassSummary"], shown["BillingModeSummary"]["BillingMode"]

    request = table(TableName=stack.name, indexes=["one"], TableClass="STANDARD_INFREQUENT_ACCESS")["Properties"]
    request |= {
        "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
        "Tags": EVERYTHING["Tags"],
    }
    stack.dynamodb.create_table(**request)
    original = describe()
    stack.dynamodb.delete_table(TableName=stack.name)
    spec = dataclasses.replace(TableSpec.from_request(request), ttl_attribute="expires", recovery=True)
    stack.api.create_stack(StackName=stack.name, TemplateBody=cloudformation(spec))
    assert (stack.status(), describe()) == ("CREATE_COMPLETE", original)
    assert [settings(stack, "Table")[name] for name in ("ttl", "days", "tags")] == ["expires", 35, {"team": "shop"}]
