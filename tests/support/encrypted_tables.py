"""Calls for the tests of encryption at rest."""

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.support.waiting import eventually

ITEM = {"id": {"S": "1"}}
INACCESSIBLE = "INACCESSIBLE_ENCRYPTION_CREDENTIALS"
QUICK = {"key_check_interval": 0.05}


def files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def connect(up):
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client("dynamodb", endpoint_url=up.endpoint(), region_name="us-east-1", **keys)


def under(key):
    """An SSESpecification."""
    return {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": key}


def create(client, name, key=None, **more):
    """A table with `ITEM`; its description."""
    client.create_table(
        TableName=name,
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        ProvisionedThroughput={"ReadCapacityUnits": 5, "WriteCapacityUnits": 5},
        **({"SSESpecification": under(key)} if key else {}),
        **more,
    )
    client.put_item(TableName=name, Item=ITEM)
    return described(client, name)


def described(client, name):
    return client.describe_table(TableName=name)["Table"]


def await_status(client, name, status):
    eventually(lambda: described(client, name)["TableStatus"] == status)


def await_items(client, name, count=1):
    """Each process notices by itself that a key is back."""

    def has_them():
        try:
            return client.scan(TableName=name, ConsistentRead=True)["Count"] == count
        except ClientError:
            return False

    eventually(has_them)


def rejection(call, *arguments, **members):
    """The message of the call's ValidationException."""
    with pytest.raises(ClientError) as raised:
        call(*arguments, **members)
    assert raised.value.response["Error"]["Code"] == "ValidationException"
    return raised.value.response["Error"]["Message"]


def keys_of(cluster, name):
    """The table's keys in the first region's catalog."""
    return cluster._services.auto_admin.topology.table_named(name).encryption
