"""A failed update leaves tables, records, recovery windows and policies as they were."""

import json
from contextlib import contextmanager, suppress
from types import SimpleNamespace

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.integration.stacks.driver import StackDriver
from tests.integration.threaded_services import ThreadedServices
from tests.support.fakes.kinesis import FakeKinesis
from tests.support.samples import access
from tests.support.samples.stacks import RECOVERY, STREAM, TTL, mapping, scaling_policy, table, target, template, units
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.cluster.security.credentials import KnownKey
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import ApiError, unavailable, validation
from trizone.router.apis.lambda_.shapes import check_members
from trizone.router.stacks.calls import StackCalls

pytestmark = pytest.mark.extended

KINESIS = FakeKinesis("first", "second")
NEW_IMAGE = {"StreamSpecification": {"StreamViewType": "NEW_IMAGE"}}
DENY = {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:DeleteItem", "Resource": "*"}
ALLOW = DENY | {"Effect": "Allow", "Action": "dynamodb:GetItem"}
LAST = table(policies={"DependsOn": ["Orders", "Audit"]})
NEVER = {"FilterCriteria": {"Filters": [{"Pattern": '{"eventName": ["REMOVE"]}'}]}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    archive = tmp_path_factory.mktemp("archive").as_uri()
    with (
        KINESIS.served() as url,
        Cluster(settings={"kinesis_endpoint": url, "archive": archive}, lazy_partitions=False) as running,
    ):
        yield running


@pytest.fixture(autouse=True)
def without_mappings(cluster):
    """Delete a test's mappings, because waiting for deliveries waits for all of the cluster's."""
    yield
    client = cluster.client("lambda")
    for each in client.list_event_source_mappings()["EventSourceMappings"]:
        client.delete_event_source_mapping(UUID=each["UUID"])


def policy(*statements):
    return {"ResourcePolicy": {"PolicyDocument": {"Version": "2012-10-17", "Statement": list(statements)}}}


def sending(name):
    return {"KinesisStreamSpecification": {"StreamArn": f"arn:aws:kinesis:us-east-1:000000000000:stream/{name}"}}


def recovery(days):
    return {"PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": True, "RecoveryPeriodInDays": days}}


def state(stack, cluster):
    """Return what can be seen of the table Orders and all that belongs to it, without revisions."""
    client, scaling, shown = stack.dynamodb, cluster.client("application-autoscaling"), stack.table()
    name, resource = {"TableName": shown["TableName"]}, f"table/{shown['TableName']}"
    window = client.describe_continuous_backups(**name)["ContinuousBackupsDescription"]
    window["PointInTimeRecoveryDescription"].pop("LatestRestorableDateTime", None)
    attached = {}
    for arn in filter(None, (shown["TableArn"], shown.get("LatestStreamArn"))):
        attached[f"tags of {arn}"] = sorted(map(str, client.list_tags_of_resource(ResourceArn=arn)["Tags"]))
        with suppress(client.exceptions.PolicyNotFoundException):
            attached[f"policy of {arn}"] = client.get_resource_policy(ResourceArn=arn)["Policy"]
    mappings = cluster.client("lambda").list_event_source_mappings()["EventSourceMappings"]
    targets = scaling.describe_scalable_targets(ServiceNamespace="dynamodb", ResourceIds=[resource])["ScalableTargets"]
    rules = scaling.describe_scaling_policies(ServiceNamespace="dynamodb", ResourceId=resource)["ScalingPolicies"]
    same = ("TableId", "LatestStreamArn", "StreamSpecification", "DeletionProtectionEnabled", "SSEDescription")
    return {
        **{member: shown.get(member) for member in same},
        **attached,
        "units": [shown["ProvisionedThroughput"][f"{way}CapacityUnits"] for way in ("Read", "Write")],
        "class": shown.get("TableClassSummary", {}).get("TableClass"),
        "warm": shown["WarmThroughput"]["ReadUnitsPerSecond"],
        "indexes": [
            each["IndexName"] for each in shown.get("GlobalSecondaryIndexes", ()) if each["IndexStatus"] != "DELETING"
        ],
        "window": window,
        "ttl": client.describe_time_to_live(**name)["TimeToLiveDescription"],
        "insights": client.describe_contributor_insights(**name)["ContributorInsightsStatus"].startswith("EN"),
        "kinesis": client.describe_kinesis_streaming_destination(**name)["KinesisDataStreamDestinations"],
        "mappings": [each | {"LastProcessingResult": ""} for each in mappings if stack.name in each["EventSourceArn"]],
        "targets": [(each["MinCapacity"], each["MaxCapacity"]) for each in targets],
        "rules": [(each["PolicyName"], each["TargetTrackingScalingPolicyConfiguration"]) for each in rules],
        "tables": stack.tables(),
        "items": sorted(map(str, stack.items(shown["TableName"]))),
    }


def write(stack, *keys):
    for key in keys:
        stack.dynamodb.put_item(TableName=stack.physical(), Item={"id": {"S": key}})


def delivered(stack, cluster):
    """Serve the stack's mappings, and return the keys that they deliver."""
    keys = set()

    def function(event, _):
        keys.update(each["dynamodb"]["Keys"]["id"]["S"] for each in event["Records"])

    with pytest.MonkeyPatch.context() as patch:
        for arn, _ in stack.mappings():  # also those of streams that have ended
            patch.setattr("trizone.testing.handlers.attachment.stream_of", lambda *_, arn=arn, **__: arn)
            cluster.triggers.add(stack.physical(), function, function_name="audit")
    cluster.triggers.wait()
    return keys


def await_window(stack):
    def window():
        return stack.dynamodb.describe_continuous_backups(TableName=stack.physical())["ContinuousBackupsDescription"]

    eventually(lambda: "EarliestRestorableDateTime" in window()["PointInTimeRecoveryDescription"])


@contextmanager
def failing_at(step, table_name):
    """The engine's request with this number fails. An item is written before each. Yields the requests up to then."""
    invoke, made = StackCalls.invoke, []

    async def failing(self, name, request, fixed_id=""):
        if len(made) <= step:
            made.append(f"{name} {request}")
            await invoke(self, "PutItem", {"TableName": table_name, "Item": {"id": {"S": f"step-{len(made)}"}}})
            if len(made) > step:
                raise validation("refused")
        return await invoke(self, name, request, fixed_id)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(StackCalls, "invoke", failing)
        yield made


BEFORE = {
    "Orders": table(
        indexes=["old"], **NEW_IMAGE, **RECOVERY, **sending("first"), **policy(DENY), Tags=[{"Key": "a", "Value": "1"}]
    ),
    "Audit": mapping(),
}
AFTER = {
    "Orders": table(
        **TTL,
        **sending("second"),
        **policy(ALLOW),
        StreamSpecification={"StreamViewType": "NEW_AND_OLD_IMAGES", **policy(DENY)},
        Tags=[{"Key": "b", "Value": "2"}],
        DeletionProtectionEnabled=True,
        SSESpecification={"SSEEnabled": True},
        ContributorInsightsSpecification={"Enabled": True},
        OnDemandThroughput={"MaxReadRequestUnits": 50},
        WarmThroughput={"ReadUnitsPerSecond": 12_001},
        TableClass="STANDARD_INFREQUENT_ACCESS",
    ),
    "Audit": mapping(),
    "Last": LAST,
}
NAMED = {
    "Warm throughput rises": ("warm",),
    "The table class changes": ("class",),
    "The stream ends": ("LatestStreamArn", "mappings", "tags of"),
    "The Kinesis destination": ("kinesis",),
    "The index old is deleted": (),
    "Point-in-time recovery is disabled": ("window",),
    "Time to live is enabled": ("ttl",),
}
"""What a plan says of each change in `AFTER` that cannot be undone, in their order, with what it may leave changed."""


STEPS = [
    *[(text, 0) for text in ("OnDemandThroughput", "SSESpecification", "DeletionProtectionEnabled", "UntagResource")],
    *[(text, 0) for text in ("TagResource", "PutResourcePolicy", "UpdateContributorInsights", "CreateTable")],
    *[("WarmThroughput", 0), ("TableClass", 1), ("StreamSpecification", 2), ("PutResourcePolicy", 3)],
    *[("CreateEventSourceMapping", 3), ("DisableKinesis", 3), ("EnableKinesis", 4), ("GlobalSecondaryIndexUpdates", 4)],
    *[("UpdateContinuousBackups", 5), ("UpdateTimeToLive", 6)],
]
"""Each request of the update, and how many of the changes in `NAMED` come before it."""


@pytest.mark.slow
@pytest.mark.parametrize("step", range(len(STEPS) + 1))
def test_an_update_that_fails_at_each_step_changes_only_what_it_names_and_loses_no_record(stack, cluster, step):
    stack.deploy(**BEFORE)
    write(stack, "waiting")
    await_window(stack)
    before = state(stack, cluster)
    with failing_at(step, stack.physical()) as made:
        status = stack.deploy(**AFTER)
    keys = {"waiting", *(f"step-{number + 1}" for number in range(len(made)))}
    if step == len(STEPS):
        assert (status, len(made)) == ("UPDATE_COMPLETE", len(STEPS))
    else:
        request, lasting = STEPS[step]
        assert (status, request in made[-1]) == ("UPDATE_ROLLBACK_COMPLETE", True), (made[-1], stack.reason)
        named = [text for text in NAMED if text in stack.reason]
        assert named == list(NAMED)[:lasting]
        excused, after = ("items", *(part for text in named for part in NAMED[text])), state(stack, cluster)
        assert not [
            part for part in {*before, *after} if before.get(part) != after.get(part) and not part.startswith(excused)
        ]
        assert len(after["items"]) == len(keys)
    write(stack, "later")
    assert delivered(stack, cluster) == {*keys, "later"}


@pytest.mark.extended_once
@pytest.mark.parametrize(
    ("orders", "audit"),
    [
        (table(**STREAM, **RECOVERY), mapping()),
        (table(**NEW_IMAGE), mapping(**NEVER)),
        (table(**NEW_IMAGE, **recovery(1), **sending("second")), mapping(FunctionName="other")),
    ],
    ids=["view", "recovery off", "recovery shortened"],
)
def test_the_failure_of_another_resource_comes_before_all_that_cannot_be_undone(stack, cluster, refuse, orders, audit):
    stack.deploy(**BEFORE)
    write(stack, "waiting")
    await_window(stack)
    before = state(stack, cluster)
    refuse("CreateTable")
    assert stack.deploy(Orders=orders, Audit=audit, Last=LAST) == "UPDATE_ROLLBACK_COMPLETE"
    assert state(stack, cluster) == before
    assert delivered(stack, cluster) == {"waiting"}
    assert stack.deploy(**BEFORE) == "unchanged"


def test_a_change_set_names_what_cannot_be_undone_in_its_order(stack):
    assert "StatusReason" not in stack.plan(template(**BEFORE))
    stack.deploy(**BEFORE)
    reason = stack.plan(template(**AFTER))["StatusReason"]
    assert sorted(NAMED, key=reason.index) == list(NAMED)
    shorter = table(**BEFORE["Orders"]["Properties"] | recovery(7))
    reason = stack.plan(template(Orders=shorter, Audit=mapping(**NEVER)))["StatusReason"]
    assert ("shortened to 7 days" in reason, "the new FilterCriteria" in reason) == (True, True)
    assert "with its waiting records" in stack.plan(template(Orders=BEFORE["Orders"]))["StatusReason"]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(("old", "new"), [("LATEST", "TRIM_HORIZON"), ("TRIM_HORIZON", "LATEST")])
def test_a_new_starting_position_is_refused_and_loses_no_record(stack, cluster, old, new):
    stack.deploy(Orders=table(**STREAM), Audit=mapping(StartingPosition=old))
    write(stack, "waiting")
    status = stack.deploy(Orders=table(**STREAM), Audit=mapping(StartingPosition=new))
    position = cluster.client("lambda").get_event_source_mapping(UUID=stack.physical("Audit"))["StartingPosition"]
    assert (status, position, "cannot change" in stack.reason) == ("UPDATE_ROLLBACK_COMPLETE", old, True)
    assert delivered(stack, cluster) == {"waiting"}


def test_no_request_updates_a_starting_position():
    with pytest.raises(ApiError, match="no such member"):
        check_members("UpdateEventSourceMapping", {"StartingPosition": "LATEST"})


def test_a_second_mapping_of_a_stream_and_function_is_refused_before_any_step(stack, cluster):
    stack.deploy(Orders=table(**STREAM), Audit=mapping())
    write(stack, "waiting")
    with failing_at(99, stack.physical()) as made:
        assert stack.deploy(Orders=table(**STREAM, **RECOVERY), Renamed=mapping()) == "UPDATE_ROLLBACK_COMPLETE"
    assert ("already exists" in stack.reason, made, delivered(stack, cluster)) == (True, [], {"waiting"})


def test_two_new_mappings_of_a_stream_and_function_are_named_by_their_logical_ids(stack):
    assert stack.deploy(Orders=table(**STREAM), First=mapping(), Second=mapping()) == "ROLLBACK_COMPLETE"
    assert "already exists: First" in stack.reason


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("orders", [table(**NEW_IMAGE), table("sku", **STREAM)], ids=["stream", "table"])
def test_a_replaced_mapping_stays_until_it_has_delivered_its_records(stack, cluster, orders):
    stack.deploy(Orders=table(**STREAM), Audit=mapping())
    write(stack, "waiting")
    assert stack.deploy(Orders=orders, Audit=mapping()) == "UPDATE_COMPLETE"
    assert ("stays to deliver" in stack.reason, delivered(stack, cluster)) == (True, {"waiting"})
    assert stack.deploy(Orders=orders, Audit=mapping()) == "UPDATE_COMPLETE"
    assert stack.mappings() == [(stack.table()["LatestStreamArn"], 100)]
    assert stack.deploy(Orders=orders, Audit=mapping()) == "unchanged"


def test_a_replaced_mapping_that_cannot_deliver_may_be_deleted_by_hand(stack, cluster):
    stack.deploy(Orders=table(**STREAM), Audit=mapping())
    write(stack, "waiting")
    old, changed = stack.physical("Audit"), mapping(FunctionName="new", StartingPosition="TRIM_HORIZON")
    for _ in range(2):
        assert stack.deploy(Orders=table(**STREAM), Audit=changed) == "UPDATE_COMPLETE"
        assert (old in stack.reason, "DeleteEventSourceMapping" in stack.reason) == (True, True)
    cluster.client("lambda").delete_event_source_mapping(UUID=old)
    assert (stack.deploy(Orders=table(**STREAM), Audit=changed), stack.reason) == ("UPDATE_COMPLETE", "")
    assert stack.deploy(Orders=table(**STREAM), Audit=changed) == "unchanged"


def test_a_missing_permission_is_found_before_anything_that_cannot_be_undone(monkeypatch):
    def client(service="dynamodb"):
        keys = {"aws_access_key_id": "app", "aws_secret_access_key": "secret"}
        return boto3.client(service, "us-east-1", endpoint_url=site.client.meta.endpoint_url, **keys)

    allowed = access.policy(access.allow("*", "*"), access.deny("dynamodb:UpdateTimeToLive", "*"))
    site = ThreadedServices(credentials=("any", "any"))
    user = KnownKey(User("app", 0.0, policies={"own": allowed}), "app", "secret")
    monkeypatch.setattr(site.services, "_known_keys", [*site.services._known_keys, user])
    with site:
        stack = StackDriver(SimpleNamespace(client=client))
        stack.deploy(Orders=table(**NEW_IMAGE), Audit=mapping())
        before = stack.mappings()
        assert stack.deploy(Orders=table(**STREAM, **TTL), Audit=mapping()) == "UPDATE_ROLLBACK_COMPLETE"
        assert ("dynamodb:UpdateTimeToLive" in stack.reason, stack.mappings()) == (True, before)
        assert stack.deploy(Orders=table(**STREAM), Audit=mapping()) == "UPDATE_COMPLETE"
        with pytest.raises(ClientError, match="would lack a tag, on which a policy may depend"):
            stack.deploy(Orders=table(**STREAM, Tags=[{"Key": "a", "Value": UNKNOWN}]), Audit=mapping())


def test_a_rollback_keeps_what_was_set_outside_the_stack(stack, cluster, refuse):
    stack.deploy(Orders=table(**units(2, 2)))
    name, arn, client = {"TableName": stack.physical()}, stack.table()["TableArn"], stack.dynamodb
    client.update_table(**name, StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"})
    client.update_table(**name, DeletionProtectionEnabled=True)
    client.update_continuous_backups(**name, **recovery(7))
    client.update_time_to_live(**name, **TTL)
    client.enable_kinesis_streaming_destination(**name, **sending("first")["KinesisStreamSpecification"])
    client.put_resource_policy(ResourceArn=arn, Policy=json.dumps({"Statement": [DENY]}))
    client.tag_resource(ResourceArn=arn, Tags=[{"Key": "a", "Value": "own"}])
    scaling = cluster.client("application-autoscaling")
    aim = target(ResourceId=f"table/{stack.physical()}", MaxCapacity=5)["Properties"]
    scaling.register_scalable_target(**aim)
    rule = scaling_policy(value=40)["Properties"] | aim
    scaling.put_scaling_policy(
        **{key: each for key, each in rule.items() if not key.endswith(("Capacity", "TargetId"))}
    )
    await_window(stack)
    before = state(stack, cluster)
    settings = {**NEW_IMAGE, **RECOVERY, **TTL, **sending("first"), **policy(ALLOW), **units(2, 2)}
    orders = table(**settings, DeletionProtectionEnabled=True, Tags=[{"Key": "a", "Value": "1"}])
    refuse("CreateTable")
    last = table(policies={"DependsOn": "Policy"})
    assert (
        stack.deploy(Orders=orders, Target=target(), Policy=scaling_policy(), Last=last) == "UPDATE_ROLLBACK_COMPLETE"
    )
    assert state(stack, cluster) == before
    assert stack.deploy(Orders=table(**units(2, 2))) == "unchanged"


def test_a_mapping_that_follows_its_stream_in_a_rollback_keeps_what_was_set_outside_the_stack(stack, cluster, refuse):
    stack.deploy(Orders=table(**STREAM), Audit=mapping())
    client, old = cluster.client("lambda"), stack.physical("Audit")
    client.update_event_source_mapping(UUID=old, Enabled=False, BatchSize=7, **NEVER)
    refuse("UpdateTimeToLive")
    assert stack.deploy(Orders=table(**NEW_IMAGE, **TTL), Audit=mapping()) == "UPDATE_ROLLBACK_COMPLETE"
    new = client.get_event_source_mapping(UUID=stack.physical("Audit"))
    assert (new["EventSourceArn"], new["State"], new["BatchSize"]) == (stack.table()["LatestStreamArn"], "Disabled", 7)
    assert new["FilterCriteria"] == NEVER["FilterCriteria"]
    assert stack.deploy(Orders=table(**STREAM), Audit=mapping()) == "unchanged"


def test_another_table_gets_the_arn_of_a_stream_that_is_enabled_late(stack):
    stack.deploy(Orders=table())
    tags = [{"Key": "source", "Value": {"Fn::GetAtt": ["Orders", "StreamArn"]}}]
    assert stack.deploy(Orders=table(**STREAM), Other=table(Tags=tags)) == "UPDATE_COMPLETE"
    (tag,) = stack.dynamodb.list_tags_of_resource(ResourceArn=stack.table("Other")["TableArn"])["Tags"]
    assert tag["Value"] == stack.table()["LatestStreamArn"]
    assert stack.deploy(Orders=table(**STREAM), Other=table(Tags=tags)) == "unchanged"


def test_a_new_stream_gets_its_policy_after_an_outage_that_follows_its_tags(stack, monkeypatch):
    invoke, outages = StackCalls.invoke, [unavailable("A zone is down.")]

    async def failing(self, name, request, fixed_id=""):
        if name == "PutResourcePolicy" and outages:
            raise outages.pop()
        return await invoke(self, name, request, fixed_id)

    stack.deploy(Orders=table())
    monkeypatch.setattr(StackCalls, "invoke", failing)
    stream = {"StreamViewType": "NEW_IMAGE", "Tags": [{"Key": "a", "Value": "1"}], **policy(DENY)}
    assert (stack.deploy(Orders=table(StreamSpecification=stream)), outages) == ("UPDATE_COMPLETE", [])
    assert "Deny" in stack.dynamodb.get_resource_policy(ResourceArn=stack.table()["LatestStreamArn"])["Policy"]


def statements(stack):
    return json.loads(stack.dynamodb.get_resource_policy(ResourceArn=stack.table()["TableArn"])["Policy"])["Statement"]


ROLE, UNKNOWN = {"Fn::GetAtt": ["Role", "Arn"]}, {"Fn::ImportValue": "missing"}
ROLE_ARN, USER = "arn:aws:iam::000000000000:role/Role", "arn:aws:iam::000000000000:user/app"


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("added", "expected"),
    [
        (ALLOW | {"Principal": {"AWS": ROLE}}, [ALLOW | {"Principal": {"AWS": ROLE_ARN}}]),
        (
            DENY | {"Condition": {"ArnNotEquals": {"aws:PrincipalArn": {"Fn::Sub": "${Role.Arn}"}}}},
            [DENY | {"Condition": {"ArnNotEquals": {"aws:PrincipalArn": ROLE_ARN}}}],
        ),
        (
            ALLOW | {"Principal": {"AWS": UNKNOWN}},
            [ALLOW | {"Principal": {"AWS": ROLE_ARN[:-4] + "missing"}}],
        ),
    ],
)
def test_a_role_in_a_policy_gets_a_placeholder(stack, added, expected):
    stack.deploy(Orders=table(**policy(DENY)))
    assert stack.deploy(Orders=table(**policy(DENY, added)), Role={"Type": "AWS::IAM::Role"}) == "UPDATE_COMPLETE"
    assert statements(stack) == [DENY, *expected]


def test_a_policys_first_unknown_value_is_named_although_a_later_one_is_given(stack):
    statement = DENY | {"Action": UNKNOWN, "Resource": {"Fn::ImportValue": "later"}}
    body = json.dumps({"Resources": {"Orders": table(**policy(statement))}})
    given = [{"ParameterKey": "later", "ParameterValue": "*"}]
    with pytest.raises(ClientError, match="as the parameter missing"):
        stack.api.create_stack(StackName=stack.name, TemplateBody=body, Parameters=given)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    "unknown",
    [
        policy(DENY | {"Principal": {"AWS": [UNKNOWN, USER]}}),
        policy(DENY | {"Action": UNKNOWN}),
        policy(DENY | {"Resource": [UNKNOWN, "*"]}),
        policy(ALLOW | {"Condition": {"StringEquals": {"aws:username": UNKNOWN}}}),
        {"ResourcePolicy": {"PolicyDocument": UNKNOWN}},
        {"StreamSpecification": {"StreamViewType": "KEYS_ONLY", **policy(DENY | {"Action": UNKNOWN})}},
        policy(DENY | {"Condition": {"Null": {"aws:ResourceTag/a": "false"}}})
        | {"Tags": [{"Key": "a", "Value": UNKNOWN}]},
    ],
)
def test_a_policy_or_its_tag_with_an_unknown_value_stops_a_deployment_before_its_first_change(stack, unknown):
    stack.deploy(Orders=table(**policy(DENY)))
    before = stack.dynamodb.list_tables()["TableNames"]
    with pytest.raises(ClientError, match=r"Orders would lack .* as the parameter missing"):
        stack.deploy(First=table(), Orders=table(**unknown) | {"DependsOn": "First"})
    assert (statements(stack), stack.dynamodb.list_tables()["TableNames"]) == ([DENY], before)
