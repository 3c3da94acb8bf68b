"""The CreateTable request of a design's table."""

from __future__ import annotations

from typing import Any

from trizone.dynamo.table import Index, KeySchema, Table, Throughput


def table_request(table: Table) -> dict[str, Any]:
    """The time to live needs a request of its own."""
    types = table.attribute_types
    request = {
        "TableName": table.name,
        "KeySchema": _key_schema(table.keys),
        "AttributeDefinitions": [{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()],
        "BillingMode": table.billing,
        "ProvisionedThroughput": _units(table.throughput),
        "LocalSecondaryIndexes": [_index(each) for each in table.local_indexes],
        "GlobalSecondaryIndexes": [_index(each) for each in table.global_indexes],
        "TableClass": table.table_class,
    }
    return {member: value for member, value in request.items() if value}


def _key_schema(keys: KeySchema) -> list[dict[str, str]]:
    roles = [*((name, "HASH") for name in keys.hash), *((name, "RANGE") for name in keys.range)]
    return [{"AttributeName": name, "KeyType": role} for name, role in roles]


def _units(throughput: Throughput) -> dict[str, int]:
    return {"ReadCapacityUnits": throughput.read, "WriteCapacityUnits": throughput.write} if throughput.read else {}


def _index(index: Index) -> dict[str, Any]:
    projection: dict[str, Any] = {"ProjectionType": index.projection}
    if index.non_key_attributes:
        projection["NonKeyAttributes"] = list(index.non_key_attributes)
    request = {"IndexName": index.name, "KeySchema": _key_schema(index.keys), "Projection": projection}
    return request | ({"ProvisionedThroughput": units} if (units := _units(index.throughput)) else {})
