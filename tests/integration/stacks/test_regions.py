"""Stacks with replicas in a second region."""

import pytest

from tests.integration.stacks.driver import ITEM, refusal
from tests.support.samples.stacks import PROTECTED, RECOVERY, STREAM, TTL, global_table, table, template
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.__main__ import main

pytestmark = pytest.mark.slow
OTHER = "eu-west-1"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(other_regions=[OTHER], lazy_partitions=False) as running:
        yield running


def settings(cluster, name):
    """Protection and recovery in each region."""
    found = []
    for client in (cluster.client(), cluster.client(region=OTHER)):
        backups = client.describe_continuous_backups(TableName=name)["ContinuousBackupsDescription"]
        recovery = backups["PointInTimeRecoveryDescription"]["PointInTimeRecoveryStatus"]
        found.append((client.describe_table(TableName=name)["Table"]["DeletionProtectionEnabled"], recovery))
    return found


def is_gone(cluster, name):
    return eventually(lambda: name not in cluster.client(region=OTHER).list_tables()["TableNames"])


def test_a_protected_global_table_deploys_updates_and_refuses_deletion(stack, cluster):
    assert stack.deploy(Orders=global_table(OTHER, each=PROTECTED | RECOVERY)) == "CREATE_COMPLETE"
    name = stack.fill()
    assert settings(cluster, name) == [(True, "ENABLED")] * 2
    assert stack.deploy(Orders=global_table(OTHER, each=PROTECTED | RECOVERY)) == "unchanged"
    only_there = global_table(Replicas=[{"Region": "us-east-1", **RECOVERY}, {"Region": OTHER, **PROTECTED}], **TTL)
    assert stack.deploy(Orders=only_there, Plain=table()) == "UPDATE_COMPLETE"
    assert settings(cluster, name) == [(False, "ENABLED"), (True, "DISABLED")]
    assert (stack.delete(), len(stack.tables()), stack.items(name)) == ("DELETE_FAILED", 2, [ITEM])
    assert f"protected in {OTHER}" in stack.reason
    assert stack.deploy(Orders=global_table(OTHER, **TTL)) == "UPDATE_COMPLETE"
    assert (stack.delete(), stack.tables()) == ("DELETE_COMPLETE", [])
    is_gone(cluster, name)


def test_a_rollback_removes_the_protected_replica_and_the_stream_that_it_made(stack, cluster, refuse):
    stack.deploy(Orders=table(kind="GlobalTable", Replicas=[{"Region": "us-east-1"}]))
    name = stack.fill()
    refuse("UpdateTimeToLive")
    assert stack.deploy(Orders=global_table(OTHER, each=PROTECTED, **TTL)) == "UPDATE_ROLLBACK_COMPLETE"
    assert ({"Replicas", "StreamSpecification"} & stack.table().keys(), stack.items(name)) == (set(), [ITEM])
    is_gone(cluster, name)


def test_a_table_of_the_same_name_in_the_other_region_is_left_alone(stack, cluster):
    there = cluster.client(region=OTHER)
    there.create_table(**{name: value for name, value in table(TableName=stack.name)["Properties"].items() if value})
    assert stack.deploy(Orders=global_table(OTHER, TableName=stack.name)) == "ROLLBACK_COMPLETE"
    assert (stack.tables(), there.describe_table(TableName=stack.name)["Table"]["TableStatus"]) == ([], "ACTIVE")


def test_each_replica_gets_its_read_settings(stack):
    def scaled(way, most):
        given = {"MinCapacity": 2, "MaxCapacity": most, "TargetTrackingScalingPolicyConfiguration": {"TargetValue": 60}}
        return {f"{way}ProvisionedThroughputSettings": {f"{way}CapacityAutoScalingSettings": given}}

    def deploy(there):
        replicas = [{"Region": "us-east-1", **scaled("Read", 7)}, {"Region": OTHER, **there}]
        stack.deploy(Orders=global_table(BillingMode="PROVISIONED", Replicas=replicas, **scaled("Write", 9)))
        shown = stack.dynamodb.describe_table_replica_auto_scaling(TableName=stack.physical())
        return {
            each["RegionName"]: [
                each[f"ReplicaProvisioned{way}CapacityAutoScalingSettings"].get("MaximumUnits")
                for way in ("Read", "Write")
            ]
            for each in shown["TableAutoScalingDescription"]["Replicas"]
        }

    assert deploy({"ReadProvisionedThroughputSettings": {"ReadCapacityUnits": 4}}) == {
        "us-east-1": [7, 9],
        OTHER: [None, 9],
    }
    assert stack.table()["Replicas"][0]["ProvisionedThroughputOverride"] == {"ReadCapacityUnits": 4}
    assert deploy(scaled("Read", 8)) == {"us-east-1": [7, 9], OTHER: [8, 9]}
    assert stack.delete() == "DELETE_COMPLETE"


def test_cdks_custom_replica_is_added_and_removed(stack, cluster):
    replica = {"Type": "Custom::DynamoDBReplica", "Properties": {"TableName": {"Ref": "Orders"}, "Region": OTHER}}
    assert stack.deploy(Orders=table(**STREAM), Copy=replica) == "CREATE_COMPLETE"
    assert stack.table()["Replicas"] == [{"RegionName": OTHER, "ReplicaStatus": "ACTIVE"}]
    assert stack.deploy(Orders=table(**STREAM), Copy=replica) == "unchanged"
    assert (stack.deploy(Orders=table(**STREAM)), "Replicas" in stack.table()) == ("UPDATE_COMPLETE", False)
    is_gone(cluster, stack.physical())


@pytest.mark.parametrize("is_custom", [False, True])
def test_a_replica_never_counts_as_empty(stack, cluster, tmp_path, capsys, monkeypatch, is_custom):
    replica = {"Type": "Custom::DynamoDBReplica", "Properties": {"TableName": {"Ref": "Orders"}, "Region": OTHER}}
    alone = {"Orders": table(**STREAM) if is_custom else global_table()}
    stack.keep_items()
    stack.deploy(**(alone | {"Copy": replica} if is_custom else {"Orders": global_table(OTHER)}))
    assert refusal(stack.deploy, **alone)[0] == "TableHasItems"
    assert "may have items in another region" in refusal(stack.delete)[1]
    (file := tmp_path / f"{stack.name}.json").write_text(template(**alone))
    command = ["stack", "deploy", str(file), "--endpoint", cluster.endpoint]
    assert (main(command), len(stack.table()["Replicas"])) == (1, 1)
    assert f"the replica in {OTHER} is deleted" in capsys.readouterr().out
    monkeypatch.setattr("trizone.cli.stacks.actions.confirm_loss", lambda _: None)
    assert (main(command), "Replicas" in stack.table()) == (0, False)


def test_a_guarded_creation_rolls_back_and_a_confirmed_deletion_ends(stack, cluster, refuse, monkeypatch):
    stack.keep_items()
    stack.deploy(Orders=global_table(OTHER))
    refuse("UpdateTimeToLive")
    assert stack.deploy(Orders=global_table(OTHER), New=global_table(OTHER, **TTL)) == "UPDATE_ROLLBACK_COMPLETE"
    stack.fill()
    monkeypatch.setattr("trizone.cli.stacks.actions.confirm_loss", lambda _: None)
    assert (main(["stack", "delete", stack.name, "--endpoint", cluster.endpoint]), stack.tables()) == (0, [])


def test_a_stack_does_not_adopt_a_replica_that_somebody_else_has_made(stack):
    stack.deploy(Orders=global_table())
    stack.dynamodb.update_table(TableName=stack.physical(), ReplicaUpdates=[{"Create": {"RegionName": OTHER}}])
    assert stack.deploy(Orders=global_table(OTHER)) == "UPDATE_ROLLBACK_COMPLETE"
    assert "that this stack did not create" in stack.reason
    assert [each["RegionName"] for each in stack.table()["Replicas"]] == [OTHER]


def leave_unfinished(stack, **resources):
    stack.api.update_stack(StackName=stack.name, TemplateBody=template(**resources), DisableRollback=True)
    assert stack.status() == "UPDATE_FAILED"


def test_a_rollback_keeps_the_replica_of_an_earlier_unfinished_update(stack, refuse):
    stack.deploy(Orders=global_table())
    refuse("UpdateTimeToLive")
    leave_unfinished(stack, Orders=global_table(OTHER, **TTL))
    refuse("UpdateTimeToLive")
    assert stack.deploy(Orders=global_table(OTHER, **TTL)).startswith("UPDATE_ROLLBACK")
    assert [each["RegionName"] for each in stack.table()["Replicas"]] == [OTHER]


def test_the_plan_shows_a_replica_that_an_unfinished_update_has_not_yet_removed(stack, refuse):
    stack.deploy(Orders=global_table(OTHER))
    refuse("UpdateTable")
    leave_unfinished(stack, Orders=global_table())
    changes = stack.plan(template(Orders=global_table()))["Changes"]
    assert [each["ResourceChange"]["LogicalResourceId"] for each in changes] == ["Orders"]


def test_each_replica_has_its_own_key(stack, cluster):
    def deploy(there):
        replicas = [
            {"Region": region, "SSESpecification": {"KMSMasterKeyId": key}}
            for region, key in (("us-east-1", "alias/here"), (OTHER, there))
        ]
        return stack.deploy(Orders=global_table(Replicas=replicas, SSESpecification={"SSEEnabled": True}))

    def key_in(region):
        described = cluster.client(region=region).describe_table(TableName=name)["Table"]
        return described["SSEDescription"]["KMSMasterKeyArn"]

    assert deploy("alias/there") == "CREATE_COMPLETE"
    name = stack.fill()
    assert key_in(OTHER) == f"arn:aws:kms:{OTHER}:000000000000:alias/there"
    assert deploy("alias/newer") == "UPDATE_COMPLETE"
    eventually(lambda: key_in(OTHER).endswith("alias/newer"))
    assert key_in("us-east-1").endswith("alias/here")


def test_a_failed_update_keeps_each_replica_and_its_recovery(stack, cluster, refuse):
    stack.deploy(Orders=global_table(OTHER, each=RECOVERY), Plain=global_table(OTHER))
    cluster.client(region=OTHER).update_continuous_backups(TableName=stack.physical("Plain"), **RECOVERY)
    last = table(policies={"DependsOn": ["Orders", "Plain"]}, TableClass="STANDARD")
    assert f"recovery in {OTHER} is disabled" in stack.plan(template(Orders=global_table(OTHER)))["StatusReason"]
    for plain in (global_table(), global_table(OTHER, each=RECOVERY, WarmThroughput={"ReadUnitsPerSecond": 12_001})):
        refuse("WarmThroughput" if "WarmThroughput" in plain["Properties"] else "CreateTable")
        assert stack.deploy(Orders=global_table(OTHER), Plain=plain, Last=last) == "UPDATE_ROLLBACK_COMPLETE"
        assert [settings(cluster, stack.physical(name))[1][1] for name in ("Orders", "Plain")] == ["ENABLED"] * 2
    assert stack.deploy(Orders=global_table(OTHER), Plain=global_table(OTHER)) == "UPDATE_COMPLETE"
    assert settings(cluster, stack.physical()) == [(False, "DISABLED")] * 2


@pytest.mark.parametrize("is_custom", [False, True])
def test_a_new_replica_waits_for_the_new_stream(stack, cluster, is_custom):
    keys_only = {"StreamSpecification": {"StreamViewType": "KEYS_ONLY"}}
    replica = {"Type": "Custom::DynamoDBReplica", "Properties": {"TableName": {"Ref": "Orders"}, "Region": OTHER}}
    stack.deploy(Orders=(table if is_custom else global_table)(**keys_only))
    after = (
        {"Orders": table(**STREAM), "Copy": replica} if is_custom else {"Orders": global_table(OTHER, each=RECOVERY)}
    )
    assert stack.deploy(**after) == "UPDATE_COMPLETE", stack.reason
    assert settings(cluster, stack.physical())[1] == (False, "DISABLED" if is_custom else "ENABLED")
