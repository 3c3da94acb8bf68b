"""Fixtures with table definitions that moto accepts and DynamoDB refuses. Each test draws a new name."""

import uuid

import boto3
import pytest
from botocore.exceptions import ClientError
from moto import mock_aws

MANY = [f"a{number}" for number in range(21)]
KEYS = {"id": "rex", "owner": "ada"}
LISTED = KEYS | dict.fromkeys(MANY, "x")
ITEM = LISTED | {"unlisted": "x"}
CASES = [
    ("RANGE", {"ProjectionType": "ALL"}, ITEM),
    ("S", {"ProjectionType": "INCLUDE"}, KEYS),
    ("S", {"ProjectionType": "INCLUDE", "NonKeyAttributes": MANY}, LISTED),
]


def create(kind, projection):
    index = {"IndexName": "owners", "KeySchema": [{"AttributeName": "owner", "KeyType": "HASH"}]}
    types = {"id": "S", "owner": kind}
    return boto3.resource("dynamodb").create_table(  # the definition
        TableName=f"pets-{uuid.uuid4()}",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": types[name]} for name in types],
        GlobalSecondaryIndexes=[index | {"Projection": projection}],
    )


@pytest.fixture(params=CASES)
def case(request):
    kind, projection, expected = request.param
    with mock_aws():
        yield create(kind, projection), expected  # the fixture


def test_the_index_returns_what_motos_would(case):
    table, expected = case
    assert table.global_secondary_indexes[0]["Projection"].get("NonKeyAttributes") == (
        MANY if expected is LISTED else None
    )
    table.put_item(Item=ITEM)
    assert table.scan(IndexName="owners")["Items"] == [expected]


def test_items_are_checked_as_ever(case):
    table, _ = case
    with pytest.raises(ClientError, match="ValidationException"):
        table.put_item(Item=KEYS | {"owner": True})


if __name__ == "__main__":
    create(*CASES[1][:2])
