"""Describes a table's indexes for the responses of DescribeTable and related operations."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from trizone.api.tables.description_parts import (
    on_demand_throughput,
    provisioned_throughput,
    warm_throughput,
    warm_units,
)
from trizone.dynamo.definition.members import definition_of
from trizone.dynamo.table import Index, Table


class Counts(NamedTuple):
    """An index's number of entries, and their size in DynamoDB's bytes."""

    items: int = 0
    size: int = 0


def describe_indexes(table: Table, table_arn: str, now: float, counts: Mapping[str, Counts]) -> dict[str, Any]:
    """Return the description's list for each kind of index that the table has. `counts` is keyed by index name."""

    def common(index: Index) -> dict[str, Any]:
        items, size = counts.get(index.name, Counts())
        arn = f"{table_arn}/index/{index.name}"
        return definition_of(index) | {"IndexSizeBytes": size, "ItemCount": items, "IndexArn": arn}

    lists = {
        "LocalSecondaryIndexes": [common(each) for each in table.local_indexes],
        "GlobalSecondaryIndexes": [
            common(each) | _state(table, each) | _units(table, each, now) for each in table.global_indexes
        ],
        "VectorIndexes": [common(each) | _state(table, each) for each in table.vector_indexes],
    }
    return {member: shown for member, shown in lists.items() if shown}


def _state(table: Table, index: Index) -> dict[str, Any]:
    """Return IndexStatus, and Backfilling while the index is being added to an existing table."""
    is_added = index.status == "CREATING" and table.status != "CREATING"
    return {"IndexStatus": index.status} | ({"Backfilling": index.backfilling} if is_added else {})


def _units(table: Table, index: Index, now: float) -> dict[str, Any]:
    """Return the throughput members of a global index."""
    shown = {
        "ProvisionedThroughput": provisioned_throughput(index.throughput, now),
        "WarmThroughput": warm_throughput(warm_units(table, index)),
    }
    if table.billing == "PAY_PER_REQUEST":
        shown |= on_demand_throughput(index.on_demand_read, index.on_demand_write)
    return shown
