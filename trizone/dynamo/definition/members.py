"""Converts between the members of requests and descriptions, such as keys and indexes, and the catalog's structs.

A *member* is a field in DynamoDB's JSON, and an `owner` is the JSON of a table or index. In the structs, an on-demand
ceiling of -1 means none, and 0 provisioned or warm units mean that none were set.
"""

from collections.abc import Mapping
from typing import Any

from trizone.dynamo.table import Index, KeySchema, Table, Throughput, VectorSpace


def key_schema(keys: KeySchema) -> list[dict[str, str]]:
    """Return the KeySchema member, hash attributes first."""
    hashes = [{"AttributeName": name, "KeyType": "HASH"} for name in keys.hash]
    return hashes + [{"AttributeName": name, "KeyType": "RANGE"} for name in keys.range]


def keys_of(owner: dict[str, Any]) -> KeySchema:
    """Return the key of a table or index. That of a vector index is the HASH attribute of its search schema."""
    is_vector = "VectorAttribute" in owner
    schema, role = ("SearchSchema", "SearchSchemaElementType") if is_vector else ("KeySchema", "KeyType")
    elements = owner.get(schema) or ()
    return KeySchema(
        hash=tuple(each["AttributeName"] for each in elements if each[role] == "HASH"),
        range=tuple(each["AttributeName"] for each in elements if each[role] == "RANGE"),
    )


def attribute_definitions(types: Mapping[str, str]) -> list[dict[str, str]]:
    """Return the AttributeDefinitions member for these types by attribute name."""
    return [{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()]


def used_attributes(table: Table) -> set[str]:
    """Return the attributes that need a definition: those in the keys and search schemas of a table and its indexes."""
    return {*table.keys.attributes, *(name for index in table.indexes for name in index.defined_attributes)}


def capacity_of(owner: dict[str, Any]) -> dict[str, Any]:
    """Return the provisioned units and on-demand ceilings of a table or index, by their fields in the structs."""
    units, ceilings = owner.get("ProvisionedThroughput") or {}, owner.get("OnDemandThroughput") or {}
    return {
        "throughput": Throughput(units.get("ReadCapacityUnits", 0), units.get("WriteCapacityUnits", 0)),
        "on_demand_read": ceilings.get("MaxReadRequestUnits", -1),
        "on_demand_write": ceilings.get("MaxWriteRequestUnits", -1),
    }


def capacity_members(throughput: Throughput, on_demand_read: int = -1, on_demand_write: int = -1) -> dict[str, Any]:
    """Return a request's ProvisionedThroughput and OnDemandThroughput, each only if it is set."""
    members = {}
    if throughput.read or throughput.write:
        members["ProvisionedThroughput"] = {
            "ReadCapacityUnits": throughput.read,
            "WriteCapacityUnits": throughput.write,
        }
    ceilings = {"MaxReadRequestUnits": on_demand_read, "MaxWriteRequestUnits": on_demand_write}
    if ceilings := {name: units for name, units in ceilings.items() if units != -1}:
        members["OnDemandThroughput"] = ceilings
    return members


def index_of(element: dict[str, Any]) -> Index:
    """Convert a local, global or vector index of a request, or the Create of an index update, once it is checked."""
    projection, warm = element["Projection"], element.get("WarmThroughput") or {}
    return Index(
        name=element["IndexName"],
        keys=keys_of(element),
        vector=_vector_space(element) if "VectorAttribute" in element else None,
        projection=projection["ProjectionType"],
        non_key_attributes=tuple(projection.get("NonKeyAttributes") or ()),
        warm_read=warm.get("ReadUnitsPerSecond", 0),
        warm_write=warm.get("WriteUnitsPerSecond", 0),
        **capacity_of(element),
    )


def _vector_space(element: dict[str, Any]) -> VectorSpace:
    schema = tuple(each["AttributeName"] for each in element.get("SearchSchema") or ())
    return VectorSpace(
        element["VectorAttribute"]["AttributeName"], element["Dimensions"], element["DistanceFunction"], schema
    )


def definition_of(index: Index) -> dict[str, Any]:
    """Return an index's name and layout as requests and descriptions have them, without its capacity."""
    projection: dict[str, Any] = {"ProjectionType": index.projection}
    if index.non_key_attributes:
        projection["NonKeyAttributes"] = sorted(index.non_key_attributes)
    if (space := index.vector) is None:
        return {"IndexName": index.name, "KeySchema": key_schema(index.keys), "Projection": projection}
    schema = [
        {"AttributeName": name, "SearchSchemaElementType": "HASH" if name in index.keys.hash else "INLINE_FILTER"}
        for name in space.schema
    ]
    return {
        "IndexName": index.name,
        **({"SearchSchema": schema} if schema else {}),
        "Projection": projection,
        "VectorAttribute": {"AttributeName": space.attribute},
        "Dimensions": space.dimensions,
        "DistanceFunction": space.distance,
    }


def index_request(index: Index) -> dict[str, Any]:
    """Return the element of a request that creates this index, without warm throughput."""
    return definition_of(index) | capacity_members(index.throughput, index.on_demand_read, index.on_demand_write)
