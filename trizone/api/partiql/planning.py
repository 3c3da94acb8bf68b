"""Plans a PartiQL statement's access path: one item by its key, the rows of some partition keys, or a scan.

A condition refers to each value by its *slot*, an index into the request's `values`. As in DynamoDB's KeySchema,
`keys.hash` names the attributes of the partition key, and `keys.range` those of the sort key.
"""

from collections.abc import Sequence
from functools import cmp_to_key

import msgspec

from trizone.api.partiql.statements import OrderKey, Select
from trizone.dynamo.errors import validation
from trizone.dynamo.expressions import tree
from trizone.dynamo.table import KeySchema
from trizone.dynamo.values import AttributeValue, Item, compare

_RANGE_OPERATORS = ("=", "<", "<=", ">", ">=")
OVERLAP = "Overlapping conditions with range keys are not supported in where clause"


class ReadPlan(msgspec.Struct, frozen=True):
    """The rows that a SELECT evaluates.

    `ranges` are key conditions, one partition key each, read in order; a scan has none. Rows must also match `filter`.
    With `keyed_filter`, the filter is the WHERE clause without its key conditions. Otherwise it is the whole clause.
    """

    ranges: tuple[tree.Condition, ...] = ()
    filter: tree.Condition | None = None
    reverse: bool = False
    keyed_filter: bool = False


class Branch(msgspec.Struct, frozen=True):
    """One alternative of a condition: its partition key values and its remaining conditions."""

    hashes: tuple[tuple[tree.Operand, ...], ...]  # the partition keys, each with one value per attribute
    range: tuple[tree.Condition, ...]  # the key conditions on the sort key
    rest: tuple[tree.Condition, ...]


# --- the one item of a write or read ---


def item_key(
    where: tree.Condition | None, values: Sequence[AttributeValue], keys: KeySchema
) -> tuple[Item, tree.Condition | None] | None:
    """Split `where` into a complete key and the remaining condition; None if it does not give a complete key."""
    rest = list(tree.parts_of(where, tree.And))
    key: Item = {}
    for name in keys.attributes:
        if (operand := _take_equated(rest, name)) is None:
            return None
        key[name] = values[operand.slot]
    return key, conjunction_of(rest)


# --- the rows of a SELECT ---


def plan_select(select: Select, values: Sequence[AttributeValue], keys: KeySchema) -> ReadPlan:
    """Plan which rows to read of a table or index with these keys. Raises ValidationException."""
    if select.where is None:
        if select.order:
            raise validation("Must have WHERE clause in the statement when using ORDER BY clause.")
        return ReadPlan()
    reading = _read_by_key(select.where, values, keys) or ReadPlan(filter=select.where)
    return _ordered(reading, select.order, values, keys) if select.order else reading


def _read_by_key(where: tree.Condition, values: Sequence[AttributeValue], keys: KeySchema) -> ReadPlan | None:
    """Return a plan that reads by partition key, or None if the condition needs a scan.

    Either the condition itself gives the partition keys, or it requires an OR whose alternatives all do.
    """
    branch = _branch(where, keys)
    if branch is not None:
        ranges = [
            conjunction_of([*_equalities(keys, each), *branch.range]) for each in _distinct(branch.hashes, values)
        ]
        return ReadPlan(_conditions(ranges), conjunction_of(branch.rest), keyed_filter=True)
    for node in tree.parts_of(where, tree.And):
        branches = [_branch(part, keys) for part in tree.parts_of(node, tree.Or)] if isinstance(node, tree.Or) else []
        found = [branch for branch in branches if branch is not None]
        if found and len(found) == len(branches):
            return ReadPlan(_union(found, values, keys), where)
    return None


def _branch(condition: tree.Condition, keys: KeySchema) -> Branch | None:
    """Split the condition into a key condition and the rest. Return None unless it gives a whole partition key."""
    rest = list(tree.parts_of(condition, tree.And))
    equal: list[tree.Operand] = []
    for name in keys.hash:
        if (operand := _take_equated(rest, name)) is None:
            return _branch_of_in(rest, keys) if len(keys.hash) == 1 else None
        equal.append(operand)
    taken = _range(rest, keys)
    return Branch((tuple(equal),), taken, tuple(rest))


def _branch_of_in(rest: list[tree.Condition], keys: KeySchema) -> Branch | None:
    """Return the branch for a `partition_key IN [...]` among the conditions, or None. Modifies `rest`."""
    path = tree.Path((keys.hash[0],))
    for node in rest:
        if isinstance(node, tree.In) and node.operand == path and all(map(_is_value, node.choices)):
            rest.remove(node)
            partition_keys = tuple([(choice,) for choice in node.choices])
            sort_conditions = _range(rest, keys)
            return Branch(partition_keys, sort_conditions, tuple(rest))
    return None


def _range(rest: list[tree.Condition], keys: KeySchema) -> tuple[tree.Condition, ...]:
    """Remove the key conditions on the sort key from `rest` and return them: equalities, then at most one other."""
    taken: list[tree.Condition] = []
    for name in keys.range:
        found = next((node for node in rest if equated(node, name) is not None), None)
        last = found is None  # without an equality on this attribute, later ones cannot narrow the range
        if found is None:
            found = next((node for node in rest if is_range_of(node, name)), None)
        if found is not None:
            rest.remove(found)
            taken.append(found)
        if last:
            break
    return tuple(taken)


def _union(branches: Sequence[Branch], values: Sequence[AttributeValue], keys: KeySchema) -> tuple[tree.Condition, ...]:
    """Return ranges that cover the rows of all branches, each row once. Filter them by the whole condition."""
    by_hash: dict[bytes, tuple[tuple[tree.Operand, ...], list[Branch]]] = {}
    for branch in branches:
        for hashes in branch.hashes:
            _, same_key = by_hash.setdefault(_identity(hashes, values), (hashes, []))
            same_key.append(branch)
    ranges = []
    for hashes, several in by_hash.values():
        _check_overlap(several, keys)
        # If several branches share a partition key, read all its rows once, and leave the sort key to the filter.
        narrow = several[0].range if len(several) == 1 else ()
        ranges.append(conjunction_of([*_equalities(keys, hashes), *narrow]))
    return _conditions(ranges)


def _check_overlap(branches: Sequence[Branch], keys: KeySchema) -> None:
    """Refuse, as DynamoDB does, a branch with a sort key range next to one that has only other conditions."""
    if len(branches) < 2 or not any(branch.range for branch in branches):
        return
    for branch in branches:
        if branch.rest and not branch.range and not set(keys.range) & tree.attributes_of(*branch.rest):
            raise validation(OVERLAP)


# --- ORDER BY ---


def _ordered(
    reading: ReadPlan, order: Sequence[OrderKey], values: Sequence[AttributeValue], keys: KeySchema
) -> ReadPlan:
    """Validate an ORDER BY clause, and return the plan with the order of ranges and the direction that it asks for."""
    non_key = next((key.attribute for key in order if key.attribute not in keys.attributes), None)
    if non_key is not None:
        raise validation(f"Variable reference {non_key} in ORDER BY clause must be part of the primary key")
    if not reading.ranges:
        raise validation(
            "Must have at least one non-optional hash key condition in WHERE clause when using ORDER BY clause."
        )
    by_hash = next((key for key in order if key.attribute in keys.hash), None)
    if by_hash is None and len(reading.ranges) > 1:
        raise validation(
            "Must have hash key in ORDER BY clause when more than one hash key condition specified in WHERE clause."
        )
    ranges = reading.ranges
    if by_hash is not None and len(ranges) > 1:
        ranges = sorted_by_partition_key(ranges, values, by_hash)
    reverse = any(key.descending for key in order if key.attribute in keys.range)
    return msgspec.structs.replace(reading, ranges=ranges, reverse=reverse)


def sorted_by_partition_key(
    ranges: Sequence[tree.Condition], values: Sequence[AttributeValue], by: OrderKey
) -> tuple[tree.Condition, ...]:
    """Sort the ranges by their values of one partition key attribute."""

    def value(condition: tree.Condition) -> AttributeValue:
        operand = next(filter(None, (equated(node, by.attribute) for node in tree.parts_of(condition, tree.And))))
        return values[operand.slot]

    def compared(left: tree.Condition, right: tree.Condition) -> int:
        return compare(value(left), value(right)) or 0

    return tuple(sorted(ranges, key=cmp_to_key(compared), reverse=by.descending))


# --- splitting and joining conditions ---


def conjunction_of(conditions: Sequence[tree.Condition]) -> tree.Condition | None:
    """Join the conditions with AND. Return None if there are none."""
    whole: tree.Condition | None = None
    for condition in conditions:
        whole = condition if whole is None else tree.And(whole, condition)
    return whole


def _take_equated(conditions: list[tree.Condition], name: str) -> tree.Value | None:
    """Remove the first condition that equates the attribute with a value, and return that value."""
    for node in conditions:
        if (operand := equated(node, name)) is not None:
            conditions.remove(node)
            return operand
    return None


def equated(node: tree.Condition, name: str) -> tree.Value | None:
    """Return the value if the condition is `name = value` or `value = name`, and otherwise None."""
    if isinstance(node, tree.Compare) and node.operator == "=":
        for one, other in ((node.left, node.right), (node.right, node.left)):
            if isinstance(other, tree.Value) and isinstance(one, tree.Path) and one.steps == (name,):
                return other
    return None


def is_range_of(node: tree.Condition, name: str) -> bool:
    """Return whether the condition on this attribute can be expressed as a key range."""
    path = tree.Path((name,))
    match node:
        case tree.Compare(operator, left, right):
            return operator in _RANGE_OPERATORS and (
                (left == path and _is_value(right)) or (right == path and _is_value(left))
            )
        case tree.Between(operand, low, high):
            return operand == path and _is_value(low) and _is_value(high)
        case tree.BeginsWith(operand, prefix):
            return operand == path and _is_value(prefix)
    return False


def _is_value(operand: tree.Operand) -> bool:
    return isinstance(operand, tree.Value)


def _equalities(keys: KeySchema, hashes: Sequence[tree.Operand]) -> list[tree.Condition]:
    """Return the conditions that select one partition key."""
    return [tree.Compare("=", tree.Path((name,)), value) for name, value in zip(keys.hash, hashes, strict=True)]


def _distinct(
    hashes: Sequence[tuple[tree.Operand, ...]], values: Sequence[AttributeValue]
) -> list[tuple[tree.Operand, ...]]:
    """Return the partition keys in order, without duplicates."""
    found: dict[bytes, tuple[tree.Operand, ...]] = {}
    for each in hashes:
        found.setdefault(_identity(each, values), each)
    return list(found.values())


def _identity(hashes: Sequence[tree.Operand], values: Sequence[AttributeValue]) -> bytes:
    """Encode the values of a partition key, so that equal keys have equal bytes."""
    return msgspec.json.encode([values[operand.slot] for operand in hashes if isinstance(operand, tree.Value)])


def _conditions(ranges: Sequence[tree.Condition | None]) -> tuple[tree.Condition, ...]:
    return tuple([condition for condition in ranges if condition is not None])
