"""Validates the members that CreateTable and UpdateTable share, with DynamoDB's messages. All checks raise ApiError.

The messages follow the Parity Suite and public reports of DynamoDB's responses.
The Parity Suite is an external conformance suite. Ids such as DDB-TABLE-442 name behaviour that the findings of AWS's
controller for Kubernetes record.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.java_order import in_hash_order

INVALID = "One or more parameter values were invalid: "
CAPACITY_UNITS_MAX = 1_000_000_000_000
TABLE_CLASSES = ("STANDARD", "STANDARD_INFREQUENT_ACCESS")

type KeySchemaElements = Sequence[dict[str, str]]


def not_supported(member: str) -> ApiError:
    """Return the error for an unimplemented feature, which must not be accepted and then silently ignored."""
    return validation(f"{INVALID}Trizone does not support {member} yet")


def refuse(body: dict[str, Any], members: Iterable[str]) -> None:
    """Refuse a request that uses any of these unsupported members. An empty string counts, but an empty list not."""
    for member in members:
        if body.get(member) or body.get(member) == "":
            raise not_supported(member)


def check_table_class(wanted: str | None) -> None:
    """Reject an unknown TableClass with DynamoDB's specific message (DDB-TABLE-442)."""
    if wanted not in (None, *TABLE_CLASSES):
        raise validation(
            "Invalid table-class parameter provided. Please try again with a valid table-class value: "
            f"[{', '.join(TABLE_CLASSES)}]."
        )


def check_throughput_bounds(
    throughput: Mapping[str, int] | None, members: Iterable[str] = ("ReadCapacityUnits", "WriteCapacityUnits")
) -> None:
    """Reject capacity units above the maximum for any table."""
    for member in members:
        if throughput and throughput.get(member, 0) > CAPACITY_UNITS_MAX:
            raise validation(f"Given value {throughput[member]} for {member} is out of bounds")


def check_on_demand_without_units(billing: str | None, throughput: dict[str, int] | None) -> None:
    """Reject capacity units for an on-demand table."""
    if billing == "PAY_PER_REQUEST" and throughput:
        raise validation(
            f"{INVALID}Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is "
            "PAY_PER_REQUEST"
        )


def check_on_demand_ceilings(ceilings: dict[str, int], *, provisioned: str, lowest: int, index: str = "") -> None:
    """Validate the OnDemandThroughput of a table or index.

    `provisioned` ends the error message for a provisioned table, and is "" for an on-demand one. `lowest` is 1, or -1
    if that value may remove a maximum.
    """
    members = [member for member in ("MaxReadRequestUnits", "MaxWriteRequestUnits") if member in ceilings]
    if members and provisioned:
        place = f" for index : {index}" if index else ""
        raise validation(f"{INVALID}{members[0]} for OnDemandThroughput{place} cannot be specified when {provisioned}")
    for member in members:
        if ceilings[member] < lowest or ceilings[member] == 0:
            place = f"index : {index}" if index else "table"
            raise validation(
                f"{INVALID}Requested {member} for OnDemandThroughput for {place} is outside of valid range"
            )


def check_keys_are_defined(elements: KeySchemaElements, defined: Sequence[str]) -> None:
    """Check that every key attribute of the table is in `defined`, the names of the AttributeDefinitions."""
    names = [element["AttributeName"] for element in elements]
    # DynamoDB has two messages for this mistake. The second, as for an index, is for a single key that is misnamed.
    if len(names) > len(defined) or (len(names) > 1 and not set(names) <= set(defined)):
        raise validation("Invalid KeySchema: Some index key attribute have no definition")
    check_index_keys_are_defined(names, defined)


def check_index_keys_are_defined(names: Sequence[str], defined: Sequence[str]) -> None:
    """Check that every key attribute of an index is in `defined`, the names of the AttributeDefinitions."""
    if not set(names) <= set(defined):
        raise validation(
            f"{INVALID}Some index key attributes are not defined in AttributeDefinitions. "
            f"Keys: [{', '.join(in_hash_order(names))}], "
            f"AttributeDefinitions: [{', '.join(in_hash_order(defined))}]"
        )


def check_defined_once(names: Sequence[str]) -> None:
    """Check that no attribute has two definitions."""
    twice = next((name for name, count in Counter(names).items() if count > 1), None)
    if twice:
        raise validation(f"Attribute Name is duplicated: {twice}")


def check_key_order(elements: KeySchemaElements) -> None:
    """Require HASH, then optionally RANGE, with distinct names."""
    if elements[0]["KeyType"] != "HASH":
        raise validation("Invalid KeySchema: The first KeySchemaElement is not a HASH key type")
    if len(elements) > 1:
        if elements[0]["AttributeName"] == elements[1]["AttributeName"]:
            raise validation("Both the Hash Key and the Range Key element in the KeySchema have the same name")
        if elements[1]["KeyType"] != "RANGE":
            raise validation("Invalid KeySchema: The second KeySchemaElement is not a RANGE key type")
