"""Connects to a launched cluster, and uses a table there."""

from typing import Any

import boto3
from botocore.config import Config


def connect(endpoint: str, read_timeout: int = 30, **settings: Any) -> Any:
    """A client with any credentials and, unless `settings` say otherwise, the SDK's default retries."""
    return boto3.client(
        "dynamodb",
        endpoint_url=endpoint,
        region_name="us-east-1",
        aws_access_key_id="any",
        aws_secret_access_key="any",
        config=Config(connect_timeout=5, read_timeout=read_timeout, **settings),
    )


def create_table(client: Any, name: str = "things") -> None:
    """A table with the partition key `id`."""
    client.create_table(
        TableName=name,
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    client.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 1})


def put(client: Any, identity: str) -> None:
    """One item."""
    client.put_item(TableName="things", Item={"id": {"S": identity}})


def found(client: Any, identity: str) -> bool:
    """Whether a strongly consistent read finds the item."""
    return "Item" in client.get_item(TableName="things", Key={"id": {"S": identity}}, ConsistentRead=True)
