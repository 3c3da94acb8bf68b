"""What is set on a table besides its items: indexes, class, tags and policies, also those of its stream."""

import json

import pytest

from tests.support.endpoint import VALIDATION, new_table, random_name, refused

STREAM = {"StreamEnabled": True, "StreamViewType": "KEYS_ONLY"}
NO_POLICY = "PolicyNotFoundException"


def index(name, *keys):
    return {"IndexName": name, "KeySchema": new_table("", *keys)["KeySchema"], "Projection": {"ProjectionType": "ALL"}}


def definitions(*keys):
    return new_table("", *keys)["AttributeDefinitions"]


def policy(arn, name):
    principal = {"AWS": arn.split(":")[4]}
    statement = {"Sid": name, "Effect": "Allow", "Principal": principal, "Action": "dynamodb:*", "Resource": arn}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def indexed_table(**more):
    indexed = {"AttributeDefinitions": definitions("p:S", "g:S"), "GlobalSecondaryIndexes": [index("by-g", "g:S")]}
    return new_table(random_name(), "p:S", **indexed | more)


@pytest.fixture(scope="module")
def table(client):
    created = client.create_table(**indexed_table(StreamSpecification=STREAM))["TableDescription"]
    client.get_waiter("table_exists").wait(TableName=created["TableName"])
    yield created
    client.delete_table(TableName=created["TableName"])


@pytest.mark.parametrize(
    ("defined", "text"),
    [
        ("g:N", "Existing schema: Schema:[SchemaElement: key{g:S:HASH}] New schema: Schema:[SchemaElement: key{g:N:"),
        ("p:B", "Attributes cannot be redefined"),
        ("new:N", "Attribute Name is duplicated: new"),
    ],
)
def test_a_key_attribute_has_one_type(client, table, defined, text):
    with refused(VALIDATION, text):
        client.update_table(
            TableName=table["TableName"],
            AttributeDefinitions=definitions("new:S", defined),
            GlobalSecondaryIndexUpdates=[{"Create": index("by-new", defined)}],
        )


def test_an_index_can_be_deleted_right_after_it_was_added(client, own):
    added = [{"Create": index("by-g", "g:S")}]
    client.update_table(TableName=own, AttributeDefinitions=definitions("g:S"), GlobalSecondaryIndexUpdates=added)
    answer = client.update_table(TableName=own, GlobalSecondaryIndexUpdates=[{"Delete": {"IndexName": "by-g"}}])
    assert [each["IndexStatus"] for each in answer["TableDescription"]["GlobalSecondaryIndexes"]] == ["DELETING"]


def test_errors_of_index_keys(client):
    with refused(VALIDATION, "have the same name"):
        client.create_table(**indexed_table(GlobalSecondaryIndexes=[index("twice", "p:S", "p:S")]))
    with refused(VALIDATION, "Keys: [a, z], AttributeDefinitions: [sk, pk]"):
        client.create_table(**new_table("abc", "pk:S", "sk:S", GlobalSecondaryIndexes=[index("by-z", "z:S", "a:S")]))


def test_responses_to_creation_and_deletion_omit_members(client):
    request = indexed_table(WarmThroughput={"ReadUnitsPerSecond": 12_001})
    created = client.create_table(**request)["TableDescription"]
    client.get_waiter("table_exists").wait(TableName=request["TableName"])
    deleted = client.delete_table(TableName=request["TableName"])["TableDescription"]
    assert created["WarmThroughput"]["Status"] == "UPDATING"
    assert "WarmThroughput" not in created["GlobalSecondaryIndexes"][0]
    omitted = {"AttributeDefinitions", "KeySchema", "CreationDateTime", "GlobalSecondaryIndexes", "WarmThroughput"}
    assert created.keys() - deleted.keys() == omitted


def test_the_class_changes_twice(client, own):
    for wanted in ("STANDARD", "STANDARD_INFREQUENT_ACCESS", "STANDARD"):
        client.update_table(TableName=own, TableClass=wanted)
    with refused("LimitExceededException", "limited to 2 times in 30 day(s)"):
        client.update_table(TableName=own, TableClass="STANDARD_INFREQUENT_ACCESS")


def test_a_stream_has_its_own_tags(client, http, table):
    stream, tags = table["LatestStreamArn"], [{"Key": key, "Value": "1"} for key in "ab"]
    client.tag_resource(ResourceArn=stream, Tags=tags)
    answer = http.send("UntagResource", {"ResourceArn": stream, "TagKeys": ["a"]})
    assert (answer.status, answer.body) == (200, b"")
    assert client.list_tags_of_resource(ResourceArn=stream)["Tags"] == tags[1:]
    assert client.list_tags_of_resource(ResourceArn=table["TableArn"])["Tags"] == []
    with refused("ResourceNotFoundException", f"ResourceArn: {stream}0 not found"):
        client.tag_resource(ResourceArn=f"{stream}0", Tags=tags)


@pytest.mark.parametrize(("resource", "other"), [("TableArn", "LatestStreamArn"), ("LatestStreamArn", "TableArn")])
def test_policy_revisions(client, table, resource, other):
    arn = table[resource]
    first, second = (client.put_resource_policy(ResourceArn=arn, Policy=policy(arn, sid))["RevisionId"] for sid in "ab")
    assert int(first) < int(second)
    with refused(NO_POLICY):
        client.get_resource_policy(ResourceArn=table[other])
    with refused(NO_POLICY, f"policy with revision id {first}, but", f"has revision id {second}."):
        client.delete_resource_policy(ResourceArn=arn, ExpectedRevisionId=first)
    with refused(NO_POLICY, "expecting none to be present", f"exists with revision id {second}."):
        client.put_resource_policy(ResourceArn=arn, Policy=policy(arn, "c"), ExpectedRevisionId="NO_POLICY")
    assert client.delete_resource_policy(ResourceArn=arn)["RevisionId"] == second
    with refused(NO_POLICY, "has no associated policy."):
        client.delete_resource_policy(ResourceArn=arn, ExpectedRevisionId=second)


def test_a_missing_global_table(client):
    with refused("GlobalTableNotFoundException", "not found: Global table with name: 'none' does not exist."):
        client.describe_global_table(GlobalTableName="none")
