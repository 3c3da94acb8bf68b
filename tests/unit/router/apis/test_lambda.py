"""The requests and permissions of Lambda's API, and the answers of servers with its Invoke API."""

import json
from dataclasses import replace

import botocore.session
import pytest

from tests.support.operations import OPERATIONS
from tests.support.samples.access import ORDERS, account, allow, check, deny, may, policy, topology
from trizone.api import mapping_options as options
from trizone.api.arns import Arns
from trizone.api.http.messages import HttpRequest
from trizone.cluster.catalog import mappings
from trizone.cluster.catalog.mappings import API_PATH, MAPPINGS, check_room
from trizone.cluster.catalog.records import CatalogRecord, merge_records
from trizone.cluster.net.http_client import HttpAnswer
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.batches import NotCalled, Raised, Returned
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.router.access.authorization import UnknownTable
from trizone.router.admin.policy_lint import policy_warnings
from trizone.router.apis.lambda_.shapes import REFUSED, SERVICE, SHAPES
from trizone.router.triggers.invoke import judge

ARNS = Arns("us-east-1", "000000000000")
UUID = "0" * 36
STREAM = f"{ORDERS}/stream/2026-01-01T00:00:00.000"
FUNCTION = "arn:aws:lambda:us-east-1:000000000000:function:"
MAPPING = "arn:aws:lambda:us-east-1:000000000000:event-source-mapping:"
NEW = {"EventSourceArn": STREAM, "FunctionName": "count", "StartingPosition": "LATEST"}
RECORDS = merge_records(
    {}, [CatalogRecord(MAPPINGS.key(UUID), MAPPINGS.encode(EventSourceMapping(UUID, STREAM, f"{FUNCTION}count")))]
)


def created(**members):
    operation = OPERATIONS["lambda:CreateEventSourceMapping"]
    request = HttpRequest(b"POST", API_PATH.encode(), {}, json.dumps(NEW | members).encode())
    body = operation.api.protocol.decode(request, operation.shape)
    operation.shape.validate(body)
    return options.new_mapping(body, UUID, ARNS)


@pytest.mark.parametrize("operation", ["CreateEventSourceMapping", "UpdateEventSourceMapping"])
def test_each_member_of_lambdas_model_is_applied_or_refused(operation):
    members = botocore.session.get_session().get_service_model("lambda").operation_model(operation).input_shape.members
    own = SHAPES[SERVICE["operations"][operation]]["members"].keys() - {"Local"}
    assert own == members.keys() - REFUSED.keys()
    for name in (name for name in own if members[name].type_name == "integer"):
        assert SHAPES[name] == {
            "type": "integer",
            "min": members[name].metadata["min"],
            "max": members[name].metadata["max"],
        }


def test_every_option_is_shown_as_it_was_given():
    members = {
        "BatchSize": 9,
        "MaximumBatchingWindowInSeconds": 8,
        "MaximumRetryAttempts": 0,
        "MaximumRecordAgeInSeconds": 60,
        "TumblingWindowInSeconds": 7,
        "BisectBatchOnFunctionError": True,
        "FunctionResponseTypes": ["ReportBatchItemFailures"],
        "FilterCriteria": {"Filters": [{"Pattern": '{ "a": [1] }'}]},
        "DestinationConfig": {"OnFailure": {"Destination": "arn:aws:s3:::dead"}},
        "Local": True,
    }
    assert options.describe_mapping(created(**members), ARNS, "").items() >= members.items()


@pytest.mark.parametrize(
    ("members", "text"),
    [
        ({"Topics": ["t"]}, "Unsupported Topics"),
        ({"ScalingConfig": {"MaximumConcurrency": 2}}, "Unsupported ScalingConfig"),
        ({"KMSKeyArn": "arn:aws:kms:::key"}, "Unsupported KMSKeyArn"),
        ({"MetricsConfig": {"Metrics": ["EventCount"]}}, "Unsupported MetricsConfig"),
        ({"StartingPositionTimestamp": 0}, "Unsupported StartingPositionTimestamp"),
        ({"DestinationConfig": {"OnSuccess": {"Destination": "arn:aws:s3:::b"}}}, "Unsupported OnSuccess"),
        ({"DestinationConfig": {"OnFailure": {"Destination": "queue"}}}, "Destination of OnFailure"),
        ({"Batchsize": 1}, "Unsupported Batchsize"),
        ({"FilterCriteria": {"Filters": [{"pattern": "{}"}]}}, "Unsupported pattern"),
        ({"FilterCriteria": {"Filters": [{"Pattern": '{"a": 1}'}]}}, "Invalid filter pattern definition."),
        ({"FilterCriteria": {"Filters": [{"Pattern": '{"a": [1]}'}] * 11}}, "at most 10 filters"),
        ({"FilterCriteria": {"Filters": [{"Pattern": " " * 4_097}]}}, "less than or equal to 4096"),
        ({"FilterCriteria": {"Filters": [None]}}, "must not be null"),
        ({"StartingPosition": "AT_TIMESTAMP"}, "AT_TIMESTAMP"),
        ({"StartingPosition": None}, "StartingPosition is required"),
        ({"EventSourceArn": "arn:aws:sqs:us-east-1:000000000000:queue"}, "ARN of a DynamoDB stream"),
        ({"EventSourceArn": ORDERS}, "LatestStreamArn"),
        ({"BatchSize": 0}, "batchSize"),
        ({"BatchSize": "1"}, "SerializationException"),
        ({"MaximumRecordAgeInSeconds": 59}, "at least 60"),
        ({"TumblingWindowInSeconds": 1, "ParallelizationFactor": 2}, "ParallelizationFactor above 1"),
        ({"Tags": {"aws:x": "y"}}, "Tag Key"),
        ({"Tags": {"a": "b" * (1 << 19)}}, "RequestTooLargeException"),
        *(({"FunctionName": name}, "name or ARN") for name in ("..", "a/b", "a b", "a\n", "é", "a:b:c", "a:")),
        ({"FunctionName": "123456789012:function:f"}, "the account 000000000000"),
        ({"FunctionName": "arn:aws:lambda:eu-west-1:000000000000:function:f"}, "the region us-east-1"),
    ],
)
def test_an_option_that_cannot_be_applied_is_refused_by_name(members, text):
    with pytest.raises(ApiError, match=text):
        created(**members)


def test_options_that_are_turned_off_are_accepted():
    assert created(KMSKeyArn="", ScalingConfig={}, MetricsConfig={"Metrics": []}, Queues=None) == created()


@pytest.mark.parametrize("start", ["", "function:", "000000000000:function:", FUNCTION])
@pytest.mark.parametrize("name", ["count", "function", "count:$LATEST", "count:7", "a-b_c:live"])
def test_a_function_has_one_arn(start, name):
    assert created(FunctionName=start + name).function_arn == FUNCTION + name


def test_all_mappings_together_have_a_size_limit(monkeypatch):
    monkeypatch.setattr(mappings, "ALL_BYTES_MAX", 300)
    check_room(RECORDS, EventSourceMapping(UUID, STREAM, f"{FUNCTION}changed"))
    with pytest.raises(ApiError, match="All mappings may take"):
        check_room(RECORDS, EventSourceMapping("1" * 36, STREAM, f"{FUNCTION}other"))


# --- permissions ---

READ = allow(["dynamodb:DescribeStream", "dynamodb:GetShardIterator", "dynamodb:GetRecords"], f"{ORDERS}/stream/*")
ALL = allow("lambda:*", f"{MAPPING}*")
ONLY_COUNT = allow("lambda:*", ArnEquals={"lambda:FunctionArn": f"{FUNCTION}count"})
ONE = {"UUID": UUID}


@pytest.mark.parametrize(
    ("operation", "body", "enough", "too_little"),
    [
        ("CreateEventSourceMapping", NEW, [ALL, READ], [ALL]),
        ("CreateEventSourceMapping", NEW, [ONLY_COUNT, READ], [READ]),
        ("CreateEventSourceMapping", NEW | {"FunctionName": "other"}, [ALL, READ], [ONLY_COUNT, READ]),
        ("CreateEventSourceMapping", NEW | {"Tags": {"a": "b"}}, [ALL, READ], [allow("lambda:Create*"), READ]),
        ("UpdateEventSourceMapping", ONE | {"FunctionName": "count"}, [ONLY_COUNT], [READ]),
        ("UpdateEventSourceMapping", ONE | {"FunctionName": "other"}, [ALL, READ], [ALL]),
        ("UpdateEventSourceMapping", ONE | {"FunctionName": "other"}, [ALL, READ], [ONLY_COUNT, READ]),
        ("DeleteEventSourceMapping", ONE, [allow("lambda:*", MAPPING + UUID)], [allow("lambda:*", f"{MAPPING}1*")]),
        ("ListEventSourceMappings", {}, [allow("lambda:ListEventSourceMappings")], [allow()]),
        ("GetEventSourceMappingStatus", ONE, [allow("lambda:GetEventSourceMapping")], [allow("lambda:List*")]),
        ("ListEventSourceMappingFailures", ONE, [allow("lambda:GetEventSourceMapping")], [allow("lambda:List*")]),
        ("ListTags", {"Resource": MAPPING + UUID}, [ALL], [allow("lambda:Get*")]),
    ],
)
def test_permissions(operation, body, enough, too_little):
    view = replace(topology(), records=RECORDS)
    assert may(account(*enough), f"lambda:{operation}", body, view)
    assert not may(account(*too_little), f"lambda:{operation}", body, view)


def test_resource_policies_decide_on_reading_the_stream():
    allowing, denying = (policy({**each, "Principal": "*"}) for each in (READ, deny("dynamodb:GetRecords")))
    assert may(account(ALL), "lambda:CreateEventSourceMapping", NEW, topology(resource_policy=allowing))
    assert not may(account(ALL, READ), "lambda:CreateEventSourceMapping", NEW, topology(resource_policy=denying))


def test_an_unknown_mapping_needs_a_newer_catalog():
    with pytest.raises(UnknownTable):
        check(account(ALL), "lambda:UpdateEventSourceMapping", ONE)


def test_the_linter_knows_the_actions():
    actions = ["lambda:CreateEventSourceMapping", "lambda:ListTags", "lambda:GetEventSourceMappingStatus"]
    (warning,) = policy_warnings(policy(ALL, ONLY_COUNT, allow(actions)), ARNS.account_id, [ARNS.region])
    assert warning.endswith("that operation needs GetEventSourceMapping.")


# --- Invoke ---

ERROR = b'{"errorType": "KeyError", "errorMessage": "id"}'
TIMEOUT = "Task timed out after 3.00 seconds"


@pytest.mark.parametrize(
    ("status", "headers", "body", "outcome"),
    [
        (200, {"x-amzn-requestid": "r"}, b"null", Returned(b"null", "r")),
        (204, {}, b"", Returned()),
        (200, {"x-amz-executed-version": "$LATEST"}, ERROR, Returned(ERROR)),
        (200, {}, f'"{TIMEOUT}"'.encode(), Returned(f'"{TIMEOUT}"'.encode())),
        (200, {"x-amz-function-error": "Unhandled", "x-amzn-requestid": "r"}, ERROR, Raised("KeyError: id", "r")),
        (200, {"x-amz-function-error": "Unhandled"}, b"\xff", Raised("\ufffd")),
        (200, {}, ERROR, Raised("KeyError: id")),
        (502, {}, ERROR, Raised("KeyError: id")),
        (200, {}, TIMEOUT.encode(), Raised(TIMEOUT)),
        (200, {"x-amz-function-error": "Unhandled"}, b'{"errorMessage": "[504] late"}', Raised("[504] late")),
        (413, {}, b"large", Raised("lambda_endpoint answered 413: large")),
        (400, {}, b"", NotCalled("lambda_endpoint answered 400")),
        (502, {}, b"<html>", NotCalled("lambda_endpoint answered 502: <html>")),
        (200, {}, b"<html>", NotCalled("lambda_endpoint answered 200: <html>")),
        (302, {"location": "/"}, b"", NotCalled("lambda_endpoint answered 302")),
        (429, {"x-amzn-errortype": "Many:x"}, b'{"message": "m"}', NotCalled("lambda_endpoint answered 429: Many: m")),
        (404, {}, b'{"__type": "Gone", "Message": "m"}', NotCalled("lambda_endpoint answered 404: Gone: m")),
    ],
)
def test_answers_are_judged(status, headers, body, outcome):
    assert judge(HttpAnswer(status, headers, body)) == outcome


def test_a_bare_404_hints_at_the_emulators_function_name():
    assert 'named "function"' in judge(HttpAnswer(404, {}, b"404 page not found\n")).error
