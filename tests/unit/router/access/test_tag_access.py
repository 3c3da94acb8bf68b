"""Conditions on tags and on single attributes of partition keys."""

import pytest

from tests.support.builders.router import OfflineCatalog, request_context
from tests.support.operations import OPERATIONS
from tests.support.samples.access import HERE, ORDERS, account, allow, deny, may, policy, topology
from tests.support.signing import ACCESS_KEY, NOW
from trizone.cluster.security.credentials import Credentials
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.table import Attachments, KeySchema
from trizone.router.access import authorization
from trizone.router.access.guard import Guard
from trizone.router.access.permissions import key_values
from trizone.router.core.principal import Principal

GET = {"TableName": "Orders", "Key": {"pk": {"S": "ada"}, "sk": {"S": "1"}}}
NOT_PROD = deny(StringEquals={"aws:ResourceTag/stage": "prod"})


def guarded(catalog, *statements, mode="enforce"):
    guard = Guard(mode, Credentials(dict, None, [], float), "us-east-1", lambda: NOW, lambda: catalog.topology)
    return guard, Principal(ACCESS_KEY, account(*statements), HERE)


@pytest.mark.parametrize(
    ("tags", "is_allowed"),
    [({}, True), ({"stage": "Prod"}, True), ({"STAGE": "prod"}, False), ({"stage": "prod", "Stage": "test"}, False)],
)
def test_a_tags_key_ignores_case_and_its_value_does_not(tags, is_allowed):
    assert may(account(allow(), NOT_PROD), "GetItem", GET, topology(tags=tags)) == is_allowed
    view = topology(tags=tags, resource_policy=policy(NOT_PROD | {"Principal": "*"}))
    assert may(account(allow()), "GetItem", GET, view) == is_allowed


def test_a_second_spelling_of_a_tags_key_does_not_lift_a_negated_deny():
    who = account(allow(), deny(StringNotEquals={"aws:ResourceTag/stage": "test"}))
    assert may(who, "GetItem", GET, topology(tags={"stage": "test", "Stage": "test"}))
    assert not may(who, "GetItem", GET, topology(tags={"stage": "prod", "Stage": "test"}))


def test_a_tag_can_be_a_variable():
    who = account(allow(StringEquals={"dynamodb:LeadingKeys": "${aws:ResourceTag/owner}"}))
    assert [may(who, "GetItem", GET, topology(tags={"owner": name})) for name in ("ada", "eve")] == [True, False]


@pytest.mark.parametrize(("account_id", "is_allowed"), [("${aws:PrincipalAccount}", False), ("${aws:username}", True)])
def test_a_tables_policy_has_variables_in_its_resource(account_id, is_allowed):
    statement = deny(resource=ORDERS.replace("000000000000", account_id)) | {"Principal": "*"}
    assert may(account(allow()), "GetItem", GET, topology(resource_policy=policy(statement))) == is_allowed


def test_a_stream_has_only_its_own_tags():
    view = topology(tags={"stage": "prod"}, stream_attachments={"2": Attachments({"stage": "prod"})})
    who = account(allow(), NOT_PROD)
    assert [may(who, "DescribeStream", {"StreamArn": f"{ORDERS}/stream/{n}"}, view) for n in "12"] == [True, False]


def test_one_tagged_table_stops_a_batch():
    body, view = {"RequestItems": {"Others": {"Keys": [GET["Key"]]}}}, topology(tags={"stage": "prod"})
    assert may(account(allow(), NOT_PROD), "BatchGetItem", body, view)
    body["RequestItems"]["Orders"] = {"Keys": [GET["Key"]]}
    assert not may(account(allow(), NOT_PROD), "BatchGetItem", body, view)


def test_no_decision_outlives_a_change_of_tags():
    catalog = OfflineCatalog(topology())
    guard, caller = guarded(catalog, allow(), NOT_PROD)
    for _ in range(2):
        guard.authorize(caller, OPERATIONS["GetItem"], GET)
    catalog.show(topology(tags={"stage": "prod"}))
    with pytest.raises(ApiError, match="explicit deny"):
        guard.authorize(caller, OPERATIONS["GetItem"], GET)


async def test_a_deletion_sees_the_tag_that_another_router_has_just_added():
    catalog = OfflineCatalog(topology())
    catalog.after_refresh = topology(tags={"stage": "prod"})
    guard, caller = guarded(catalog, allow(), NOT_PROD)
    request = caller, OPERATIONS["DeleteTable"], {"TableName": "Orders"}
    with pytest.raises(authorization.UnknownTable):
        guard.authorize(*request)
    with pytest.raises(ApiError, match="explicit deny"):
        await guard.authorize_with_reads(*request, request_context(catalog=catalog))


@pytest.mark.parametrize(
    ("operation", "body"),
    [("GetItem", GET), ("DeleteTable", {"TableName": "Orders"}), ("cloudformation:DeleteStack", {"StackName": "a"})],
)
def test_policies_without_tags_need_neither_tags_nor_a_refresh(monkeypatch, operation, body):
    monkeypatch.delattr(authorization, "tag_context")
    catalog = OfflineCatalog(topology(tags={"stage": "prod"}))
    guard, caller = guarded(catalog, allow("*", IpAddress={"aws:SourceIp": "10.0.0.0/8"}))
    guard.authorize(caller, OPERATIONS[operation], body)


async def authorize(mode, statements, operation, body):
    """Authorize as a request's handler does, and return the counts of refusals."""
    catalog = OfflineCatalog(topology())
    guard, caller = guarded(catalog, *statements, mode=mode)
    try:
        guard.authorize(caller, OPERATIONS[operation], body)
    except authorization.UnknownTable:
        context = request_context(catalog=catalog)
        await guard.authorize_with_reads(caller, OPERATIONS[operation], body, context)
    assert mode == "enforce" or not catalog.refreshes
    return guard.refusals


@pytest.mark.parametrize(("stage", "refusals"), [("prod", {"AccessDeniedException": 1}), ("test", {})])
async def test_warn_counts_a_deny_that_needs_a_look_up(monkeypatch, stage, refusals):
    async def look_up(access, *_):
        return [access._replace(tags={"stage": stage})]

    monkeypatch.setattr("trizone.router.apis.cloudformation.operations._on_stored_stack", look_up)
    statements = allow("*"), NOT_PROD | {"Action": "*"}
    assert await authorize("warn", statements, "cloudformation:DeleteStack", {"StackName": "a"}) == refusals


async def test_a_key_service_that_is_down_refuses_only_a_user_whose_policies_need_it(monkeypatch):
    async def key_arn(*_):
        raise unavailable("KMS does not answer.")

    monkeypatch.setattr("trizone.router.access.key_permissions._key_arn", key_arn)
    body = {"TableName": "Orders", "ReplicaUpdates": [{"Create": {"RegionName": "eu-west-1", "KMSMasterKeyId": "a"}}]}
    denying = allow("*"), deny("kms:*", "arn:aws:kms:*:key/b")
    assert await authorize("enforce", [allow("*")], "UpdateTable", body) == {}
    assert await authorize("warn", denying, "UpdateTable", body) == {}
    with pytest.raises(ApiError, match="KMS does not answer"):
        await authorize("enforce", denying, "UpdateTable", body)


def test_each_attribute_of_a_partition_key_has_its_condition_key():
    places = [f"dynamodb:{place}partitionkeyvalues" for place in ("first", "second", "third", "fourth")]
    found = key_values([{name: {"S": name * 2} for name in "abcd"}], KeySchema(tuple("dcba")), set(places))
    assert [found[place] for place in places] == [("dd",), ("cc",), ("bb",), ("aa",)]
