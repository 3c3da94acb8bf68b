"""A user's tests whose tables come from moto's CloudFormation."""

import json

import pytest
from beside_moto import SCHEMA, client, ids
from botocore.parsers import ResponseParserError
from moto import mock_aws

ITEM = {"id": {"S": "rye"}}
STREAM = {"StreamSpecification": {"StreamViewType": "NEW_IMAGE"}}
OUTPUTS = {"Name": {"Value": {"Ref": "Sacks"}}}


@pytest.fixture(autouse=True)
def mock():
    with mock_aws():
        yield


def deploy(action, region="us-east-1", outputs=OUTPUTS, attributes=None, **properties):
    table = {"Type": "AWS::DynamoDB::Table", "Properties": SCHEMA | properties, **(attributes or {})}
    stacks = client("cloudformation", region)
    body = json.dumps({"Resources": {"Sacks": table}, "Outputs": outputs})
    getattr(stacks, f"{action}_stack")(StackName="mill", TemplateBody=body)
    (stack,) = stacks.describe_stacks(StackName="mill")["Stacks"]
    return {each["OutputKey"]: each["OutputValue"] for each in stack["Outputs"]}


def tables(region="us-east-1"):
    return client(region=region).list_tables()["TableNames"]


@pytest.mark.parametrize("attribute", ["until", "expires"])
def test_a_table_has_its_settings_and_ends_with_the_mock(attribute):
    outputs = {"Stream": {"Value": {"Fn::GetAtt": ["Sacks", "StreamArn"]}}}
    expiry = {"AttributeName": attribute, "Enabled": "true"}
    unset = {"SSESpecification": {"Ref": "AWS::NoValue"}, "Tags": [{"Ref": "AWS::NoValue"}]}
    found = deploy("create", "eu-west-1", outputs, TableName="sacks", TimeToLiveSpecification=expiry, **STREAM, **unset)
    db = client(region="eu-west-1")
    assert db.describe_table(TableName="sacks")["Table"]["LatestStreamArn"] == found["Stream"]
    assert db.describe_time_to_live(TableName="sacks")["TimeToLiveDescription"]["AttributeName"] == attribute
    assert (db.scan(TableName="sacks")["Items"], tables()) == ([], [])
    db.put_item(TableName="sacks", Item=ITEM)


def test_an_update_keeps_the_generated_name_and_the_items_until_the_deletion():
    name = deploy("create")["Name"]
    client().put_item(TableName=name, Item=ITEM)
    index = {"IndexName": "again", "KeySchema": SCHEMA["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
    assert deploy("update", GlobalSecondaryIndexes=[index]) == {"Name": name}
    assert len(client().describe_table(TableName=name)["Table"]["GlobalSecondaryIndexes"]) == 1
    assert ids(name) == ["rye"]
    client("cloudformation").delete_stack(StackName="mill")
    assert tables() == []


def test_a_new_name_replaces_the_table_and_a_retained_one_stays():
    deploy("create", TableName="old")
    deploy("update", TableName="new", attributes={"DeletionPolicy": "Retain"})
    assert tables() == ["new"]
    client("cloudformation").delete_stack(StackName="mill")
    assert tables() == ["new"]
    with pytest.raises(ResponseParserError, match="already exists"):  # as on moto alone
        deploy("create", TableName="new")


def test_a_table_that_the_test_creates_again_still_ends_with_its_stack():
    deploy("create", TableName="sacks")
    client().create_table(TableName="sacks", **SCHEMA)
    client("cloudformation").delete_stack(StackName="mill")
    assert tables() == []


def test_a_table_that_aws_would_refuse_is_only_a_warning():
    deploy("create", TableName="faulty", AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "X"}])
    assert tables() == []


@pytest.mark.trizone_off
def test_a_marked_test_has_motos_table():
    name = deploy("create")["Name"]
    assert "TableId" not in client().describe_table(TableName=name)["Table"]
