"""A key condition against the keys of a table or index: which partition, and which range of sort keys.

Indexes may have up to four partition and four sort key attributes. Every partition key attribute needs `=`; sort key
attributes are used from the first on without a gap, and only the last one used may have another operator than `=`.

`check_key_condition` runs when a Query's expression is compiled, and `resolve_key_condition` once its table is known. A
*slot* is an index into the request's list of values.
"""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Literal

import msgspec

from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions.tree import And, BeginsWith, Between, Compare, Condition, Operand, Path, Value
from trizone.dynamo.item import value_size
from trizone.dynamo.keys import (
    HASH_KEY_SIZE_MAX,
    RANGE_KEY_SIZE_MAX,
    empty_key,
    hash_key_too_large,
    range_key_too_large,
)
from trizone.dynamo.table import KeySchema, ScalarType
from trizone.dynamo.values import AttributeValue

type RangeOperator = Literal["eq", "lt", "le", "gt", "ge", "between", "begins_with"]

_OPERATORS: dict[str, RangeOperator] = {"=": "eq", "<": "lt", "<=": "le", ">": "gt", ">=": "ge"}
_REVERSED: dict[RangeOperator, RangeOperator] = {"eq": "eq", "lt": "gt", "le": "ge", "gt": "lt", "ge": "le"}

PATTERNS_MAX = 256
"""The size of the cache of analysed trees. Applications use few, so each is analysed only once."""


class RangeCondition(msgspec.Struct, frozen=True):
    """A condition on one sort key attribute: one value, or the two bounds of "between"."""

    attribute: str
    operator: RangeOperator
    values: tuple[AttributeValue, ...]


class KeyCondition(msgspec.Struct, frozen=True):
    """Partition key values, and conditions on the sort key attributes in use, all but the last of which are "eq"; both
    in the schema's order."""

    hash: tuple[AttributeValue, ...]
    range: tuple[RangeCondition, ...] = ()


def check_key_condition(tree: Condition) -> None:
    """Raises a ValidationException if the condition is not a valid key condition for any schema."""
    _conditions(tree)


def resolve_key_condition(
    tree: Condition, values: Sequence[AttributeValue], keys: KeySchema, types: Mapping[str, ScalarType], index: str = ""
) -> KeyCondition:
    """The key condition of a Query as values; `types` gives the type of each key attribute.

    `index` is the name of the index that has these keys, if any. Raises a ValidationException with DynamoDB's text.
    """
    given = {
        attribute: RangeCondition(attribute, operator, tuple([values[slot] for slot in slots]))
        for attribute, operator, slots in _conditions(tree)
    }
    if len(given) > (defined := len(keys.hash) + len(keys.range)):
        raise validation(
            f"The number of query conditions ({len(given)}) exceeds the number of key attributes defined in the "
            f"schema ({defined})"
        )
    if len(keys.hash) > 1 or len(keys.range) > 1:
        _check_several(keys, given)
    partition = [_partition_value(name, given, types, index) for name in keys.hash]
    if sum(map(value_size, partition)) > HASH_KEY_SIZE_MAX:
        raise hash_key_too_large()
    return KeyCondition(tuple(partition), _range_conditions(keys, given, types, index))


# --- from the tree to conditions by attribute ---


type _Pattern = tuple[str, RangeOperator, tuple[int, ...]]
"""A condition on an attribute, with the slots of its values."""


@lru_cache(maxsize=PATTERNS_MAX)
def _conditions(tree: Condition) -> tuple[_Pattern, ...]:
    """The conditions that the tree joins with AND, each on another attribute, in the order written."""
    found: dict[str, _Pattern] = {}
    invalid_operator = False
    waiting = [tree]
    while waiting:
        node = waiting.pop()
        if isinstance(node, And):
            waiting += [node.right, node.left]
            continue
        condition = _condition(node)
        if condition is None:
            # Reported after the loop, so that the errors of all other conditions take precedence.
            invalid_operator = True
        elif found.setdefault(condition[0], condition) is not condition:
            raise _refused("KeyConditionExpressions must only contain one condition per key")
    if invalid_operator:
        raise _refused("Invalid operator used in KeyConditionExpression")
    return tuple(found.values())


def _condition(node: Condition) -> _Pattern | None:
    """Return one condition's attribute, operator and slots, or None if keys do not allow its operator."""
    match node:
        case Compare(operator, left, right) if operator != "<>":
            return _comparison(_OPERATORS[operator], left, right)
        case Between(operand, low, high):
            return _headed("BETWEEN", "between", operand, (low, high))
        case BeginsWith(operand, prefix):
            return _headed("begins_with", "begins_with", operand, (prefix,))
    return None


def _refused(text: str) -> ApiError:
    """Return the error for an invalid key condition.

    DynamoDB's texts have had this prefix since 2026 (aws-amplify/amplify-category-api#3531; ExtendDB's path_length.rs
    and semantics/mod.rs, measured in October and November)."""
    return validation(f"Invalid KeyConditionExpression: {text}")


def _comparison(operator: RangeOperator, left: Operand, right: Operand) -> _Pattern:
    _check_operands(left, right)
    if isinstance(left, Path):
        return _attribute(left), operator, _slots(right)
    if isinstance(right, Path):
        return _attribute(right), _REVERSED[operator], _slots(left)
    raise _refused("Invalid condition in KeyConditionExpression: No key attribute specified")


def _headed(name: str, operator: RangeOperator, first: Operand, others: tuple[Operand, ...]) -> _Pattern:
    """A condition whose first operand has to be the attribute."""
    _check_operands(first, *others)
    if not isinstance(first, Path):
        raise _refused(
            f"Invalid condition in KeyConditionExpression: {name} operator must have the key attribute "
            "as its first operand"
        )
    return _attribute(first), operator, _slots(*others)


def _check_operands(*operands: Operand) -> None:
    for operand in operands:
        if not isinstance(operand, (Path, Value)):
            raise _refused("KeyConditionExpressions cannot contain nested operations")
    if sum(isinstance(operand, Path) for operand in operands) > 1:
        raise _refused("Invalid condition in KeyConditionExpression: Multiple attribute names used in one condition")


def _attribute(path: Path) -> str:
    name = path.steps[0]
    if len(path.steps) > 1 or not isinstance(name, str):
        raise _refused("KeyConditionExpressions cannot have conditions on nested attributes")
    return name


def _slots(*operands: Operand) -> tuple[int, ...]:
    return tuple([operand.slot for operand in operands if isinstance(operand, Value)])


# --- against the schema ---


def _check_several(keys: KeySchema, given: Mapping[str, RangeCondition]) -> None:
    """Every key attribute before the last one used needs an equality (messages measured in October 2026: ExtendDB,
    no_hash_equality.rs and legacy_filter.rs).
    """
    equal = {name for name, condition in given.items() if condition.operator == "eq"}
    if open_ := [name for name in keys.hash if name not in equal]:
        raise validation(f"HASH key attributes {', '.join(open_)} must have equality conditions specified in the query")
    last = next((name for name in reversed(keys.range) if name in given), None)
    before = keys.range[: keys.range.index(last)] if last else ()
    if open_ := [name for name in before if name not in equal]:
        raise validation(
            f"RANGE key attributes {', '.join(open_)} must have equality conditions specified in the query because a "
            f"condition is present on key attribute {last}"
        )


def _partition_value(
    name: str, given: Mapping[str, RangeCondition], types: Mapping[str, ScalarType], index: str
) -> AttributeValue:
    condition = given.get(name)
    if condition is None:
        raise _missed(name)
    _check_key_values(condition, types[name], index)
    if condition.operator != "eq":
        raise _not_supported()
    return condition.values[0]


def _range_conditions(
    keys: KeySchema, given: Mapping[str, RangeCondition], types: Mapping[str, ScalarType], index: str
) -> tuple[RangeCondition, ...]:
    """Return the checked conditions on the sort key, in the schema's order."""
    # Every partition key attribute has its condition by now. The rest must be on the first sort key attributes.
    wanted = len(given) - len(keys.hash)
    if not wanted:
        return ()
    for name in keys.range[:wanted]:
        if name not in given:
            raise _missed(name)
    conditions = [given[name] for name in keys.range[:wanted]]
    for condition in conditions:
        _check_key_values(condition, types[condition.attribute], index)
    _check_range_size(conditions)
    return tuple(conditions)


def _check_range_size(conditions: Sequence[RangeCondition]) -> None:
    """The sort key attributes share one size limit, which applies to each bound of the last one."""
    equal = sum([value_size(condition.values[0]) for condition in conditions[:-1]])
    for bound in conditions[-1].values:
        if equal + value_size(bound) > RANGE_KEY_SIZE_MAX:
            raise range_key_too_large()


def _check_key_values(condition: RangeCondition, kind: ScalarType, index: str) -> None:
    for value in condition.values:
        content = value.get(kind)
        if content is None:
            raise validation(
                "One or more parameter values were invalid: Condition parameter type does not match schema type"
            )
        if not content:
            raise empty_key(condition.attribute, kind, index)


def _missed(name: str) -> ApiError:
    return validation(f"Query condition missed key schema element: {name}")


def _not_supported() -> ApiError:
    return validation("Query key condition not supported")
