"""Finds the partitions that hold a key. Pure."""

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

import msgspec

from trizone.cluster.clients.split_keys import cut_at
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import validation
from trizone.dynamo.keys import next_key, prefix_end

if TYPE_CHECKING:
    from trizone.toolkit.client.status_model import PartitionStatus


def partitions_holding(
    spec: TableSpec, index: str, values: Sequence[str], partitions: Iterable[PartitionStatus]
) -> list[PartitionStatus]:
    """Return the partitions of a table or one of its indexes that hold a key. Raises ApiError.

    `values` are the key's attributes in the schema's order. Without the sort key there may be several partitions,
    because a split can divide the items that share a partition key.
    """
    if index and index not in spec.indexes:
        raise validation(f"The table {spec.name} has no index {index}.{suggestion(closest(index, spec.indexes))}")
    table, shown_name = spec.table, spec.name
    if any(each.name == index for each in spec.local_indexes):
        values = values[:1]  # its rows are stored with their items
    elif index:
        table = msgspec.structs.replace(table, keys=spec.indexes[index].keys, index_of=1, index_name=index)
        shown_name = f"{spec.name}/{index}"
    start = cut_at(table, list(values))
    is_one_row = not table.index_of and len(values) == len(table.keys.attributes)
    end = next_key(start) if is_one_row else prefix_end(start)
    return [each for each in partitions if each.table == shown_name and _overlaps(each, start, end)]


def _overlaps(partition: PartitionStatus, start: bytes, end: bytes) -> bool:
    low, high = partition.keys
    return bytes.fromhex(low) < end and (high is None or start < bytes.fromhex(high))
