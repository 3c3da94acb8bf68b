"""A table as a CloudFormation template and as a Terraform configuration."""

import json
import re
from collections.abc import Iterator
from dataclasses import replace

from trizone.console.model.actions import ClientOptions, Json
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.table import Index, KeySchema

_PER_REPLICA = ("DeletionProtectionEnabled", "PointInTimeRecoverySpecification", "TableClass", "Tags")


def cloudformation(table: TableSpec) -> str:
    """Return a template in JSON. It escapes no characters, because tools read it as YAML, without surrogate pairs."""
    # Start from the CreateTable request, whose members are nearly those of the resource.
    properties = table.request
    if properties.pop("StreamSpecification", None):
        properties["StreamSpecification"] = {"StreamViewType": table.stream_view}
    if table.ttl_attribute:
        properties["TimeToLiveSpecification"] = {"AttributeName": table.ttl_attribute, "Enabled": True}
    if table.recovery:
        properties["PointInTimeRecoverySpecification"] = {"PointInTimeRecoveryEnabled": True}
    kind, properties = ("GlobalTable", _as_global(table, properties)) if table.replicas else ("Table", properties)
    resources = {"Table": {"Type": f"AWS::DynamoDB::{kind}", "Properties": properties}}
    return json.dumps({"AWSTemplateFormatVersion": "2010-09-09", "Resources": resources}, indent=2, ensure_ascii=False)


def _as_global(table: TableSpec, properties: Json) -> Json:
    """Convert a Table's properties to a GlobalTable's. Every replica gets this region's settings."""
    shared, own = _shared_and_own(properties)
    own |= {name: shared.pop(name) for name in _PER_REPLICA if name in shared}
    if indexes := [_shared_and_own(each) for each in shared.get("GlobalSecondaryIndexes", ())]:
        shared["GlobalSecondaryIndexes"] = [index for index, _ in indexes]
        own["GlobalSecondaryIndexes"] = [{"IndexName": index["IndexName"], **reads} for index, reads in indexes]
    shared["Replicas"] = [{"Region": region, **own} for region in table.replicas]
    if table.is_strong:
        shared["MultiRegionConsistency"] = "STRONG"
    if table.witnesses:
        shared["GlobalTableWitnesses"] = [{"Region": region} for region in table.witnesses]
    return shared


def _shared_and_own(owner: Json) -> tuple[Json, Json]:
    """Split a table's or index's properties into those that replicas share, and each one's read capacity.

    A GlobalTable accepts write capacity only as auto scaling, so fixed units become equal bounds.
    """
    shared, own = dict(owner), dict[str, object]()
    if units := shared.pop("ProvisionedThroughput", None):
        scaling = dict.fromkeys(("MinCapacity", "MaxCapacity"), units["WriteCapacityUnits"])
        scaling["TargetTrackingScalingPolicyConfiguration"] = {"TargetValue": 70}
        shared["WriteProvisionedThroughputSettings"] = {"WriteCapacityAutoScalingSettings": scaling}
        own["ReadProvisionedThroughputSettings"] = {"ReadCapacityUnits": units["ReadCapacityUnits"]}
    limits = shared.pop("OnDemandThroughput", {})
    for way, holder in (("Write", shared), ("Read", own)):
        if limits.get(member := f"Max{way}RequestUnits", -1) > 0:
            holder[f"{way}OnDemandThroughputSettings"] = {member: limits[member]}
    return shared, own


def terraform(table: TableSpec, options: ClientOptions) -> str:
    """Return the resource, which cannot have vector indexes, and a provider that calls only the cluster."""
    types = replace(table, vector_indexes=()).without_unused_types().attribute_types
    # `_block` omits members that are empty, false or None, and prints a list as nested blocks.
    resource = {
        "name": table.name,
        "billing_mode": table.billing,
        **_keys(table.keys),
        **_capacity(table),
        "table_class": table.table_class,
        "deletion_protection_enabled": table.deletion_protection,
        "stream_enabled": bool(table.stream_view),
        "stream_view_type": table.stream_view,
        "tags": table.tags,
        "attribute": [{"name": name, "type": kind} for name, kind in types.items()],
        "local_secondary_index": [_index(each) | {"hash_key": None} for each in table.local_indexes],
        "global_secondary_index": [_index(each) for each in table.global_indexes],
        "ttl": table.ttl_attribute and [{"attribute_name": table.ttl_attribute, "enabled": True}],
        "point_in_time_recovery": table.recovery and [{"enabled": True}],
    }
    provider = {
        "region": options.region,
        **dict.fromkeys(() if options.signed else ("access_key", "secret_key"), "any"),
        "custom_ca_bundle": options.ca_bundle,
        **dict.fromkeys(("skip_credentials_validation", "skip_metadata_api_check"), True),
        **dict.fromkeys(("skip_region_validation", "skip_requesting_account_id"), True),
        "endpoints": [{"dynamodb": options.endpoint}],
    }
    label = re.sub(r"[^A-Za-z0-9_]|^(?=[0-9]|$)", "_", table.name)
    blocks = (_block(f'resource "aws_dynamodb_table" "{label}"', resource), _block('provider "aws"', provider))
    omitted = [f"# Left out: the vector index {_expression(name)}.\n" for name in table.vector_spaces]
    return "".join(omitted) + "\n\n".join(map("\n".join, blocks))


def _keys(keys: KeySchema) -> Json:
    """Return a key's arguments. Only a key with several attributes in one role needs key_schema blocks."""
    roles = {"HASH": keys.hash, "RANGE": keys.range}
    if any(names[1:] for names in roles.values()):
        return {"key_schema": [{"attribute_name": name, "key_type": role} for role in roles for name in roles[role]]}
    return {f"{role.lower()}_key": names[0] for role, names in roles.items() if names}


def _capacity(owner: TableSpec | Index) -> Json:
    ceilings = {"max_read_request_units": owner.on_demand_read, "max_write_request_units": owner.on_demand_write}
    ceilings = {name: units for name, units in ceilings.items() if units > 0}
    return {
        "read_capacity": owner.throughput.read,
        "write_capacity": owner.throughput.write,
        "on_demand_throughput": ceilings and [ceilings],
    }


def _index(index: Index) -> Json:
    return {
        "name": index.name,
        **_keys(index.keys),
        "projection_type": index.projection,
        "non_key_attributes": index.non_key_attributes,
        **_capacity(index),
    }


def _block(heading: str, members: Json) -> Iterator[str]:
    """Yield the lines of a block. A list stands for nested blocks. Empty and false members are left out."""
    arguments = {name: value for name, value in members.items() if value and not isinstance(value, list)}
    width = max(map(len, arguments), default=0)
    yield f"{heading} {{"
    yield from (f"  {name:{width}} = {_expression(value)}" for name, value in arguments.items())
    for name, blocks in members.items():
        for block in blocks if isinstance(blocks, list) else ():
            yield ""
            yield from (f"  {line}".rstrip() for line in _block(name, block))
    yield "}"


def _expression(value: object) -> str:
    """Return a value in Terraform's syntax."""
    match value:
        case str():  # ${ and %{ would start a template
            special = "$%" if "{" in value else ""
            text = value.replace("\\", "\\\\").replace('"', '\\"')
            escaped = (each if each.isprintable() and each not in special else f"\\U{ord(each):08x}" for each in text)
            return f'"{"".join(escaped)}"'
        case tuple():
            return f"[{', '.join(map(_expression, value))}]"
        case dict():
            return "{ " + ", ".join(f"{_expression(name)} = {_expression(each)}" for name, each in value.items()) + " }"
    return json.dumps(value)
