"""Evaluates a condition or filter on an item.

In the tree, a `Value` holds a *slot*, an index into the request's `values`. `value_of` and `value_at` return None for a
missing attribute. Values are canonical, so equal ones are equal dicts.
"""

from collections.abc import Callable, Sequence
from operator import ge, gt, le, lt
from typing import Any

from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.operands import begins_with, contains, value_at, value_of
from trizone.dynamo.values import AttributeValue, ItemView, compare, equal

type _Values = Sequence[AttributeValue]

_ORDER: dict[str, Callable[[int, int], bool]] = {"<": lt, "<=": le, ">": gt, ">=": ge}


def holds(node: tree.Condition, item: ItemView, values: Sequence[AttributeValue]) -> bool:
    """Whether the condition holds for an item, empty where there is none. `values` are the request's, by slot.

    Never fails. An attribute that is missing, or of a type that the operator does not compare, makes a comparison
    false: all but `<>`, which is the opposite of `=`.
    """
    return _HOLDS[type(node)](node, item, values)


def _and(node: tree.And, item: ItemView, values: _Values) -> bool:
    left, right = node.left, node.right
    return _HOLDS[type(left)](left, item, values) and _HOLDS[type(right)](right, item, values)


def _or(node: tree.Or, item: ItemView, values: _Values) -> bool:
    left, right = node.left, node.right
    return _HOLDS[type(left)](left, item, values) or _HOLDS[type(right)](right, item, values)


def _not(node: tree.Not, item: ItemView, values: _Values) -> bool:
    condition = node.condition
    return not _HOLDS[type(condition)](condition, item, values)


def _exists(node: tree.AttributeExists, item: ItemView, _values: _Values) -> bool:
    return value_at(item, node.path.steps) is not None


def _not_exists(node: tree.AttributeNotExists, item: ItemView, _values: _Values) -> bool:
    return value_at(item, node.path.steps) is None


def _compare(node: tree.Compare, item: ItemView, values: _Values) -> bool:
    first, second = node.left, node.right  # mostly a path and a value, which take fewer calls this way
    left = value_at(item, first.steps) if type(first) is tree.Path else value_of(first, item, values)
    right = values[second.slot] if type(second) is tree.Value else value_of(second, item, values)
    if node.operator == "=":
        return left is not None and left == right
    if node.operator == "<>":
        return left is None or left != right
    return _ordered(node.operator, left, right)


def _ordered(operator: str, left: AttributeValue | None, right: AttributeValue | None) -> bool:
    if left is None or right is None:
        return False
    order = compare(left, right)
    return order is not None and _ORDER[operator](order, 0)


def _between(node: tree.Between, item: ItemView, values: _Values) -> bool:
    value = value_of(node.operand, item, values)
    low, high = value_of(node.low, item, values), value_of(node.high, item, values)
    return _ordered(">=", value, low) and _ordered("<=", value, high)


def _in(node: tree.In, item: ItemView, values: _Values) -> bool:
    value = value_of(node.operand, item, values)
    if value is None:
        return False
    choices = [value_of(choice, item, values) for choice in node.choices]
    return any(choice is not None and equal(value, choice) for choice in choices)


def _type(node: tree.AttributeType, item: ItemView, values: _Values) -> bool:
    value, name = value_of(node.operand, item, values), value_of(node.type, item, values)
    # A value's only key is its type, such as "N".
    return value is not None and name is not None and name.get("S") in value


def _begins_with(node: tree.BeginsWith, item: ItemView, values: _Values) -> bool:
    value, prefix = value_of(node.operand, item, values), value_of(node.prefix, item, values)
    return value is not None and prefix is not None and begins_with(value, prefix)


def _contains(node: tree.Contains, item: ItemView, values: _Values) -> bool:
    container, member = value_of(node.operand, item, values), value_of(node.member, item, values)
    return container is not None and member is not None and contains(container, member)


# A dispatch table: a filter runs for every scanned item, and `match` is several times slower.
_HOLDS: dict[type[Any], Callable[[Any, ItemView, _Values], bool]] = {
    tree.And: _and,
    tree.Or: _or,
    tree.Not: _not,
    tree.Compare: _compare,
    tree.Between: _between,
    tree.In: _in,
    tree.AttributeExists: _exists,
    tree.AttributeNotExists: _not_exists,
    tree.AttributeType: _type,
    tree.BeginsWith: _begins_with,
    tree.Contains: _contains,
}
