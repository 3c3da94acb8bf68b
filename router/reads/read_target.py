"""The target of a Query or Scan, a table or an index: the location of its rows and their key order.

Nodes order rows by their *row key*: the hash of the partition key, followed by the encoded sort key. In an index the
item's own row key follows, so equal index keys share a prefix. `next_key` gives the first key after a key, and
`prefix_end` the first after all keys with a prefix. `projected_names` is None if an index has all attributes.
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import unusable_index, validation
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.expressions.key_condition import KeyCondition, RangeCondition, resolve_key_condition
from trizone.dynamo.indexes import projected_names
from trizone.dynamo.keys import (
    empty_key,
    encode_range,
    encode_range_prefix,
    encode_sort,
    index_partition_hash,
    index_row_key,
    kind_and_content,
    next_key,
    partition_hash,
    prefix_end,
    row_key,
    validate_key,
)
from trizone.dynamo.table import Index, KeySchema, Table
from trizone.dynamo.values import Item
from trizone.router.core.plan import StalePlanError

INVALID_START = "The provided starting key is invalid"


class ReadTarget(msgspec.Struct, frozen=True):
    """The table or index that a request reads.

    `table` is the requested table. `rows` is the table that stores the rows: the same, or a global index's own.
    `local_index` is a local index's number, from 1. `fetch`: the request needs attributes that it does not project.
    """

    table: Table
    rows: Table
    index: Index | None = None
    local_index: int = 0
    fetch: bool = False

    @property
    def has_one_row_per_key(self) -> bool:
        """Whether there is no sort key, and the partition key includes the table's whole key."""
        return not self.keys.range and set(self.table.keys.attributes) <= set(self.keys.hash)

    @property
    def keys(self) -> KeySchema:
        """The key schema for key conditions."""
        return self.table.keys if self.index is None else self.index.keys

    def complete(self, query: storage_pb2.Query) -> None:
        """Add the target's fields to a partition's query."""
        if self.local_index:
            query.index, query.fetch = self.local_index, self.fetch

    # --- row keys ---

    def bounds(self, compiled: Compiled) -> tuple[bytes, bytes]:
        """The row key range of a key condition, with an exclusive end. Raises ValidationException."""
        assert compiled.key_condition is not None
        types = self.table.attribute_types
        index = "" if self.index is None else self.index.name
        condition = resolve_key_condition(compiled.key_condition, compiled.values, self.keys, types, index)
        hashed = self._hash(condition)
        if not condition.range:
            return hashed, prefix_end(hashed)
        if self.index is None:
            return range_bounds(hashed, condition.range[0])
        return index_range_bounds(hashed, condition.range)

    def _hash(self, condition: KeyCondition) -> bytes:
        if len(condition.hash) == 1:
            return partition_hash(*kind_and_content(condition.hash[0]))
        return index_partition_hash(self.keys, dict(zip(self.keys.hash, condition.hash, strict=True)))

    def start_row(self, key: Item, *, scan: bool = False) -> bytes:
        """The row key of a start key. Raises ValidationException unless it holds just the key attributes of what is
        read, for an index those of the table too. `scan` selects Scan's wording."""
        table, types = self.table, self.table.attribute_types
        names = dict.fromkeys((*table.keys.attributes, *self.keys.attributes))
        if key.keys() != names.keys() or any(types[name] not in key[name] for name in names):
            raise validation(INVALID_START)
        for name in names:
            if not key[name][types[name]]:
                # Scan names an index whenever the table has one, even for the table's own key attributes.
                named = self.index or next(iter((*table.global_indexes, *table.local_indexes)), None)
                raise empty_key(name, types[name], named.name if scan and named else "")
        validate_key(table, key, in_item=True)
        base_key = row_key(table.keys, types, key)
        row = base_key if self.index is None else index_row_key(self.keys, types, key, base_key)
        if row is None:
            raise validation(INVALID_START)
        return row

    # --- attributes that an index does not project ---

    def check_selection(self, body: Mapping[str, Any], compiled: Compiled) -> None:
        """A global index returns only what it projects. Raises ValidationException."""
        index = self.index
        if index is None or self.local_index or (held := projected_names(self.table, index)) is None:
            return
        if body.get("Select") == "ALL_ATTRIBUTES":
            raise validation(
                "One or more parameter values were invalid: Select type ALL_ATTRIBUTES is not supported for global "
                f"secondary index {index.name} because its projection type is not ALL"
            )
        if missing := {str(path.steps[0]) for path in compiled.projection or ()} - held:
            raise validation(
                "One or more parameter values were invalid: "
                f"Global secondary index {index.name} does not project [{', '.join(sorted(missing))}]"
            )

    def check_filter(self, compiled: Compiled) -> None:
        """A Query of any index filters only by projected attributes; a Scan treats others as missing. Raises
        ValidationException."""
        index = self.index
        if index is None or compiled.filter is None or (held := projected_names(self.table, index)) is None:
            return
        if missing := compiled.filter_attributes - held:
            raise validation(
                f"One or more parameter values were invalid: Secondary index {index.name} does not project one or "
                f"more filter attributes: [{', '.join(sorted(missing))}]"
            )


def read_target(table: Table, body: Mapping[str, Any], compiled: Compiled, topology: Topology) -> ReadTarget:
    """`find_target`, checked against the attributes that the request selects."""
    target = find_target(table, body, compiled, topology)
    target.check_selection(body, compiled)
    return target


def find_target(table: Table, body: Mapping[str, Any], compiled: Compiled, topology: Topology) -> ReadTarget:
    """The request's table or index. Raises ValidationException if the index is missing or cannot serve the read, and
    StalePlanError if the local catalog is inconsistent.
    """
    name = body.get("IndexName")
    if name is None:
        return ReadTarget(table, table)
    index = _named(table.global_indexes, name)
    if index is None:
        if _named(table.vector_indexes, name):
            operation = "Scan" if compiled.key_condition is None else "Query"
            raise validation(f"{operation} operation not supported on this index type.")
        return _local_target(table, name, body, compiled)
    if index.status == "CREATING":
        raise unusable_index(f"Cannot read from backfilling global secondary index: {name}")
    if body.get("ConsistentRead"):
        raise validation("Consistent reads are not supported on global secondary indexes")
    rows = topology.table(index.table)
    if rows is None:
        raise StalePlanError
    return ReadTarget(table, rows, index)


def _named(indexes: tuple[Index, ...], name: str) -> Index | None:
    return next((index for index in indexes if index.name == name), None)


def _local_target(table: Table, name: str, body: Mapping[str, Any], compiled: Compiled) -> ReadTarget:
    """A local index, which fetches base items for selected attributes that it does not project. A filter alone causes
    no fetch and sees those attributes as missing.
    """
    index = _named(table.local_indexes, name)
    if index is None:
        raise unusable_index(f"The table does not have the specified index: {name}")
    held = projected_names(table, index)
    fetch = held is not None and (
        body.get("Select") == "ALL_ATTRIBUTES" or any(path.steps[0] not in held for path in compiled.projection or ())
    )
    return ReadTarget(table, table, index, table.local_indexes.index(index) + 1, fetch)


# --- ranges ---


def range_bounds(hashed: bytes, condition: RangeCondition) -> tuple[bytes, bytes]:
    """The range of a table's row keys that meets the condition, with an exclusive end."""
    first = hashed + encode_sort(*kind_and_content(condition.values[0]))
    match condition.operator:
        case "eq":
            return first, next_key(first)
        case "lt":
            return hashed, first
        case "le":
            return hashed, next_key(first)
        case "gt":
            return next_key(first), prefix_end(hashed)
        case "ge":
            return first, prefix_end(hashed)
        case "begins_with":
            return first, prefix_end(first)
        case "between":
            return first, next_key(hashed + encode_sort(*kind_and_content(condition.values[1])))


def index_range_bounds(hashed: bytes, conditions: tuple[RangeCondition, ...]) -> tuple[bytes, bytes]:
    """Like `range_bounds`, for an index. The conditions follow its range attributes; all but the last are "eq"."""
    *equal, last = conditions
    head = hashed + b"".join(encode_range(*kind_and_content(condition.values[0])) for condition in equal)
    if last.operator == "begins_with":
        prefix = head + encode_range_prefix(*kind_and_content(last.values[0]))
        return prefix, prefix_end(prefix)
    first = head + encode_range(*kind_and_content(last.values[0]))
    match last.operator:
        case "eq":
            return first, prefix_end(first)
        case "lt":
            return head, first
        case "le":
            return head, prefix_end(first)
        case "gt":
            return prefix_end(first), prefix_end(head)
        case "ge":
            return first, prefix_end(head)
        case "between":
            return first, prefix_end(head + encode_range(*kind_and_content(last.values[1])))
