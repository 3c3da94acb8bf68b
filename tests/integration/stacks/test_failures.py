"""What a stack keeps when an operation fails, and that it can always go on."""

import asyncio
from itertools import count
from uuid import uuid4

import pytest
from botocore.config import Config

from tests.integration.stacks.driver import ITEM, StackDriver, refusal
from tests.support.samples.stacks import (
    PROTECTED,
    TTL,
    global_table,
    index,
    scaling_policy,
    table,
    target,
    template,
    units,
)
from trizone.api.stacks import store
from trizone.api.stacks.store import StackStore
from trizone.dynamo.errors import resource_in_use, unavailable
from trizone.router.stacks import calls
from trizone.router.stacks.calls import StackCalls

pytestmark = pytest.mark.extended


def update_without_rollback(stack, refuse, body, **members):
    refuse("UpdateTimeToLive")
    stack.api.update_stack(StackName=stack.name, TemplateBody=body, DisableRollback=True, **members)
    assert stack.status() == "UPDATE_FAILED"


@pytest.mark.parametrize("option", [{"DisableRollback": True}, {"OnFailure": "DO_NOTHING"}])
def test_a_creation_without_rollback_keeps_its_table_for_the_next_deployment(stack, refuse, option):
    refuse("UpdateTimeToLive")
    body = template(Orders=table(**TTL))
    stack.id = stack.api.create_stack(StackName=stack.name, TemplateBody=body, **option)["StackId"]
    assert (stack.status(), stack.describe()["DisableRollback"]) == ("CREATE_FAILED", True)
    name = stack.fill()
    assert (stack.deploy(Orders=table(**TTL)), stack.physical(), stack.items(name)) == ("UPDATE_COMPLETE", name, [ITEM])
    assert stack.dynamodb.describe_time_to_live(TableName=name)["TimeToLiveDescription"]["AttributeName"] == "expires"


def test_a_failed_creation_can_delete_its_stack(stack, refuse):
    refuse("UpdateTimeToLive")
    body = template(Orders=table(**TTL, **PROTECTED), Kept=table(policies={"DeletionPolicy": "Retain"}))
    stack.id = stack.api.create_stack(StackName=stack.name, TemplateBody=body, OnFailure="DELETE")["StackId"]
    assert (stack.status(), [name.split("-")[1] for name in stack.tables()]) == ("DELETE_COMPLETE", ["Kept"])
    assert "does not exist" in refusal(stack.api.describe_stacks, StackName=stack.name)[1]


def test_a_forced_deletion_leaves_the_table_that_cannot_go(stack):
    stack.deploy(Orders=table(**PROTECTED), Plain=table())
    name = stack.fill()
    assert (stack.delete(), stack.delete(DeletionMode="FORCE_DELETE_STACK")) == ("DELETE_FAILED", "DELETE_COMPLETE")
    assert (stack.tables(), stack.items(name)) == ([name], [ITEM])


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("then", ["delete", "remove", "retain"])
def test_policies_hold_for_the_old_table_of_an_unfinished_replacement(stack, refuse, then):
    retained = {"DeletionPolicy": "Retain"}
    stack.deploy(Orders=table(policies=retained))
    old = stack.fill()
    update_without_rollback(stack, refuse, template(Orders=table("other", policies=retained, **TTL)))
    if then == "delete":
        assert stack.delete() == "DELETE_COMPLETE"
    else:
        kept = {"Orders": table("other", policies={"UpdateReplacePolicy": "Retain"})} if then == "retain" else {}
        assert stack.deploy(Other=table(), **kept) == "UPDATE_COMPLETE"
    assert stack.items(old) == [ITEM]


def test_a_change_set_does_not_delete_a_second_table_of_a_logical_id_unseen(stack, refuse):
    stack.deploy(Orders=table(**PROTECTED))
    old = stack.fill()
    update_without_rollback(stack, refuse, template(Orders=table("other", **TTL)))
    plan = stack.plan(template(Other=table()))
    stack.dynamodb.update_table(TableName=old, DeletionProtectionEnabled=False)
    assert "would now delete" in refusal(stack.api.execute_change_set, ChangeSetName=plan["ChangeSetId"])[1]


def test_keep_items_spares_a_table_that_gets_an_item_while_it_is_busy(stack, monkeypatch):
    stack.keep_items()
    stack.deploy(Orders=table())
    name, invoke, attempts = stack.physical(), StackCalls.invoke, count()

    async def busy(self, operation, request, fixed_id=""):
        if operation == "DeleteTable" and not next(attempts):
            await invoke(self, "PutItem", {"TableName": name, "Item": ITEM})
            raise resource_in_use("busy")
        return await invoke(self, operation, request, fixed_id)

    monkeypatch.setattr(StackCalls, "invoke", busy)
    assert (stack.delete(), stack.items(name)) == ("DELETE_FAILED", [ITEM])


@pytest.mark.parametrize("projection", ["ALL", "KEYS_ONLY"])
def test_a_rollback_leaves_an_index_that_somebody_else_has_made(stack, refuse, projection):
    stack.deploy(Orders=table())
    stack.dynamodb.update_table(
        TableName=stack.physical(),
        AttributeDefinitions=[{"AttributeName": "own", "AttributeType": "S"}],
        GlobalSecondaryIndexUpdates=[{"Create": index("own", projection)}],
    )
    refuse("UpdateTimeToLive")
    assert stack.deploy(Orders=table(indexes=["own"], **TTL)) == "UPDATE_ROLLBACK_COMPLETE"
    assert "index own that this stack did not create" in stack.reason
    assert [each["IndexStatus"] != "DELETING" for each in stack.table()["GlobalSecondaryIndexes"]] == [True]


def test_a_deployment_restores_what_a_failed_deletion_has_removed(stack, cluster, refuse):
    def scaled(way):
        given = {"MinCapacity": 2, "MaxCapacity": 5, "TargetTrackingScalingPolicyConfiguration": {"TargetValue": 60}}
        return {f"{way}ProvisionedThroughputSettings": {f"{way}CapacityAutoScalingSettings": given}}

    wanted = global_table(BillingMode="PROVISIONED", each=scaled("Read"), **scaled("Write"))
    stack.deploy(Orders=wanted)
    refuse("DeleteTable")
    assert (stack.delete(), stack.deploy(Orders=wanted)) == ("DELETE_FAILED", "UPDATE_COMPLETE")
    asked = {"ServiceNamespace": "dynamodb", "ResourceIds": [f"table/{stack.physical()}"]}
    assert len(cluster.client("application-autoscaling").describe_scalable_targets(**asked)["ScalableTargets"]) == 2
    assert stack.deploy(Orders=wanted) == "unchanged"


def test_a_rollback_keeps_a_target_and_policy_that_only_got_new_logical_ids(stack, cluster, refuse):
    before = {"Orders": table(**units(2, 2)), "Target": target(), "Policy": scaling_policy()}
    stack.deploy(**before)
    renamed = scaling_policy(value=50)
    renamed["Properties"]["ScalingTargetId"] = {"Ref": "Aim"}
    refuse("UpdateTimeToLive")
    after = {"Orders": table(**units(2, 2), **TTL), "Aim": target(MaxCapacity=20), "Rule": renamed}
    assert stack.deploy(**after) == "UPDATE_ROLLBACK_COMPLETE"
    scaling, resource = cluster.client("application-autoscaling"), f"table/{stack.physical()}"
    (found,) = scaling.describe_scalable_targets(ServiceNamespace="dynamodb", ResourceIds=[resource])["ScalableTargets"]
    (policy,) = scaling.describe_scaling_policies(ServiceNamespace="dynamodb", ResourceId=resource)["ScalingPolicies"]
    assert (found["MaxCapacity"], policy["TargetTrackingScalingPolicyConfiguration"]["TargetValue"]) == (9, 70)
    assert stack.deploy(**before) == "unchanged"


def test_a_named_table_cannot_move_to_another_logical_id(stack):
    stack.deploy(Orders=table(TableName=stack.name))
    stack.fill()
    assert stack.deploy(Renamed=table(TableName=stack.name)) == "UPDATE_ROLLBACK_COMPLETE"
    assert ("already exists in stack as Orders" in stack.reason, stack.items(stack.name)) == (True, [ITEM])


def test_an_earlier_secret_stays_hidden_until_the_update_is_complete(stack, refuse):
    def given(value):
        return {"Parameters": [{"ParameterKey": "Secret", "ParameterValue": value}]}

    sections = {"Parameters": {"Secret": {"Type": "String", "NoEcho": True}}}
    sections["Outputs"] = {"Out": {"Value": {"Ref": "Secret"}}}
    stack.deploy(sections, given("first-word"), Orders=table())
    update_without_rollback(stack, refuse, template(sections, Orders=table(**TTL)), **given("second-word"))
    assert stack.describe()["Outputs"][0]["OutputValue"] == "****"
    assert stack.deploy({"Outputs": {"Out": {"Value": "first-word"}}}, Orders=table()) == "UPDATE_COMPLETE"
    assert stack.describe()["Outputs"][0]["OutputValue"] == "first-word"


@pytest.mark.rotating
def test_a_stack_that_outgrows_its_row_rolls_back_and_can_be_deleted(stack, monkeypatch):
    monkeypatch.setattr(store, "ROW_BYTES_MAX", 2_500)
    stack.deploy(Orders=table())
    name, added = stack.fill(), {f"Added{number}": table() for number in range(40)}
    stack.api.update_stack(StackName=stack.name, TemplateBody=template(Orders=table(), **added))
    assert (stack.describe()["StackStatus"], stack.tables()) == ("UPDATE_ROLLBACK_COMPLETE", [name])
    assert "too large" in stack.reason
    assert (stack.delete(), stack.tables()) == ("DELETE_COMPLETE", [])


def test_an_operation_whose_first_save_has_an_unknown_outcome_does_not_wait_for_its_lease(stack, monkeypatch):
    save, saves = StackStore.save, count()

    async def unanswered(self, row):
        is_saved = await save(self, row)
        if not next(saves):
            raise unavailable("no answer")
        return is_saved

    monkeypatch.setattr(StackStore, "save", unanswered)
    stack.api.create_stack(StackName=stack.name, TemplateBody=template(Orders=table()))
    assert stack.describe()["StackStatus"] == "CREATE_COMPLETE"


def test_a_router_that_stops_at_the_last_save_still_records_the_result(stack, monkeypatch):
    save, stops = StackStore.save, count()

    async def stopping(self, row):
        if row.status == "CREATE_COMPLETE" and not next(stops):
            asyncio.current_task().cancel()
            await asyncio.Future()
        return await save(self, row)

    monkeypatch.setattr(StackStore, "save", stopping)
    stack.api.create_stack(StackName=stack.name, TemplateBody=template(Orders=table()))
    assert stack.describe()["StackStatus"] == "CREATE_COMPLETE"


def test_templates_beyond_the_queue_are_throttled(cluster, monkeypatch):
    api = cluster.client("cloudformation", config=Config(retries={"total_max_attempts": 1}))
    monkeypatch.setattr(calls, "_places", places := calls.threading.Semaphore(1))
    with places:
        assert refusal(api.validate_template, TemplateBody=template(Orders=table()))[0] == "Throttling"
    assert refusal(api.validate_template, TemplateBody="[")[0] == "ValidationError"
    assert api.validate_template(TemplateBody=template(Orders=table()))["Parameters"] == []


def test_stacks_are_listed_across_pages_of_rows(cluster, monkeypatch):
    monkeypatch.setattr(store, "PAGE_ROWS", 2)
    prefix, stacks = f"p{uuid4().hex}", [StackDriver(cluster) for _ in range(5)]
    for number, each in enumerate(stacks):
        each.name = f"{prefix}{number}"
        each.plan(template(Orders=table()))
    listed = [each["StackName"] for each in stacks[0].api.describe_stacks()["Stacks"]]
    assert [name for name in listed if name.startswith(prefix)] == [each.name for each in stacks]
