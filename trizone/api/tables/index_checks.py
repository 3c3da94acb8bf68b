"""Validates the indexes of a CreateTable request, with DynamoDB's messages and in its order.

All checks raise ApiError. `defined` has the names in the request's AttributeDefinitions.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import msgspec

from trizone.api.tables.table_checks import (
    INVALID,
    check_index_keys_are_defined,
    check_key_order,
    check_on_demand_ceilings,
)
from trizone.api.tables.warm_throughput import check_initial_warm_throughput
from trizone.dynamo.definition.members import index_of
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Index, Table

LOCAL_INDEXES_MAX = 5
GLOBAL_INDEXES_MAX = 20
GLOBAL_KEYS_MAX = 4
"""DynamoDB allows a global index up to four hash attributes and four range attributes."""
PROJECTED_ATTRIBUTES_MAX = 100
"""NonKeyAttributes of all indexes together. A vector and each of its filters count too, says the service model."""
INDEX_LISTS = ("LocalSecondaryIndexes", "GlobalSecondaryIndexes", "VectorIndexes")


def check_index_lists(body: dict[str, Any]) -> None:
    """Refuse a list of indexes that is present but empty."""
    for member in INDEX_LISTS:
        if body.get(member) == []:
            raise validation(f"{INVALID}List of {member} is empty")


def check_indexes(body: dict[str, Any], defined: Sequence[str]) -> None:
    """Validate all indexes of a request whose keys are all defined."""
    local, global_, vector = (body.get(member) or [] for member in INDEX_LISTS)
    if local:
        _check_local(local, body["KeySchema"], defined)
    if global_:
        _check_global(global_, defined, body.get("BillingMode"))
    for element in vector:
        check_projection(element["Projection"])
    indexes = [index_of(element) for element in (*local, *global_, *vector)]
    check_names(indexes)
    check_projected(indexes)


def _check_local(indexes: list[dict[str, Any]], table_keys: list[dict[str, str]], defined: Sequence[str]) -> None:
    if len(table_keys) < 2:
        raise validation(
            f"{INVALID}Table KeySchema does not have a range key, which is required when specifying a "
            "LocalSecondaryIndex"
        )
    for index in indexes:
        keys = index["KeySchema"]
        name = index["IndexName"]
        check_index_keys_are_defined([element["AttributeName"] for element in keys], defined)
        check_key_order(keys)
        if len(keys) != 2:
            raise validation(f"{INVALID}Index KeySchema does not have a range key for index: {name}")
        table_hash = table_keys[0]["AttributeName"]
        index_hash = keys[0]["AttributeName"]
        if table_hash != index_hash:
            raise validation(
                f"{INVALID}Index KeySchema does not have the same leading hash key as table KeySchema for index: "
                f"{name}. index hash key: {index_hash}, table hash key: {table_hash}"
            )
        check_projection(index["Projection"])
    if len(indexes) > LOCAL_INDEXES_MAX:
        raise validation(f"{INVALID}Number of LocalSecondaryIndexes exceeds per-table limit of {LOCAL_INDEXES_MAX}")


def _check_global(indexes: list[dict[str, Any]], defined: Sequence[str], billing: str | None) -> None:
    for index in indexes:
        keys = index["KeySchema"]
        check_index_keys_are_defined([element["AttributeName"] for element in keys], defined)
        check_global_keys(keys)
        check_projection(index["Projection"])
        if billing == "PAY_PER_REQUEST" and index.get("ProvisionedThroughput"):
            raise validation(
                f"{INVALID}ProvisionedThroughput should not be specified for index: {index['IndexName']} when "
                "BillingMode is PAY_PER_REQUEST"
            )
        if billing != "PAY_PER_REQUEST" and not index.get("ProvisionedThroughput"):
            raise validation(f"{INVALID}ProvisionedThroughput is not specified for index: {index['IndexName']}")
    if len(indexes) > GLOBAL_INDEXES_MAX:
        raise validation(f"{INVALID}GlobalSecondaryIndex count exceeds the per-table limit of {GLOBAL_INDEXES_MAX}")


def check_global_keys(keys: list[dict[str, str]]) -> None:
    """Require up to four HASH elements, then up to four RANGE elements, with distinct names (DDB-TABLE-123)."""
    types = [element["KeyType"] for element in keys]
    if types in (["HASH"], ["HASH", "RANGE"]) or types[0] != "HASH":  # these get the same errors as a table's key
        check_key_order(keys)
        return
    if types != sorted(types):  # "HASH" sorts before "RANGE"
        raise validation(f"{INVALID}All HASH key attributes must precede RANGE key attributes in the KeySchema")
    for kind in ("HASH", "RANGE"):
        if types.count(kind) > GLOBAL_KEYS_MAX:
            raise validation(f"{INVALID}The KeySchema exceeds the maximum allowed number of {kind} key attributes")
    if len({element["AttributeName"] for element in keys}) < len(keys):
        raise validation("The KeySchema contains multiple key attributes with the same name")


def check_projection(projection: dict[str, Any]) -> None:
    """Validate an index's Projection."""
    kind = projection.get("ProjectionType")
    attributes = projection.get("NonKeyAttributes")
    if kind is None:
        raise validation(f"{INVALID}Unknown ProjectionType: null")
    if kind == "INCLUDE" and attributes is None:
        raise validation(f"{INVALID}ProjectionType is INCLUDE, but NonKeyAttributes is not specified")
    if kind != "INCLUDE" and attributes is not None:
        raise validation(f"{INVALID}ProjectionType is {kind}, but NonKeyAttributes is specified")
    if not attributes:
        return
    twice = next((name for name in attributes if attributes.count(name) > 1), None)
    if twice:
        raise validation(f"{INVALID}Duplicate element in NonKeyAttributes: {twice}")


def check_names(indexes: Iterable[Index]) -> None:
    """Refuse two indexes with the same name, even if they are of different kinds."""
    seen: set[str] = set()
    for index in indexes:
        if index.name in seen:
            raise validation(f"{INVALID}Duplicate index name: {index.name}")
        seen.add(index.name)


def _projected(index: Index) -> int:
    """Return how many attributes of the index count towards `PROJECTED_ATTRIBUTES_MAX`."""
    count = len(index.non_key_attributes)
    if index.vector:
        # A vector index's search schema consists of its HASH attribute, if any, and its filters.
        filter_count = len(index.vector.schema) - len(index.keys.hash)
        count += 1 + filter_count
    return count


def check_projected(indexes: Iterable[Index]) -> None:
    """Check the number of attributes that a table's indexes project by name."""
    if (count := sum(map(_projected, indexes))) > PROJECTED_ATTRIBUTES_MAX:
        raise validation(
            f"{INVALID}Number of projected attributes in all indexes exceeds limit of {PROJECTED_ATTRIBUTES_MAX}, "
            f"number of projected attributes:{count}"
        )


def check_units(table: Table, index: Index, wanted: Mapping[str, Any]) -> None:
    """Validate a new index's OnDemandThroughput and WarmThroughput."""
    provisioned = "" if table.billing == "PAY_PER_REQUEST" else "the table BillingMode is PROVISIONED"
    ceilings = wanted.get("OnDemandThroughput") or {}
    check_on_demand_ceilings(ceilings, provisioned=provisioned, lowest=1, index=index.name)
    # The index already has the requested warm units. Reset them, so that the request is compared with the defaults.
    with_default_warm_units = msgspec.structs.replace(index, warm_read=0, warm_write=0)
    check_initial_warm_throughput(wanted.get("WarmThroughput") or {}, table, with_default_warm_units)
