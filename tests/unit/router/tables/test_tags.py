"""Tags and resource policies: what is kept, what is refused, and what happens when several change them at once."""

import asyncio
from typing import Any

import orjson
import pytest

from tests.support.fakes.router_tables import (
    ARN,
    INVALID,
    POLICY,
    READ,
    Catalog,
    ask,
    error,
    new,
    on_demand,
    policy_with,
)
from trizone.dynamo.access.policy import POLICY_SIZE_MAX
from trizone.dynamo.errors import ApiError

TABLE_ARN = f"{ARN}abc"
TOO_MANY = "Number of Tags exceed the current limit for the provided ResourceArn"


def tagging(**tags: str) -> dict[str, Any]:
    """A TagResource request."""
    return {"ResourceArn": TABLE_ARN, "Tags": [{"Key": key, "Value": value} for key, value in tags.items()]}


async def listed(catalog: Catalog) -> dict[str, str]:
    """The table's tags."""
    answer = await ask("ListTagsOfResource", {"ResourceArn": TABLE_ARN, "NextToken": "made up"}, catalog)
    assert "NextToken" not in answer
    return {tag["Key"]: tag["Value"] for tag in answer["Tags"]}


async def test_tags_are_added_replaced_and_removed() -> None:
    catalog = Catalog(on_demand(tags={"a": "1", "b": "2"}))
    assert await ask("TagResource", tagging(b="3", c=""), catalog) == {}
    assert await listed(catalog) == {"a": "1", "b": "3", "c": ""}
    assert await ask("UntagResource", {"ResourceArn": TABLE_ARN, "TagKeys": ["a", "none"]}, catalog) == {}
    assert await listed(catalog) == {"b": "3", "c": ""}


async def test_a_request_that_changes_nothing_asks_nobody() -> None:
    catalog = Catalog(on_demand(tags={"a": "1"}))
    await ask("TagResource", tagging(a="1"), catalog)
    assert catalog.submitted == []


async def test_tags_of_requests_at_once_all_survive() -> None:
    catalog = Catalog(on_demand(), conflicts=3)
    await asyncio.gather(*(ask("TagResource", tagging(**{key: key}), catalog) for key in "abcdefgh"))
    assert sorted(await listed(catalog)) == list("abcdefgh")


async def test_a_tag_follows_a_table_that_was_made_just_now() -> None:
    catalog = Catalog(later=(on_demand(),))
    await ask("TagResource", tagging(a="1"), catalog)
    assert await listed(catalog) == {"a": "1"}


@pytest.mark.parametrize(
    ("operation", "members", "text"),
    [
        ("TagResource", {"Tags": []}, "Atleast one Tag needs to be provided as Input."),
        ("UntagResource", {"TagKeys": []}, "Atleast one Tag Key needs to be provided as Input."),
        (
            "TagResource",
            {"Tags": [{"Key": "a", "Value": "1"}, {"Key": "a", "Value": "2"}]},
            "Duplicate Tag Keys provided as input: Duplicate Tag Key found a",
        ),
        ("TagResource", {"Tags": [{"Key": "AWS:x", "Value": ""}]}, "Tag Key cannot be prefixed with aws:, Key: AWS:x"),
        ("UntagResource", {"TagKeys": ["a", "aws:x"]}, "Tag Key cannot be prefixed with aws:, Key: aws:x"),
        ("TagResource", {"Tags": [{"Key": str(n), "Value": ""} for n in range(51)]}, TOO_MANY),
        ("UntagResource", {"TagKeys": [str(n) for n in range(51)]}, TOO_MANY),
        ("TagResource", {"Tags": [{"Value": ""}]}, "The Tag Key provided is invalid, Key: null"),
        ("TagResource", {"Tags": [{"Key": "", "Value": ""}]}, "The Tag Key provided is invalid, Key: "),
        (
            "TagResource",
            {"Tags": [{"Key": "k" * 129, "Value": ""}]},
            f"The Tag Key provided is invalid, Key: {'k' * 129}",
        ),
        ("UntagResource", {"TagKeys": [""]}, "The Tag Key provided is invalid, Key: "),
        ("TagResource", {"Tags": [{"Key": "a"}]}, "The Tag Value provided is invalid, Value: null"),
        (
            "TagResource",
            {"Tags": [{"Key": "a", "Value": "v" * 257}]},
            f"The Tag Value provided is invalid, Value: {'v' * 257}",
        ),
        ("TagResource", {"Tags": [{"Key": "a", "Value": "100%"}]}, "The Tag Value provided is invalid, Value: 100%"),
        ("TagResource", {"Tags": [{"Key": "a#b", "Value": ""}]}, "The Tag Key provided is invalid, Key: a#b"),
        (
            "TagResource",
            {"Tags": [{"Key": f"{n:0128}", "Value": "v" * 256} for n in range(27)]},
            "Tag set size 10368 bytes is above max size limit of 10240 bytes",
        ),
    ],
)
async def test_tags_that_are_refused(operation: str, members: dict[str, Any], text: str) -> None:
    found = await error(operation, {"ResourceArn": TABLE_ARN, **members}, on_demand())
    assert (found.type, found.message) == ("ValidationException", text)


async def test_tags_may_have_all_allowed_characters_and_lengths() -> None:
    tags = {"k" * 128: "v" * 256, "ключ 表": "café", " ": "a+b-c=d.e_f:g/h@i", "Env": "", "env": "", "myaws:x": ""}
    catalog = Catalog(on_demand())
    await ask(
        "TagResource", {"ResourceArn": TABLE_ARN, "Tags": [{"Key": k, "Value": v} for k, v in tags.items()]}, catalog
    )
    assert await listed(catalog) == tags


async def test_the_51st_tag_is_refused_with_those_that_came_before() -> None:
    found = await error("TagResource", tagging(new=""), on_demand(tags={str(n): "" for n in range(50)}))
    assert found.message == TOO_MANY


CALLS: list[tuple[str, dict[str, Any]]] = [
    ("TagResource", {"Tags": [{"Key": "a", "Value": "b"}]}),
    ("UntagResource", {"TagKeys": ["a"]}),
    ("ListTagsOfResource", {}),
    ("PutResourcePolicy", {"Policy": POLICY}),
    ("GetResourcePolicy", {}),
    ("DeleteResourcePolicy", {}),
]


@pytest.mark.parametrize(("operation", "members"), CALLS)
@pytest.mark.parametrize(
    ("arn", "text"),
    [
        ("abc", "ARNs must start with 'arn:': "),
        (
            f"{TABLE_ARN}/index/i",
            "Invalid resource arn provided, only table or stream is accepted. Provided resource arn: ",
        ),
        (f"{TABLE_ARN}/backup/b", "Provided Arn is not a DynamoDB resource arn: "),
        ("arn:aws:s3:us-east-1:000000000000:table/abc", "Provided Arn is not a DynamoDB resource arn: "),
    ],
)
async def test_an_invalid_table_arn_is_refused(operation: str, members: dict[str, Any], arn: str, text: str) -> None:
    found = await error(operation, {"ResourceArn": arn, **members}, on_demand())
    assert (found.type, found.message) == ("ValidationException", f"{INVALID}{text}{arn}")


@pytest.mark.parametrize(("operation", "members"), CALLS)
async def test_the_arn_of_a_table_that_is_not_here(operation: str, members: dict[str, Any]) -> None:
    """Missing, in another region, in another account. Tags and policies have texts of their own."""
    there, theirs = (
        f"arn:aws:dynamodb:{place}:table/abc" for place in ("eu-west-1:000000000000", "us-east-1:123456789012")
    )
    wanted = [
        ("ResourceNotFoundException", f"Requested resource not found: ResourceArn: {ARN}missing not found"),
        ("ValidationException", f"Invalid TableArn: Invalid ResourceArn provided as input {there}"),
        ("AccessDeniedException", "Access is denied"),
    ]
    if operation.endswith("Policy"):
        owner = "This action is only supported by accounts that match the resource owner’s account."
        wanted = [
            ("ResourceNotFoundException", "Requested resource not found: Table: missing not found"),
            ("ValidationException", f"{INVALID}Invalid resource Arn: {there}"),
            ("ValidationException", owner),
        ]
    found = [
        await error(operation, {"ResourceArn": arn, **members}, on_demand()) for arn in (f"{ARN}missing", there, theirs)
    ]
    assert [(each.type, each.message) for each in found] == wanted


async def test_a_policy_is_put_given_back_and_taken_away() -> None:
    catalog = Catalog(on_demand())
    named = {"ResourceArn": TABLE_ARN}
    first = await ask("PutResourcePolicy", {**named, "Policy": POLICY}, catalog)
    again = await ask("PutResourcePolicy", {**named, "Policy": POLICY}, catalog)
    assert first == again
    assert await ask("GetResourcePolicy", named, catalog) == {"Policy": POLICY, **first}
    assert await ask("DeleteResourcePolicy", named, catalog) == first
    assert await ask("DeleteResourcePolicy", named, catalog) == {}
    with pytest.raises(ApiError, match="PolicyNotFoundException"):
        await ask("GetResourcePolicy", named, catalog)


async def test_revisions_are_compared() -> None:
    catalog = Catalog(on_demand())
    put: dict[str, Any] = {"ResourceArn": TABLE_ARN, "Policy": POLICY}
    with pytest.raises(ApiError, match="PolicyNotFoundException"):
        await ask("PutResourcePolicy", {**put, "ExpectedRevisionId": "1"}, catalog)
    made = await ask("PutResourcePolicy", {**put, "ExpectedRevisionId": "NO_POLICY"}, catalog)
    with pytest.raises(ApiError, match="PolicyNotFoundException"):
        await ask("PutResourcePolicy", {**put, "ExpectedRevisionId": "NO_POLICY"}, catalog)
    other = {**put, "Policy": policy_with({**READ, "Sid": "other"}), "ExpectedRevisionId": made["RevisionId"]}
    changed = await ask("PutResourcePolicy", other, catalog)
    assert changed != made
    with pytest.raises(ApiError, match="PolicyNotFoundException"):
        await ask("DeleteResourcePolicy", {"ResourceArn": TABLE_ARN, "ExpectedRevisionId": made["RevisionId"]}, catalog)


@pytest.mark.parametrize(
    "written",
    [
        POLICY + "\n",
        orjson.dumps(orjson.loads(POLICY), option=orjson.OPT_INDENT_2 | orjson.OPT_SORT_KEYS).decode(),
        orjson.dumps({"Version": "2012-10-17", "Statement": READ}).decode(),
        policy_with({**READ, "Action": [READ["Action"]], "Resource": ["*"]}),
        policy_with({**READ, "Principal": {"AWS": ["000000000000", "arn:aws:iam::000000000000:root"]}}),
    ],
)
async def test_a_policy_is_the_same_however_it_is_written(written: str) -> None:
    catalog = Catalog(on_demand())
    first = await ask("PutResourcePolicy", {"ResourceArn": TABLE_ARN, "Policy": POLICY}, catalog)
    assert await ask("PutResourcePolicy", {"ResourceArn": TABLE_ARN, "Policy": written}, catalog) == first
    assert await ask("GetResourcePolicy", {"ResourceArn": TABLE_ARN}, catalog) == {"Policy": POLICY, **first}


@pytest.mark.parametrize(
    "principal",
    [
        {"AWS": "arn:aws:iam::000000000000:role/service-role/app"},
        {"Service": "glue.amazonaws.com"},
        {"AWS": "arn:aws:iam::000000000000:user/app", "Service": ["glue.amazonaws.com", "redshift.amazonaws.com"]},
    ],
)
async def test_roles_and_services_are_stored(principal: dict[str, Any]) -> None:
    policy = policy_with({**READ, "Principal": principal})
    catalog = Catalog(on_demand())
    for operation, body in (
        ("PutResourcePolicy", {"ResourceArn": TABLE_ARN, "Policy": policy}),
        ("CreateTable", new(TableName="other", ResourcePolicy=policy)),
    ):
        await ask(operation, body, catalog)
    assert [table.resource_policy for table in catalog.tables] == [policy, policy]


@pytest.mark.parametrize(
    ("policy", "text"),
    [
        ("", "Invalid policy document: This policy contains invalid Json"),
        ("{", "Invalid policy document: This policy contains invalid Json"),
        ("[]", "Invalid policy document: This policy contains invalid Json"),
        ("null", "Invalid policy document: This text appears not to be a policy"),
        ("{}", "Invalid policy document: it has no Statement"),
        ('{"Statement": 1}', "Invalid policy document: it has no Statement"),
        (policy_with(), "Invalid policy document: Could not parse the policy: Statement is empty!"),
        (policy_with({}), "Invalid policy document: Missing required field Effect"),
        (policy_with({"Effect": "Deny"}), "Invalid policy document: Missing required field Resource"),
        (policy_with(READ, READ), "Invalid policy document: The Statement Ids in the policy are not unique"),
        (POLICY + " " * POLICY_SIZE_MAX, "Maximum policy size of 20480 bytes exceeded"),
    ],
)
async def test_a_policy_that_is_none(policy: str, text: str) -> None:
    found = await error("PutResourcePolicy", {"ResourceArn": TABLE_ARN, "Policy": policy}, on_demand())
    assert (found.type, found.message) == ("ValidationException", f"One or more parameter values were invalid: {text}")


async def test_features_that_are_off_are_shown_as_disabled() -> None:
    catalog = Catalog(on_demand())
    shown = await ask("DescribeTimeToLive", {"TableName": "abc"}, catalog)
    assert shown == {"TimeToLiveDescription": {"TimeToLiveStatus": "DISABLED"}}
    shown = await ask("DescribeContinuousBackups", {"TableName": "abc"}, catalog)
    recovery = shown["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]
    assert recovery == {"PointInTimeRecoveryStatus": "DISABLED"}


async def test_continuous_backups_of_a_missing_table() -> None:
    found = await error("DescribeContinuousBackups", {"TableName": "abc"})
    assert (found.type, found.message) == ("TableNotFoundException", "Table not found: abc")
