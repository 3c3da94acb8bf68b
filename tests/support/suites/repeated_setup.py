"""A user's tests that set up a table of moto's CloudFormation again through DynamoDB's API."""

import pytest
from beside_moto import SCHEMA, client
from botocore.exceptions import ClientError
from moto import mock_aws
from moto.dynamodb.models import Table

BINS = SCHEMA | {"TableName": "bins"}
INDEX = {"IndexName": "again", "KeySchema": SCHEMA["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
EXPIRY = {"TimeToLiveSpecification": {"AttributeName": "until", "Enabled": True}}


@pytest.fixture
def db():
    with mock_aws():
        assert client().list_tables()["TableNames"] == []
        yield client()


def deploy(**properties):
    """Do what moto's CloudFormation does for a table. The rest of it needs further packages."""
    resource = {"Type": "AWS::DynamoDB::Table", "Properties": BINS | properties}
    Table.create_from_cloudformation_json("bins", resource, "123456789012", client().meta.region_name)


def assert_in_use(db, **members):
    with pytest.raises(db.exceptions.ResourceInUseException):
        db.create_table(**BINS | members)


def test_an_index_that_only_the_call_has_is_created(db):
    deploy()
    db.create_table(**BINS, GlobalSecondaryIndexes=[INDEX])
    assert db.scan(TableName="bins", IndexName="again")["Items"] == []
    assert_in_use(db)


@pytest.mark.parametrize("members", [{}, {"GlobalSecondaryIndexes": [INDEX]}])
def test_the_stacks_table_stays_and_each_call_is_served_once(db, members):
    deploy(GlobalSecondaryIndexes=[INDEX], **EXPIRY)
    deployed = db.describe_table(TableName="bins")["Table"]
    assert db.create_table(**BINS, **members)["TableDescription"] == deployed
    assert_in_use(db)
    db.update_time_to_live(TableName="bins", **EXPIRY)
    with pytest.raises(ClientError, match="ValidationException"):
        db.update_time_to_live(TableName="bins", **EXPIRY)


def test_other_keys_and_invalid_calls_are_refused(db):
    deploy()
    assert_in_use(db, AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "N"}])
    with pytest.raises(ClientError, match="ValidationException"):
        db.create_table(**BINS, GlobalSecondaryIndexes=[INDEX, INDEX])


def test_a_table_with_items_keeps_them(db):
    deploy()
    db.put_item(TableName="bins", Item={"id": {"S": "oats"}})
    assert_in_use(db, GlobalSecondaryIndexes=[INDEX])
    assert db.scan(TableName="bins")["Count"] == 1


def test_a_table_from_no_stack_is_refused(db):
    db.create_table(**BINS)
    assert_in_use(db)
