"""Splits a WHERE clause into the reads by key that DynamoDB makes of it.

Each value of an IN list on a key, and each side of an OR that names a key, is a read of its own; AND multiplies them.
DynamoDB scans instead if any read lacks a partition key, has two different conditions on one key, or tests a key in
another way (measured, November 2026: ExtendDB, split.rs). `planning` needs a scan less often, and merges reads.
"""

from collections.abc import Sequence
from itertools import islice, product
from typing import NamedTuple

from trizone.api.partiql.planning import equated, is_range_of
from trizone.dynamo.expressions import tree
from trizone.dynamo.table import KeySchema
from trizone.dynamo.values import AttributeValue

_PRODUCT_MAX = 200
"""The most reads that are kept of an AND, to bound the work. A list this long already exceeds DynamoDB's limit."""


class KeyRead(NamedTuple):
    """The conditions on the partition key and on the sort key, and whether there are others."""

    partition: tree.Condition | None = None
    sort: tree.Condition | None = None
    has_filter: bool = False


class _NeedsScanError(Exception):
    """A read cannot be made by key, whatever the rest of the clause says."""


def key_reads(where: tree.Condition | None, values: Sequence[AttributeValue], keys: KeySchema) -> list[KeyRead]:
    """Return the reads, each with a partition key, or none if DynamoDB scans."""
    try:
        reads = [] if where is None else _split(where, values, keys)
    except _NeedsScanError:
        return []
    return reads if all(read.partition for read in reads) else []


def _split(node: tree.Condition, values: Sequence[AttributeValue], keys: KeySchema) -> list[KeyRead]:
    """Return the reads for a condition. Recurses once per level of brackets, which the parser has limited."""
    if isinstance(node, tree.And):
        reads = [KeyRead()]
        reads_of_parts = (_split(each, values, keys) for each in tree.parts_of(node, tree.And))
        for part in sorted(reads_of_parts, key=len):
            # One read without a partition key forces a scan. Put those first, so that `_PRODUCT_MAX` cannot hide it.
            part.sort(key=lambda read: bool(read.partition))
            reads = [_both(*pair, values) for pair in islice(product(reads, part), _PRODUCT_MAX)]
        return reads
    if isinstance(node, tree.Or):
        reads = [read for each in tree.parts_of(node, tree.Or) for read in _split(each, values, keys)]
        return reads if any(read.partition or read.sort for read in reads) else [KeyRead(has_filter=True)]
    if tree.attributes_of(node).isdisjoint(keys.attributes):
        return [KeyRead(has_filter=True)]
    if isinstance(node, tree.In):
        return [_on_key(tree.Compare("=", node.operand, choice), keys) for choice in node.choices]
    return [_on_key(node, keys)]


def _on_key(node: tree.Condition, keys: KeySchema) -> KeyRead:
    """Return the read for one comparison of a key attribute. Raises _NeedsScanError if it is not a key condition."""
    for name in keys.attributes:
        if (value := equated(node, name)) is not None:
            equality = tree.Compare("=", tree.Path((name,)), value)
            return KeyRead(equality) if name in keys.hash else KeyRead(sort=equality)
    if keys.range and is_range_of(node, keys.range[0]):
        return KeyRead(sort=node)
    raise _NeedsScanError


def _both(one: KeyRead, other: KeyRead, values: Sequence[AttributeValue]) -> KeyRead:
    """Combine two reads with AND. Raises _NeedsScanError if they have different conditions on the same key."""
    for left, right in ((one.partition, other.partition), (one.sort, other.sort)):
        if left and right and _filled(left, values) != _filled(right, values):
            raise _NeedsScanError
    return KeyRead(one.partition or other.partition, one.sort or other.sort, one.has_filter or other.has_filter)


def _filled(condition: tree.Condition, values: Sequence[AttributeValue]) -> list[object]:
    """Return the fields of a key condition for comparison, with each reference to `values` replaced by its value."""
    parts = (getattr(condition, name) for name in condition.__struct_fields__)
    return [values[part.slot] if isinstance(part, tree.Value) else part for part in parts]
