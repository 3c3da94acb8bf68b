"""Parts of policies that no request can match."""

import json
import re
from pathlib import Path

import pytest

from trizone.dynamo.access.policy import policy_of
from trizone.router.admin.policy_lint import policy_warnings, unmatched_denies

OWN, OTHER = "111111111111", "222222222222"
HERE = f"arn:aws:dynamodb:us-east-1:{OWN}:"
REGIONS = ["us-east-1", "eu-west-1"]
ROLE = f"arn:aws:iam::{OWN}:role/app"


def named(members):
    statement = {"Effect": "Deny", "Action": "*", "Resource": "*", **members}
    statement = {key: value for key, value in statement.items() if f"Not{key}" not in members}
    return (
        "p",
        json.dumps({"Version": "2012-10-17", "Statement": statement}),
        "table/t" if "Principal" in members else "",
    )


def warnings(members):
    _, document, owner = named(members)
    return policy_warnings(document, OWN, REGIONS, owner=owner)


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        ({"Resource": f"arn:aws:dynamodb:*:{OTHER}:table/t"}, f"the account id here is {OWN}"),
        ({"Resource": f"arn:aws:dynamodb:*:{OTHER}:table/${{aws:username}}"}, f"the account id here is {OWN}"),
        ({"Resource": "arn:aws:dynamodb:us-west-2:*"}, "the region here is eu-west-1 or us-east-1"),
        ({"Resource": "arn:aws:sqs:::\x1b[2J"}, "the service here is dynamodb"),
        ({"Principal": {"AWS": f"arn:aws:iam::{OWN}:role/app"}}, "role/app' never matches: Trizone has users, but no"),
        ({"Principal": {"AWS": OWN, "Service": "glue.amazonaws.com"}}, "'glue.amazonaws.com' never matches"),
        ({"Principal": {"AWS": OTHER}}, f"the principal '{OTHER}' never matches"),
        ({"Principal": {"AWS": f"arn:aws:iam::{OTHER}:user/app"}}, f"the account id here is {OWN}"),
        ({"Condition": {"StringEquals": {"aws:PrincipalAccount": OTHER}}}, f"the account id here is {OWN}"),
        ({"Action": "dynamodb:GetItems"}, "Did you mean dynamodb:GetItem?"),
        (
            {"Effect": "Allow", "Action": "dynamodb:SearchVectors", "Condition": {"Null": {"dynamodb:Select": "true"}}},
            "never allowed under a condition on dynamodb:Select",
        ),
        ({"Resource": f"{HERE}prod"}, "ACCOUNT:table/NAME"),
        ({"Resource": f"{HERE}Table/prod*"}, "ACCOUNT:table/NAME"),
        ({"Resource": "arn:aws:dynamodb:*:*:a${aws:username}"}, "ACCOUNT:table/NAME"),
        ({"Resource": "arn:aws:dynamodb:*:prod"}, "ACCOUNT:table/NAME"),
        ({"Resource": "arn:aws:dynamodb:us-east-1:table/prod"}, "ACCOUNT:table/NAME"),
        ({"Principal": "*", "Resource": f"{HERE}table/t2"}, "applies only to table/t"),
        ({"Principal": "*", "Resource": "arn:aws:dynamodb:*:*:table/other/index/*"}, "applies only to table/t"),
        ({"Condition": {"Null": {"aws:ResourceTags/stage": "true"}}}, "Did you mean aws:ResourceTag/stage?"),
        ({"Action": "sqs:SendMessage"}, "is unknown"),
        ({"Action": "dynamodb:TransactGetItems"}, "needs GetItem"),
        ({"Condition": {"StringEquals": {"dynamodb:LeadingKey": "a"}}}, "Did you mean dynamodb:LeadingKeys?"),
        ({"Condition": {"StringEquals": {"dynamodb:LeadingKeys": "${aws:usrname}"}}}, "Did you mean aws:username?"),
    ],
)
def test_a_statement_that_never_matches_is_named(members, expected):
    (warning,) = warnings(members)
    assert expected in warning
    assert warning.isprintable()


@pytest.mark.parametrize(
    "members",
    [
        {"Resource": [f"arn:aws:dynamodb:eu-*:{OWN}:table/t", "arn:aws:dynamodb:*:table/t", "*:table/t", "arn:*"]},
        {"Resource": ["arn:aws:dynamodb:*:${aws:PrincipalAccount}:table/t", "arn:*:*:*:*:table/t/stream/1:2:3"]},
        {"Action": ["dynamodb:Get*", "DynamoDB:partiqlselect", "dynamodb:ConditionCheckItem", "dynamodb:GetRecords"]},
        {"Action": ["dynamodb:CreateTableReplica", "kms:*"], "Resource": f"arn:aws:kms:us-east-1:{OWN}:key/*"},
        {"Resource": f"arn:aws:dynamodb::{OWN}:global-table/t"},
        {"Condition": {"StringEquals": {"aws:ResourceTag/team": "${aws:RequestTag/team}", "aws:TagKeys": "team"}}},
        {"Resource": [f"{HERE}*", f"{HERE}t*", f"{HERE}*prod", "arn:aws:dynamodb:*", "arn:aws:dynamodb:*:11*"]},
        {"Principal": "*", "Resource": [f"{HERE}table/{name}" for name in ("t", "?", "t*", "t/index/i", "t/stream/*")]},
        {"Principal": "*", "Resource": [f"{HERE}table/${{aws:username}}", f"arn:aws:dynamodb::{OWN}:global-table/t"]},
        {"Principal": {"AWS": ["*", OWN, f"arn:aws:iam::{OWN}:user/app"]}},
        {"Condition": {"StringEquals": {"dynamodb:LeadingKeys": "${aws:username}${*}"}}},
    ],
)
def test_a_statement_that_may_match_gets_no_warning(members):
    assert warnings(members) == []
    assert unmatched_denies([named(members)], OWN, REGIONS) == []


@pytest.mark.parametrize(
    ("members", "is_listed"),
    [
        ({"Principal": {"AWS": ROLE}}, True),
        ({"Principal": {"Service": "glue.amazonaws.com"}}, True),
        ({"Action": ["dynamodb:GetItem", "dynamodb:DeleteTabel"]}, True),
        ({"Resource": f"arn:aws:dynamodb:*:{OTHER}:table/t"}, True),
        ({"Resource": f"{HERE}prod"}, True),
        ({"Principal": "*", "Resource": f"{HERE}table/other"}, True),
        ({"Effect": "Allow", "Resource": f"{HERE}prod"}, False),
        ({"NotAction": "dynamodb:DeleteTabel"}, False),
        ({"NotResource": f"{HERE}prod"}, False),
        ({"Condition": {"StringNotEquals": {"aws:PrincipalAccount": OTHER}}}, False),
        ({"Principal": {"AWS": [ROLE, OWN]}}, False),
        ({"Principal": "*", "Resource": [f"{HERE}table/other", f"{HERE}table/t"]}, False),
    ],
)
def test_the_status_lists_the_warnings_that_weaken_a_deny(members, is_listed):
    (warning,) = warnings(members)
    line = warning.replace("statement 1:", "p: statement 1 is a Deny, but")
    assert unmatched_denies([named(members)], OWN, REGIONS) == [line] * is_listed


def test_an_unknown_account_and_region_match_every_arn():
    policy = named({"Resource": f"arn:aws:dynamodb:us-west-2:{OTHER}:table/t", "Principal": {"AWS": OTHER}})
    assert unmatched_denies([policy], OWN, REGIONS)[0].endswith("There are more such parts.")
    assert unmatched_denies([policy], "*", ["*"]) == []


def test_each_example_in_the_manual_is_a_whole_policy_without_warnings():
    manual = (Path(__file__).parents[4] / "docs/running/policies.md").read_text()
    examples = re.findall(r"```json\n(.*?)```", manual, re.DOTALL)
    assert examples
    for example in examples:
        assert policy_of(example)
        assert policy_warnings(example, OWN, REGIONS) == []


@pytest.mark.parametrize(
    "action",
    [
        *("dynamodb:DescribeReservedCapacity", "dynamodb:DescribeReservedCapacityOfferings", "dynamodb:Purchase*"),
        *("dynamodb:StartAwsBackupJob", "cloudwatch:PutMetricData", "iam:PassRole", "logs:*", "sts:AssumeRole"),
        *(
            "kinesis:PutRecord",
            "kinesis:GetRecords",
            "lambda:InvokeFunction",
            "dax:DescribeClusters",
            "s3:GetObjectAcl",
        ),
    ],
)
def test_an_action_of_aws_is_allowed_in_silence_but_named_in_a_deny(action):
    assert warnings({"Effect": "Allow", "Action": ["dynamodb:GetItem", action]}) == []
    assert "never matches" in warnings({"Action": action})[0]


@pytest.mark.parametrize(
    "action",
    [
        "dynamodb:GetItems",
        "dynamdb:GetItem",
        "ddb:Query",
        "dynamodbstreams:GetRecords",
        "dax:GetItems",
        "s3:GetObjects",
    ],
)
def test_a_misspelt_action_is_named_in_an_allow(action):
    assert "is unknown" in warnings({"Effect": "Allow", "Action": action})[0]


def test_an_allow_for_another_service_may_name_its_resources():
    statement = {"Effect": "Allow", "Resource": f"arn:aws:logs:us-east-1:{OWN}:*"}
    assert warnings(statement | {"Action": "logs:PutLogEvents"}) == []
    assert "the service here is dynamodb" in warnings(statement | {"Action": "dynamodb:GetItem"})[0]


@pytest.mark.parametrize("action", ["cloudformation:RemoveStack", "lambda:DeleteMapping", "dynamodb:InjectError"])
def test_an_exception_from_an_allow_that_never_matches_is_named(action):
    assert "never matches" in warnings({"Effect": "Allow", "NotAction": ["dynamodb:DeleteTable", action]})[0]
