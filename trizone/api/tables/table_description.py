"""Builds the TableDescription of DescribeTable and related operations from the catalog."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Any

import msgspec

from trizone.api.tables import description_parts as parts
from trizone.api.tables.index_description import Counts, describe_indexes
from trizone.api.tables.replicas import describe_replicas
from trizone.dynamo.definition.members import key_schema
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import Index, Table

_OMITTED_WHEN_DELETED = (
    "AttributeDefinitions",
    "KeySchema",
    "CreationDateTime",
    "LocalSecondaryIndexes",
    "GlobalSecondaryIndexes",
    "VectorIndexes",
    "WarmThroughput",
)
NO_COUNTS: Mapping[str, Counts] = MappingProxyType({})


def table_arn(region: str, account_id: str, name: str) -> str:
    """Return the table's ARN."""
    return f"arn:aws:dynamodb:{region}:{account_id}:table/{name}"


def describe(
    table: Table,
    region: str,
    account_id: str,
    now: float,
    *,
    items: int = 0,
    size: int = 0,
    status: str = "",
    indexes: Mapping[str, Counts] = NO_COUNTS,
) -> dict[str, Any]:
    """Return the TableDescription.

    `size` is in DynamoDB's bytes, and `now` in seconds since the epoch. `status` overrides the table's own for a change
    that has just begun. Index counts are keyed by index name.
    """
    arn = table_arn(region, account_id, table.name)
    description: dict[str, Any] = {
        "AttributeDefinitions": [
            {"AttributeName": name, "AttributeType": type_} for name, type_ in sorted(table.attribute_types.items())
        ],
        "TableName": table.name,
        "KeySchema": key_schema(table.keys),
        "TableStatus": status or _status(table),
        "CreationDateTime": round(table.created, 3),
        "ProvisionedThroughput": parts.provisioned_throughput(table.throughput, now),
        "TableSizeBytes": size,
        "ItemCount": items,
        "TableArn": arn,
        "TableId": table.table_id,
        "DeletionProtectionEnabled": table.deletion_protection,
        "WarmThroughput": parts.warm_throughput(parts.warm_units(table)),
    }
    description.update(_billing(table))
    description.update(_optional(table, arn))
    description.update(describe_indexes(table, arn, now, indexes))
    description.update(describe_replicas(table))
    return description


def _status(table: Table) -> str:
    """Return the TableStatus, which also reflects the changes of a global table.

    A table whose region is leaving shows DELETING, although it is deleted only after the other regions have been
    notified. A strongly consistent table shows UPDATING while its cross-region log (`journal`) is starting or ending.
    """
    own = replica_of(table, table.region) if table.region else None  # only a global table has a `region`
    if own is not None and own.state in ("DELETING", "REMOVED"):
        return "DELETING"
    is_changing = table.status == "ACTIVE" and table.journal is not None and table.journal.state != "ACTIVE"
    return "UPDATING" if is_changing else table.status


def describe_deleted(table: Table, region: str, account_id: str, now: float, items: int, size: int) -> dict[str, Any]:
    """Return the TableDescription of DeleteTable's response, in which DynamoDB leaves the schema out."""
    description = describe(table, region, account_id, now, items=items, size=size, status="DELETING")
    return {member: value for member, value in description.items() if member not in _OMITTED_WHEN_DELETED}


def describe_created(table: Table, region: str, account_id: str, now: float) -> dict[str, Any]:
    """Return the TableDescription of CreateTable's response, with a WarmThroughput only where the request had one."""
    table = table.with_derived(msgspec.structs.replace(index, status="CREATING") for index in table.derived_indexes)
    description = describe(msgspec.structs.replace(table, status="CREATING"), region, account_id, now)
    _show_requested_warmth(table, description)
    for index, shown in zip(table.global_indexes, description.get("GlobalSecondaryIndexes", ()), strict=True):
        _show_requested_warmth(index, shown)
    return description


def _show_requested_warmth(created: Table | Index, shown: dict[str, Any]) -> None:
    if created.warm_read or created.warm_write:  # both are 0 unless the request set them
        shown["WarmThroughput"]["Status"] = "UPDATING"
    else:
        del shown["WarmThroughput"]


def _billing(table: Table) -> dict[str, Any]:
    """Return the BillingModeSummary member. As on DynamoDB, a table that was never on demand has none."""
    if table.billing == "PROVISIONED" and not table.on_demand_since:
        return {}
    summary: dict[str, Any] = {"BillingMode": table.billing}
    if table.on_demand_since:
        summary["LastUpdateToPayPerRequestDateTime"] = round(table.on_demand_since, 3)
    return {"BillingModeSummary": summary}


def _optional(table: Table, arn: str) -> dict[str, Any]:
    """Return the members that appear only if they were set."""
    shown: dict[str, Any] = {}
    if table.table_class:
        shown["TableClassSummary"] = {"TableClass": table.table_class}
        if table.table_class_changed:
            shown["TableClassSummary"]["LastUpdateDateTime"] = round(table.table_class_changed, 3)
    if table.billing == "PAY_PER_REQUEST":
        shown |= parts.on_demand_throughput(table.on_demand_read, table.on_demand_write)
    if table.sse_key:
        shown["SSEDescription"] = {"Status": "ENABLED", "SSEType": "KMS", "KMSMasterKeyArn": table.sse_key}
        keys = table.encryption
        # A replica's own KMS key is applied in the background. `keys.chosen` is the requested key that was last
        # applied, and `keys.master` is the ARN to which that resolved.
        if keys and table.region in table.replica_keys:
            is_settled = keys.chosen == table.sse_key
            shown["SSEDescription"] |= {"KMSMasterKeyArn": keys.master} if is_settled else {"Status": "UPDATING"}
    if table.stream is not None:
        shown["StreamSpecification"] = {"StreamEnabled": True, "StreamViewType": table.stream.view}
    if table.streams:  # the latest one is named as long as it can be read, enabled or not
        shown["LatestStreamLabel"] = table.streams[-1].label
        shown["LatestStreamArn"] = f"{arn}/stream/{table.streams[-1].label}"
    return shown
