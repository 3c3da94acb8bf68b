"""Translates a table of a NoSQL Workbench model into the input of CreateTable. Pure."""

from typing import Any, Final

from trizone.dynamo.definition.members import attribute_definitions, key_schema
from trizone.dynamo.table import KeySchema

_DEFAULT_UNITS: Final = {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}


def table_request(table: dict[str, Any]) -> dict[str, Any]:
    """Return the input of CreateTable for a model's table, without validating it. Raises ValueError.

    Models before version 3 have no billing mode, and get on-demand tables.
    """
    try:
        return _request(table)
    except KeyError as error:
        raise ValueError(f"it lacks {error}") from None
    except TypeError, AttributeError:
        raise ValueError("its keys or indexes have an unknown form") from None


def has_auto_scaling(table: dict[str, Any]) -> bool:
    """Return whether a valid table has auto scaling settings, which CreateTable does not take."""
    settings = table.get("ProvisionedCapacitySettings") or {}
    return table.get("BillingMode") == "PROVISIONED" and any(name.startswith("AutoScaling") for name in settings)


def _request(table: dict[str, Any]) -> dict[str, Any]:
    types: dict[str, str] = {}
    units = _units(table) or _DEFAULT_UNITS
    request = {
        "TableName": table["TableName"],
        "KeySchema": _key_schema(table, types),
        "BillingMode": table.get("BillingMode") or "PAY_PER_REQUEST",
        "ProvisionedThroughput": units,
    }
    for member in ("GlobalSecondaryIndexes", "LocalSecondaryIndexes"):
        request[member] = [
            {"IndexName": index["IndexName"], "KeySchema": _key_schema(index, types), "Projection": _projection(index)}
            | ({"ProvisionedThroughput": _units(index) or units} if member.startswith("Global") else {})
            for index in table.get(member) or ()
        ]
    return request | {"AttributeDefinitions": attribute_definitions(types)}


def _key_schema(owner: dict[str, Any], types: dict[str, str]) -> list[dict[str, str]]:
    """Return the KeySchema of a table or index, and add its attributes to `types`. An index's key may have several."""
    names: dict[str, list[str]] = {"PartitionKey": [], "SortKey": []}
    for member, found in names.items():
        given = owner["KeyAttributes"].get(member) or owner["KeyAttributes"].get(f"{member}s") or []
        keys = given if isinstance(given, list) else [given]
        for key in keys:
            if name := key.get("AttributeName"):
                if types.setdefault(name, key["AttributeType"]) != key["AttributeType"]:
                    raise ValueError(f"the key {name!r} has two types")
                found.append(name)
    if not names["PartitionKey"]:
        raise KeyError("PartitionKey")
    return key_schema(KeySchema(tuple(names["PartitionKey"]), tuple(names["SortKey"])))


def _projection(index: dict[str, Any]) -> dict[str, Any]:
    given = index.get("Projection") or {}
    kind = given.get("ProjectionType", "ALL")
    if kind != "INCLUDE":
        return {"ProjectionType": kind}
    names = [each["AttributeName"] if isinstance(each, dict) else each for each in given.get("NonKeyAttributes") or ()]
    return {"ProjectionType": kind, "NonKeyAttributes": names} if names else {"ProjectionType": "KEYS_ONLY"}


def _units(owner: dict[str, Any]) -> Any:
    """Return the ProvisionedThroughput of a table or index, or None."""
    return (owner.get("ProvisionedCapacitySettings") or owner).get("ProvisionedThroughput")
