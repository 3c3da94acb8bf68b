"""Every operation of every API against AWS's service authorization reference of September 2026.

The actions, resource types and condition keys below are the reference's, and for dependent actions those of DynamoDB's
developer guide.
"""

from types import MappingProxyType, SimpleNamespace
from typing import NamedTuple

import pytest

from tests.integration.regions.calls import EAST, WEST, create, global_table
from tests.support.operations import OPERATIONS
from tests.support.samples.access import allow, deny
from tests.support.samples.stacks import table, template
from tests.support.waiting import eventually
from trizone.dynamo.access.condition_keys import CONDITION_KEYS
from trizone.dynamo.errors import ApiError

pytestmark = pytest.mark.slow

ALL = allow("*")
PROD = {"stage": "prod"}
TAGS = [{"Key": "stage", "Value": "prod"}]
ON_PROD = {"StringEquals": {"aws:ResourceTag/Stage": "prod"}}
ITEMS = "Scan Query GetItem PutItem UpdateItem DeleteItem BatchWriteItem"
KMS = "kms:DescribeKey kms:CreateGrant kms:Encrypt kms:Decrypt kms:GenerateDataKey"
ADDING = f"CreateTable CreateTableReplica {ITEMS}"
UNDENIABLE = "sts:GetCallerIdentity"
"""By STS's API reference it needs no permission, and answers despite an explicit Deny."""
SCALING = "application-autoscaling:"
NEW_TAGS = {"aws:RequestTag/stage": "prod", "aws:TagKeys": "stage"}
BY_KEY = {"dynamodb:LeadingKeys": "a", "dynamodb:FirstPartitionKeyValues": "a", "dynamodb:Attributes": "pk"}
CAPACITY = {"dynamodb:ReturnConsumedCapacity": "TOTAL"}
SELECT, RETURNS = {"dynamodb:Select": "ALL_ATTRIBUTES"}, {"dynamodb:ReturnValues": "NONE"}


class Case(NamedTuple):
    """`resource` is the first action's. `actions` are the operation's own if empty; a plus adds to that."""

    operation: str
    body: dict
    resource: str
    is_tagged: bool
    actions: str = ""
    keys: dict = MappingProxyType({})

    def all_actions(self):
        names = self.actions.replace("+", f"{self.operation} ").split() or [self.operation]
        return [name if ":" in name else f"dynamodb:{name}" for name in names]


@pytest.fixture(scope="module")
def made(regions):
    """One resource of each kind that has tags, all tagged as production."""
    db, streams = regions.client(EAST), regions.client(EAST, "dynamodbstreams")
    name = global_table(db, regions.client(WEST), Tags=TAGS)
    described = db.describe_table(TableName=name)["Table"]
    arn, stream = described["TableArn"], described["LatestStreamArn"]
    db.tag_resource(ResourceArn=stream, Tags=TAGS)
    shard = streams.describe_stream(StreamArn=stream)["StreamDescription"]["Shards"][0]["ShardId"]
    reading = {"StreamArn": stream, "ShardId": shard, "ShardIteratorType": "LATEST"}
    scaled = create(db, Tags=TAGS)
    units = {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}
    db.update_table(TableName=scaled, BillingMode="PROVISIONED", ProvisionedThroughput=units)
    target = {"ServiceNamespace": "dynamodb", "ResourceId": f"table/{scaled}"}
    target["ScalableDimension"] = "dynamodb:table:ReadCapacityUnits"
    scaling = regions.client(EAST, "application-autoscaling")
    target_arn = scaling.register_scalable_target(**target, MinCapacity=1, MaxCapacity=2, Tags=PROD)
    source = {"EventSourceArn": stream, "FunctionName": "count", "StartingPosition": "LATEST"}
    mapping = regions.call([ALL], "lambda:CreateEventSourceMapping", source | {"Tags": PROD, "Local": True})
    stacks = regions.client(EAST, "cloudformation")
    stack = stacks.create_stack(StackName="shop", TemplateBody=template(Orders=table()), Tags=TAGS)["StackId"]
    eventually(
        lambda: stacks.describe_stacks()["Stacks"][0]["StackStatus"] == "CREATE_COMPLETE", "the stack is complete"
    )
    return SimpleNamespace(
        name=name,
        arn=arn,
        stream=stream,
        reading=reading,
        iterator=streams.get_shard_iterator(**reading)["ShardIterator"],
        target=target,
        target_arn=target_arn["ScalableTargetARN"],
        source=source,
        mapping=mapping,
        stack=stack,
    )


def item_cases(made):
    arn, key, capacity = made.arn, {"pk": {"S": "a"}}, {"ReturnConsumedCapacity": "TOTAL"}
    named, keys = {"TableName": made.name, **capacity}, BY_KEY | CAPACITY
    query = {"KeyConditionExpression": "pk = :a", "ExpressionAttributeValues": {":a": {"S": "a"}}}
    yield Case("GetItem", named | {"Key": key}, arn, True, keys=keys | SELECT)
    yield Case("PutItem", named | {"Item": key}, arn, True, keys=keys | RETURNS)
    yield Case("UpdateItem", named | {"Key": key}, arn, True, keys=keys | RETURNS)
    yield Case("DeleteItem", named | {"Key": key}, arn, True, keys=keys | RETURNS)
    yield Case("Query", named | query, arn, True, keys=keys | SELECT)
    yield Case("Scan", named, arn, True, keys=CAPACITY | SELECT)
    yield Case("Query", named | query | {"IndexName": "by-n"}, f"{arn}/index/by-n", True)
    yield Case("Scan", named | {"IndexName": "by-n"}, f"{arn}/index/by-n", True)
    for resource in (arn, f"{arn}/index/by-n"):
        search = {"IndexName": "by-n", "SearchVector": [{"N": "1"}], "TopK": 1}
        yield Case("SearchVectors", named | search, resource, True)
    yield Case("BatchGetItem", {"RequestItems": {arn: {"Keys": [key]}}, **capacity}, arn, True, keys=keys | SELECT)
    puts = {"RequestItems": {made.name: [{"PutRequest": {"Item": key}}]}, **capacity}
    yield Case("BatchWriteItem", puts, arn, True, keys=keys)
    one = {"TableName": made.name, "Key": key}
    check = {"ConditionExpression": "attribute_exists(pk)", "ReturnValuesOnConditionCheckFailure": "ALL_OLD"}
    for operation, kind, member, more in (
        ("TransactGetItems", "Get", one, SELECT),
        ("TransactWriteItems", "Put", {"TableName": made.name, "Item": key}, RETURNS),
        ("TransactWriteItems", "Update", one | {"UpdateExpression": "REMOVE a"}, RETURNS),
        ("TransactWriteItems", "Delete", one, RETURNS),
        ("TransactWriteItems", "ConditionCheck", one | check, {"dynamodb:ReturnValues": "ALL_OLD"}),
    ):
        body, enclosed = {"TransactItems": [{kind: member}], **capacity}, {"dynamodb:EnclosingOperation": operation}
        yield Case(operation, body, arn, True, f"{kind}Item", keys | more | enclosed)
    for kind, text, more in (
        ("Select", "SELECT * FROM {} WHERE pk = 'a'", SELECT | {"dynamodb:FullTableScan": "false"}),
        ("Insert", "INSERT INTO {} VALUE {{'pk': 'a'}}", {}),
        ("Update", "UPDATE {} SET a = 1 WHERE pk = 'a'", RETURNS),
        ("Delete", "DELETE FROM {} WHERE pk = 'a'", RETURNS),
    ):
        one, action = {"Statement": text.format(f'"{made.name}"')}, f"PartiQL{kind}"
        yield Case("ExecuteStatement", one, arn, True, action, BY_KEY | more)
        yield Case("BatchExecuteStatement", {"Statements": [one]}, arn, True, action, BY_KEY | more)
        enclosed = {"dynamodb:EnclosingOperation": "ExecuteTransaction"}
        yield Case("ExecuteTransaction", {"TransactStatements": [one]}, arn, True, action, BY_KEY | more | enclosed)


def table_cases(made):
    arn, named, new = made.arn, {"TableName": made.name}, made.arn.replace(made.name, "new")
    kinesis = {"StreamArn": f"arn:aws:kinesis:{EAST}:000000000000:stream/changes"}
    key = {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": "alias/payroll"}
    schema = {
        "TableName": "new",
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}],
        "SSESpecification": key,
    }
    body = schema | {"Tags": TAGS, "ResourcePolicy": "{}"}
    yield Case("CreateTable", body, new, False, f"+TagResource PutResourcePolicy {KMS}", NEW_TAGS)
    yield Case("DeleteTable", named, arn, True, "+DeleteTableReplica")
    through = {"kms:ViaService": f"dynamodb.{EAST}.amazonaws.com", "aws:ViaAWSService": "true"}
    yield Case("UpdateTable", named | {"SSESpecification": key}, arn, True, f"+{KMS}", through)
    there, keyed = {"RegionName": WEST}, {"RegionName": WEST, "KMSMasterKeyId": "alias/payroll"}
    for update, actions in (
        ({"ReplicaUpdates": [{"Create": keyed}]}, f"+{ADDING} {KMS}"),
        ({"ReplicaUpdates": [{"Update": keyed}]}, f"+{KMS}"),
        ({"ReplicaUpdates": [{"Delete": there}]}, "+DeleteTable DeleteTableReplica"),
        ({"GlobalTableWitnessUpdates": [{"Create": there}]}, "+CreateGlobalTableWitness"),
        ({"GlobalTableWitnessUpdates": [{"Delete": there}]}, "+DeleteGlobalTableWitness"),
    ):
        yield Case("UpdateTable", named | update, arn, True, actions, {"aws:RequestedRegion": WEST})
    legacy = {"GlobalTableName": made.name}
    for resource in (arn, f"arn:aws:dynamodb::000000000000:global-table/{made.name}"):
        group = {"ReplicationGroup": [{"RegionName": EAST}, there]}
        yield Case("CreateGlobalTable", legacy | group, resource, True, f"+{ADDING}")
        for kind, actions in (("Create", f"+{ADDING}"), ("Delete", "+DeleteTable DeleteTableReplica")):
            yield Case("UpdateGlobalTable", legacy | {"ReplicaUpdates": [{kind: there}]}, resource, True, actions)
        for operation in ("DescribeGlobalTable", "DescribeGlobalTableSettings", "UpdateGlobalTableSettings"):
            yield Case(operation, legacy, resource, True)
    for is_disabled, first, second in ((False, "Register", "Put"), (True, "Deregister", "Delete")):
        body = named | {"ProvisionedWriteCapacityAutoScalingUpdate": {"AutoScalingDisabled": is_disabled}}
        actions = f"+{SCALING}{first}ScalableTarget {SCALING}{second}ScalingPolicy"
        yield Case("UpdateTableReplicaAutoScaling", body, arn, True, actions, {"aws:RequestedRegion": WEST})
    expiry = named | {"TimeToLiveSpecification": {"Enabled": True, "AttributeName": "at"}}
    yield Case("UpdateTimeToLive", expiry, arn.replace(EAST, WEST), True)
    for kind in ("Table", "TimeToLive", "ContinuousBackups", "KinesisStreamingDestination", "TableReplicaAutoScaling"):
        yield Case(f"Describe{kind}", named, arn, True)
    for operation, more in {
        **dict.fromkeys(("DisableKinesisStreamingDestination", "UpdateKinesisStreamingDestination"), kinesis),
        "CreateBackup": {"BackupName": "nightly"},
        "UpdateContinuousBackups": {"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True}},
        "UpdateTimeToLive": expiry,
    }.items():
        yield Case(operation, named | more, arn, True)
    yield Case(
        "EnableKinesisStreamingDestination", named | kinesis, arn, True, "+kinesis:DescribeStream kinesis:PutRecords"
    )
    for index, resource in (({}, arn), ({"IndexName": "by-n"}, f"{arn}/index/by-n")):
        yield Case("DescribeContributorInsights", named | index, resource, True)
        yield Case("UpdateContributorInsights", named | index | {"ContributorInsightsAction": "ENABLE"}, resource, True)
    for resource in (arn, made.stream):
        body = {"ResourceArn": resource}
        yield Case("TagResource", body | {"Tags": TAGS}, resource, True, keys=NEW_TAGS)
        yield Case("UntagResource", body | {"TagKeys": ["stage"]}, resource, True, keys={"aws:TagKeys": "stage"})
        yield Case("PutResourcePolicy", body | {"Policy": "{}"}, resource, True)
        for operation in ("ListTagsOfResource", "GetResourcePolicy", "DeleteResourcePolicy"):
            yield Case(operation, body, resource, True)
    yield Case("DescribeStream", {"StreamArn": made.stream}, made.stream, True)
    yield Case("GetShardIterator", made.reading, made.stream, True)
    yield Case("GetRecords", {"ShardIterator": made.iterator}, made.stream, True)
    for kind in ("Backups", "BulkOperations", "ContributorInsights", "GlobalTables", "Streams", "Tables"):
        yield Case(f"List{kind}", {}, "*", False)
    yield from (Case(operation, {}, "*", False) for operation in ("DescribeEndpoints", "DescribeLimits"))
    yield from (Case(operation, {"TableArn": arn}, arn, True) for operation in ("ListExports", "ListImports"))
    for kind, verbs in {"Backup": "Describe Delete", "Export": "Describe", "Import": "Describe"}.items():
        resource = f"{arn}/{kind.lower()}/01700000000000-0123abcd"
        yield from (Case(verb + kind, {f"{kind}Arn": resource}, resource, False) for verb in verbs.split())
    for verb in ("Describe", "Cancel"):
        resource = f"{arn}/bulk-operation/01700000000000-0123abcd"
        yield Case(f"{verb}BulkOperation", {"BulkOperationArn": resource}, resource, False)
    restoring, backup = (
        {"TargetTableName": "new", "SSESpecificationOverride": key},
        f"{arn}/backup/01700000000000-0123abcd",
    )
    for resource in (backup, new):
        yield Case("RestoreTableFromBackup", restoring | {"BackupArn": backup}, resource, False, f"+{ITEMS} {KMS}")
    yield Case("RestoreTableToPointInTime", restoring | {"SourceTableArn": arn}, arn, True, f"+{ITEMS} {KMS}")
    bucket = {"S3Bucket": "data"}
    body = {"TableArn": arn, "S3SseKmsKeyId": "alias/payroll", **bucket}
    yield Case("ExportTableToPointInTime", body, arn, True, "+s3:PutObject kms:GenerateDataKey")
    body = {"S3BucketSource": bucket, "InputFormat": "CSV", "TableCreationParameters": schema}
    yield Case("ImportTable", body, new, False, f"+s3:GetObject s3:ListBucket {KMS}", {"s3:prefix": ""})
    files = {"InputS3Configuration": bucket | {"InputFormat": "DYNAMODB_JSON"}}
    files["OutputS3Configuration"] = bucket | {"OutputType": ["ERROR"]}
    yield Case("StartBulkPutItems", named | files, arn, True, "+s3:GetObject s3:PutObject")


def scaling_cases(made):
    arn, target = made.target_arn, made.target
    keys = {f"{SCALING}service-namespace": "dynamodb", f"{SCALING}scalable-dimension": target["ScalableDimension"]}
    actions = f"+{SCALING}TagResource UpdateTable DescribeTable"
    yield Case(f"{SCALING}RegisterScalableTarget", target | {"Tags": PROD}, arn, True, actions, keys | NEW_TAGS)
    yield Case(f"{SCALING}DeregisterScalableTarget", target, arn, True, keys=keys)
    for verb in ("Put", "Delete"):
        yield Case(f"{SCALING}{verb}ScalingPolicy", target | {"PolicyName": "p"}, arn, True, keys=keys)
        yield Case(f"{SCALING}{verb}ScheduledAction", target | {"ScheduledActionName": "a"}, arn, True, keys=keys)
    for kind in ("ScalableTargets", "ScalingActivities", "ScalingPolicies", "ScheduledActions"):
        yield Case(f"{SCALING}Describe{kind}", {"ServiceNamespace": "dynamodb"}, "*", False)
    named = {"ResourceARN": arn}
    yield Case(f"{SCALING}ListTagsForResource", named, arn, True)
    yield Case(f"{SCALING}TagResource", named | {"Tags": PROD}, arn, True, keys=NEW_TAGS)
    yield Case(f"{SCALING}UntagResource", named | {"TagKeys": ["stage"]}, arn, True, keys={"aws:TagKeys": "stage"})


def mapping_cases(made):
    arn, one = made.mapping["EventSourceMappingArn"], {"UUID": made.mapping["UUID"]}
    function, reading = (
        {"lambda:FunctionArn": made.mapping["FunctionArn"]},
        "DescribeStream GetShardIterator GetRecords",
    )
    body, actions = made.source | {"Tags": PROD}, f"+lambda:TagResource {reading}"
    yield Case("lambda:CreateEventSourceMapping", body, "*", True, actions, function | NEW_TAGS)
    yield Case("lambda:UpdateEventSourceMapping", one | {"Enabled": True}, arn, True, f"+{reading}", function)
    yield Case("lambda:DeleteEventSourceMapping", one, arn, True, keys=function)
    for name in ("GetEventSourceMapping", "GetEventSourceMappingStatus", "ListEventSourceMappingFailures"):
        yield Case(f"lambda:{name}", one, arn, True, "lambda:GetEventSourceMapping", function)
    yield Case("lambda:ListEventSourceMappings", {}, "*", False)
    named = {"Resource": arn}
    yield Case("lambda:ListTags", named, arn, True)
    yield Case("lambda:TagResource", named | {"Tags": PROD}, arn, True, keys=NEW_TAGS)
    yield Case("lambda:UntagResource", named | {"TagKeys": ["stage"]}, arn, True, keys={"aws:TagKeys": "stage"})


def stack_cases(made):
    def case(name, body, actions="", keys=None):
        return Case(f"cloudformation:{name}", {"StackName": "shop"} | body, made.stack, True, actions, keys or {})

    tagging, change_set = "+cloudformation:TagResource", {"ChangeSetName": "next"}
    for name, body in (("CreateStack", {}), ("UpdateStack", {}), ("CreateChangeSet", change_set)):
        yield case(name, body | {"Tags": TAGS}, tagging, NEW_TAGS | {"cloudformation:CreateAction": name})
    yield case("UpdateStack", {"Tags": []}, "+cloudformation:UntagResource", {"aws:TagKeys": "stage"})
    by_arn, keys = (
        made.stack.replace("stack/shop", "changeSet/next") + "/shop",
        {"cloudformation:ChangeSetName": "next"},
    )
    for verb in ("Describe", "Execute", "Delete"):
        yield case(f"{verb}ChangeSet", change_set, keys=keys)
        yield case(f"{verb}ChangeSet", {}, keys=keys)._replace(body={"ChangeSetName": by_arn})
    for name in ("DeleteStack", "DescribeStacks", "DescribeStackEvents", "DescribeStackResources", "GetTemplate"):
        yield case(name, {"StackName": made.stack})
    yield from (case(name, {}) for name in ("GetTemplateSummary", "ListChangeSets", "ListStackResources"))
    yield case("DescribeStackResource", {"LogicalResourceId": "Orders"})
    yield case("UpdateTerminationProtection", {"EnableTerminationProtection": False})
    yield Case("cloudformation:DescribeStacks", {}, "*", False, "+cloudformation:ListStacks")
    yield from (Case(f"cloudformation:{name}", {}, "*", False) for name in ("ListExports", "ListStacks"))
    yield Case("cloudformation:ValidateTemplate", {"TemplateBody": "{}"}, "*", False)


KINDS = (item_cases, table_cases, scaling_cases, mapping_cases, stack_cases)


def denies_of(case):
    """Each statement that must stop the request."""
    actions = case.all_actions()
    yield from map(deny, actions)
    yield deny(actions[0], case.resource)
    if case.is_tagged:
        yield deny("*" if case.resource == "*" else actions[0], **ON_PROD)
    for key, value in case.keys.items():
        yield deny(actions, **{"ForAnyValue:StringEquals": {key: value}})


@pytest.mark.parametrize("cases", KINDS)
def test_each_deny_stops_the_operation(regions, made, cases):
    others = [deny("*", StringEquals={f"aws:{kind}Tag/stage": "test"}) for kind in ("Resource", "Request")]
    for case in cases(made):
        regions.authorize([ALL, *others], case.operation, case.body)
        for statement in denies_of(case):
            assert "explicit deny" in regions.refusal([ALL, statement], case.operation, case.body), (case, statement)


@pytest.mark.parametrize("cases", KINDS)
def test_each_action_needs_an_allow(regions, made, cases):
    for case in cases(made):
        for action in case.all_actions():
            others = {"Effect": "Allow", "NotAction": action, "Resource": "*"}
            assert f"allows the {action} action" in regions.refusal([others], case.operation, case.body), case


@pytest.mark.parametrize("cases", KINDS)
def test_a_resources_tag_can_allow_the_operation(regions, made, cases):
    for case in (each for each in cases(made) if each.is_tagged and each.resource != "*"):
        own = case.all_actions()[0]
        rest = {"Effect": "Allow", "NotAction": own, "Resource": "*"}
        untagged = allow(own, ["arn:aws:dynamodb::*:global-table/*", "arn:aws:dynamodb:*:table/new"])
        regions.authorize([rest, untagged, allow(own, **ON_PROD)], case.operation, case.body)
        on_test = allow(own, StringEquals={"aws:ResourceTag/stage": "test"})
        with pytest.raises(ApiError, match="no identity-based policy allows"):
            regions.authorize([rest, untagged, on_test], *case[:2])


def test_no_deny_hides_the_callers_identity(regions):
    assert regions.call([deny("*")], UNDENIABLE, {})["Account"] == "000000000000"


def test_the_cases_have_every_operation_and_every_condition_key_of_a_service(made):
    cases = [case for kind in KINDS for case in kind(made)]
    assert {case.operation for case in cases} == set(OPERATIONS) - {UNDENIABLE}
    untested = set(CONDITION_KEYS.values()) - {key for case in cases for key in case.keys}
    assert {key for key in untested if not key.startswith("aws:")} == {
        *(f"dynamodb:{place}PartitionKeyValues" for place in ("Second", "Third", "Fourth")),  # have unit tests
        "dax:EnclosingOperation",
        *(f"cloudformation:{name}" for name in ("RoleArn", "TemplateUrl", "ResourceTypes", "StackPolicyUrl")),
    }
