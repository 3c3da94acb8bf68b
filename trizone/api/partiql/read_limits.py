"""Imitates DynamoDB's limits on a PartiQL SELECT by key, and its order of reading.

Trizone could run these statements, but an application that relies on that would fail on AWS. A *read* is one key
condition that DynamoDB derives from the WHERE clause; see `key_reads.py`.

The sources are the measurements of ExtendDB and Floci, September and November 2026.
"""

from collections.abc import Callable, Sequence
from itertools import pairwise

from trizone.api.partiql.key_reads import KeyRead
from trizone.api.partiql.planning import OVERLAP, ReadPlan, sorted_by_partition_key
from trizone.api.partiql.schema_checks import check_condition_types
from trizone.api.partiql.spans import Span
from trizone.api.partiql.statements import OrderKey, Select
from trizone.dynamo.errors import validation
from trizone.dynamo.expressions import tree
from trizone.dynamo.table import KeySchema, Table
from trizone.dynamo.values import AttributeValue

READS_MAX = 50
READS_PER_PAGE = 10
_CHECKED_MAX = 4 * READS_MAX
"""Further reads are not searched for other errors than their number, to bound the work."""

type Bounds = Callable[[tree.Condition], Span]
"""A function that returns the range of encoded keys that a key condition selects."""


def check_reads(
    reads: Sequence[KeyRead],
    values: Sequence[AttributeValue],
    table: Table,
    bounds: Bounds,
) -> None:
    """Raise ValidationException for the first limit that the reads break, in DynamoDB's order."""
    conditions = list(map(_key_condition, reads[:_CHECKED_MAX]))
    for condition in conditions:
        check_condition_types(condition, values, table)
    if len(reads) > 1:
        spans = sorted((start, end) for start, end in map(bounds, conditions) if start < end)
        if any(start < end for (_, end), (start, _) in pairwise(spans)):
            raise validation(OVERLAP)
    if len(reads) > READS_MAX:
        raise validation("Too many decomposed read operations for a given query.")


def plan_in_key_order(
    select: Select, reads: Sequence[KeyRead], values: Sequence[AttributeValue], keys: KeySchema, bounds: Bounds
) -> ReadPlan:
    """Return a plan with one range for each read. They must have passed `check_reads`, or rows may repeat."""
    reverse = any(key.descending for key in select.order if key.attribute in keys.range)
    by_partition_key = next((key for key in select.order if key.attribute in keys.hash), OrderKey(keys.hash[0]))
    # This sort orders the reads within each partition key. The stable sort by partition key below keeps that order.
    ranges = sorted(map(_key_condition, reads), key=bounds, reverse=reverse)
    where = select.where if any(read.has_filter for read in reads) else None
    return ReadPlan(sorted_by_partition_key(ranges, values, by_partition_key), where, reverse)


def _key_condition(read: KeyRead) -> tree.Condition:
    assert read.partition is not None
    return read.partition if read.sort is None else tree.And(read.partition, read.sort)
