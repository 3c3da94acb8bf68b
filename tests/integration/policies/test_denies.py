"""Denies on tags, replicas and keys, policies that would lock their author out, and those that cannot be evaluated."""

import pytest
from botocore.exceptions import ClientError

from tests.integration.regions.calls import EAST, WEST, create, global_table, replicas
from tests.support.samples import stacks
from tests.support.samples.access import PREFIX, allow, deny, policy
from tests.support.waiting import eventually
from trizone.dynamo.errors import ApiError
from trizone.router.access.resource_policies import LOCKOUT

ALL = allow("*")
PROD = [{"Key": "stage", "Value": "prod"}]
NOT_PROD = deny("dynamodb:DeleteTable", StringEquals={"aws:ResourceTag/stage": "prod"})
THERE = PREFIX.replace(EAST, WEST)
ANYBODY = {"Principal": "*"}
FROM_OUTSIDE = deny("dynamodb:GetItem", StringNotEquals={"aws:SourceVpce": "vpce-1"}) | ANYBODY
SCHEMA = {
    "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}],
    "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
    "BillingMode": "PAY_PER_REQUEST",
}


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


def test_a_tag_keeps_a_table_until_it_is_removed(regions):
    db = regions.client(EAST)
    name = create(db, Tags=PROD)
    assert "explicit deny" in regions.refusal([ALL, NOT_PROD], "DeleteTable", {"TableName": name})
    db.untag_resource(ResourceArn=PREFIX + name, TagKeys=["stage"])
    regions.call([ALL, NOT_PROD], "DeleteTable", {"TableName": name})
    eventually(lambda: name not in db.list_tables()["TableNames"], "the table is gone")


@pytest.mark.parametrize(
    ("kind", "actions"),
    [
        ("Create", "CreateTable CreateTableReplica Scan Query GetItem PutItem UpdateItem DeleteItem BatchWriteItem"),
        ("Delete", "DeleteTable DeleteTableReplica"),
    ],
)
@pytest.mark.parametrize("operation", ["UpdateTable", "UpdateGlobalTable"])
def test_a_replica_needs_each_permission_in_its_region(regions, operation, kind, actions):
    named = "TableName" if operation == "UpdateTable" else "GlobalTableName"
    body = {named: "orders", "ReplicaUpdates": [{kind: {"RegionName": WEST}}]}
    here = allow("*", [f"{PREFIX}*", "arn:aws:dynamodb::*:global-table/*"])
    actions += " UpdateGlobalTable" if operation == "UpdateGlobalTable" else ""
    needed = [allow(f"dynamodb:{each}", f"{THERE}orders") for each in actions.split()]
    regions.authorize([here, *needed], operation, body)
    for missing in needed:
        others = [each for each in needed if each is not missing]
        assert f"{missing['Action']} on resource: {THERE}orders" in regions.refusal([here, *others], operation, body)


@pytest.mark.slow
def test_a_replicas_own_tags_and_policy_keep_it(regions):
    east, west = regions.client(EAST), regions.client(WEST)
    name = global_table(east, west)
    body = {"TableName": name, "ReplicaUpdates": [{"Delete": {"RegionName": WEST}}]}
    west.tag_resource(ResourceArn=THERE + name, Tags=PROD)
    assert "deny in an identity-based policy" in regions.refusal([ALL, NOT_PROD], "UpdateTable", body)
    west.put_resource_policy(ResourceArn=THERE + name, Policy=policy(deny("dynamodb:DeleteTableReplica") | ANYBODY))
    assert "deny in a resource-based policy" in regions.refusal([ALL], "UpdateTable", body)
    assert replicas(east, name) == {WEST: "ACTIVE"}
    west.delete_resource_policy(ResourceArn=THERE + name)
    regions.call([ALL], "UpdateTable", body)
    eventually(lambda: name not in west.list_tables()["TableNames"], "the replica is gone")


def test_a_table_of_another_region_is_restored_by_its_own_tags(regions, monkeypatch):
    async def window(*_):
        return regions.clusters[WEST].router.catalog.topology.table_named(name), None

    name = create(regions.client(WEST), Tags=PROD)
    monkeypatch.setattr("trizone.router.backups.other_regions.OtherRegion.window", window)
    body = {"SourceTableArn": THERE + name, "TargetTableName": "copy", "UseLatestRestorableTime": True}
    statement = NOT_PROD | {"Action": "dynamodb:RestoreTableToPointInTime"}
    assert THERE + name in regions.refusal([ALL, statement], "RestoreTableToPointInTime", body)
    only_here = allow("*", StringEquals={"aws:RequestedRegion": EAST})
    with pytest.raises(ApiError, match="ValidationException"):  # which follows the authorization
        regions.call([only_here], "RestoreTableToPointInTime", body | {"RestoreDateTime": 1})


@pytest.mark.extended
def test_a_stack_adds_no_replica_in_a_denied_region(regions):
    body = {"StackName": "wide", "TemplateBody": stacks.template(Orders=stacks.global_table(WEST, TableName="wide"))}
    regions.call([ALL, deny("*", f"{THERE}*")], "cloudformation:CreateStack", body)
    api = regions.client(EAST, "cloudformation")
    eventually(
        lambda: "PROGRESS" not in api.describe_stacks(StackName="wide")["Stacks"][0]["StackStatus"], "it has ended"
    )
    assert f"dynamodb:CreateTable on resource: {THERE}wide" in str(api.describe_stack_events(StackName="wide"))
    assert "wide" not in regions.client(WEST).list_tables()["TableNames"]


@pytest.mark.parametrize(
    "spelling", ["{}", "alias/payroll", "payroll", "arn:aws:kms:sa-east-1:111111111111:alias/payroll"]
)
def test_a_deny_on_a_key_holds_for_each_of_its_names(regions, payroll_key, spelling):
    def choosing(key):
        return {"TableName": "new", **SCHEMA, "SSESpecification": {"SSEType": "KMS", "KMSMasterKeyId": key}}

    statements = [ALL, deny("kms:*", f"arn:aws:kms:{EAST}:000000000000:key/{payroll_key.id}")]
    assert payroll_key.id in regions.refusal(statements, "CreateTable", choosing(spelling.format(payroll_key.id)))
    regions.authorize(statements, "CreateTable", choosing("alias/default"))
    only = [ALL, {"Effect": "Deny", "Action": "kms:*", "NotResource": statements[1]["Resource"]}]
    regions.authorize(only, "CreateTable", choosing(spelling.format(payroll_key.id)))
    regions.refusal(only, "CreateTable", choosing("alias/default"))


def test_a_chosen_key_needs_an_allow_unless_aws_manages_it(regions, payroll_key):
    def choosing(key):
        return {"TableName": "new", **SCHEMA, "SSESpecification": {"SSEType": "KMS", "KMSMasterKeyId": key}}

    tables, key = allow("dynamodb:*"), allow("kms:*", f"arn:aws:kms:{EAST}:000000000000:key/{payroll_key.id}")
    assert "policy allows the kms:DescribeKey action" in regions.refusal([tables], "CreateTable", choosing("payroll"))
    regions.authorize([tables, key], "CreateTable", choosing("payroll"))
    regions.authorize([tables], "CreateTable", choosing("alias/aws/dynamodb"))


@pytest.mark.parametrize("ending", ["", "-undecided", "-overwritten"])
def test_a_table_of_removed_items_is_authorized_as_its_original_too(regions, ending):
    db = regions.client(EAST)
    name = create(db)
    db.create_table(TableName=(saved := f"{name}.removed-20270102-143000{ending}"), **SCHEMA)
    body, denied = {"TableName": saved}, [ALL, deny("dynamodb:Scan", PREFIX + name)]
    regions.authorize([ALL], "Scan", body)
    assert "explicit deny" in regions.refusal(denied, "Scan", body)
    db.put_resource_policy(ResourceArn=PREFIX + name, Policy=policy(deny("dynamodb:Scan") | ANYBODY))
    assert "resource-based" in regions.refusal([ALL], "Scan", body)
    db.delete_table(TableName=name)
    eventually(lambda: name not in db.list_tables()["TableNames"], "the original is gone")
    assert "explicit deny" in regions.refusal(denied, "Scan", body)


@pytest.mark.parametrize(
    ("statement", "locks_out"),
    [
        (deny() | ANYBODY, True),
        (deny(ArnNotLike={"aws:PrincipalArn": "*/ada"}) | ANYBODY, False),
        slow(deny("dynamodb:PutResourcePolicy") | {"Principal": {"AWS": "000000000000"}}, True),
        slow(deny(ArnLike={"aws:PrincipalArn": "*/ada"}) | ANYBODY, True),
        slow(deny("dynamodb:DeleteResourcePolicy") | ANYBODY, False),
        slow(deny() | {"Principal": {"AWS": "arn:aws:iam::000000000000:role/ada"}}, False),
    ],
)
def test_a_policy_that_locks_its_author_out_needs_a_confirmation(regions, statement, locks_out):
    db = regions.client(EAST)
    name = create(db, StreamSpecification={"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"})
    stream, document = db.describe_table(TableName=name)["Table"]["LatestStreamArn"], policy(statement)
    creation = {"TableName": f"{name}-2", **SCHEMA, "ResourcePolicy": document}
    if locks_out:
        assert regions.refusal([ALL], "CreateTable", creation) == LOCKOUT
    else:
        regions.call([ALL], "CreateTable", creation)
    for arn in (stream, PREFIX + name):
        body = {"ResourceArn": arn, "Policy": document, "ConfirmRemoveSelfResourceAccess": False}
        if locks_out:
            assert regions.refusal([ALL], "PutResourcePolicy", body) == LOCKOUT
        regions.call([ALL], "PutResourcePolicy", body | {"ConfirmRemoveSelfResourceAccess": locks_out})
        assert db.get_resource_policy(ResourceArn=arn)["Policy"]


def test_dropping_ones_only_allow_is_a_lockout_but_an_admin_has_none(regions):
    db = regions.client(EAST)
    arn = PREFIX + create(db, ResourcePolicy=policy(allow() | ANYBODY))
    body = {"ResourceArn": arn, "Policy": policy(allow("dynamodb:GetItem") | ANYBODY)}
    assert regions.refusal([], "PutResourcePolicy", body) == LOCKOUT
    db.put_resource_policy(ResourceArn=arn, Policy=policy(deny() | ANYBODY))


def test_a_new_deny_that_cannot_be_evaluated_is_refused(regions):
    db = regions.client(EAST)
    with pytest.raises(ClientError, match=r"ValidationException.*statement 1 is a Deny on 'aws:sourcevpce'"):
        create(db, ResourcePolicy=policy(FROM_OUTSIDE))
    arn = PREFIX + create(db, ResourcePolicy=policy(FROM_OUTSIDE | {"Effect": "Allow"}))
    with pytest.raises(ClientError, match="cannot evaluate"):
        db.put_resource_policy(ResourceArn=arn, Policy=policy(FROM_OUTSIDE))
