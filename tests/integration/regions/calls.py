"""Creates, joins and reads global tables through boto3."""

import uuid
from typing import Any

from tests.support.waiting import eventually

EAST, WEST = "us-east-1", "eu-west-1"


def create(client: Any, name: str = "", **members: Any) -> str:
    """A table with a hash key; its name."""
    name = name or f"global-{uuid.uuid4()}"
    client.create_table(
        TableName=name,
        AttributeDefinitions=[{"AttributeName": "pk", "AttributeType": "S"}],
        KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}],
        BillingMode="PAY_PER_REQUEST",
        **members,
    )
    return name


def add(client: Any, name: str, region: str) -> None:
    client.update_table(TableName=name, ReplicaUpdates=[{"Create": {"RegionName": region}}])


def replicas(client: Any, name: str) -> dict[str, str]:
    """Status by other region."""
    found = client.describe_table(TableName=name)["Table"].get("Replicas", [])
    return {replica["RegionName"]: replica["ReplicaStatus"] for replica in found}


def is_joined(client: Any, name: str, region: str) -> bool:
    return replicas(client, name) == {region: "ACTIVE"}


def get(client: Any, name: str, pk: str) -> Any:
    return client.get_item(TableName=name, Key={"pk": {"S": pk}}, ConsistentRead=True).get("Item")


def global_table(east: Any, west: Any, **members: Any) -> str:
    name = create(east, **members)
    add(east, name, WEST)
    eventually(lambda: is_joined(east, name, WEST) and is_joined(west, name, EAST), "both regions are replicas")
    return name


def scan(client: Any, name: str) -> dict[str, Any]:
    """All items by key, as a strong scan finds them."""
    pages = client.get_paginator("scan").paginate(TableName=name, ConsistentRead=True)
    return {item["pk"]["S"]: item for page in pages for item in page["Items"]}
