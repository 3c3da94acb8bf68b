"""Evaluates a condition or filter on an item.

In the tree, a `Value` holds a *slot*, an index into the request's `values`. A *predicate* is a condition without AND,
OR and NOT: a function of its operands' values, which are None where an attribute is missing. Values are canonical, so
equal ones are equal dicts.
"""

from collections.abc import Callable, Sequence
from typing import Any

from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.operands import begins_with, contains, value_of
from trizone.dynamo.values import AttributeValue, ItemView, compare

type Predicate = tuple[Callable[..., bool], tuple[tree.Operand, ...]]
"""A function, and the operands whose values it takes."""

type _Found = AttributeValue | None


def holds(node: tree.Condition, item: ItemView, values: Sequence[AttributeValue]) -> bool:
    """Whether the condition holds for an item, empty where there is none. `values` are the request's, by slot.

    Never fails. An attribute that is missing, or of a type that the operator does not compare, makes a comparison
    false: all but `<>`, which is the opposite of `=`.
    """
    if type(node) is tree.And:
        return holds(node.left, item, values) and holds(node.right, item, values)
    if type(node) is tree.Or:
        return holds(node.left, item, values) or holds(node.right, item, values)
    if type(node) is tree.Not:
        return not holds(node.condition, item, values)
    test, operands = predicate_of(node)
    return test(*[value_of(operand, item, values) for operand in operands])


def predicate_of(node: tree.Condition) -> Predicate:
    """Return the meaning of a condition that is no AND, OR or NOT."""
    return _PREDICATES[type(node)](node)


def _exists(value: _Found) -> bool:
    return value is not None


def _is_missing(value: _Found) -> bool:
    return value is None


def _equal(left: _Found, right: _Found) -> bool:
    return left is not None and left == right


def _unequal(left: _Found, right: _Found) -> bool:
    return left is None or left != right


def _in_order(*orders: int) -> Callable[[_Found, _Found], bool]:
    """Return a test of whether `compare` gives one of these results."""
    return lambda left, right: left is not None and right is not None and compare(left, right) in orders


_at_most, _at_least = _in_order(-1, 0), _in_order(0, 1)


def _between(value: _Found, low: _Found, high: _Found) -> bool:
    return _at_least(value, low) and _at_most(value, high)


def _is_among(value: _Found, *choices: _Found) -> bool:
    return value is not None and value in choices


def _has_type(value: _Found, name: _Found) -> bool:
    # A value's only key is its type, such as "N".
    return value is not None and name is not None and name.get("S") in value


def _begins_with(value: _Found, prefix: _Found) -> bool:
    return value is not None and prefix is not None and begins_with(value, prefix)


def _contains(container: _Found, member: _Found) -> bool:
    return container is not None and member is not None and contains(container, member)


_COMPARISONS = {"=": _equal, "<>": _unequal, "<": _in_order(-1), "<=": _at_most, ">": _in_order(1), ">=": _at_least}

# A dispatch table, since `match` is several times slower.
_PREDICATES: dict[type[Any], Callable[[Any], Predicate]] = {
    tree.Compare: lambda node: (_COMPARISONS[node.operator], (node.left, node.right)),
    tree.Between: lambda node: (_between, (node.operand, node.low, node.high)),
    tree.In: lambda node: (_is_among, (node.operand, *node.choices)),
    tree.AttributeExists: lambda node: (_exists, (node.path,)),
    tree.AttributeNotExists: lambda node: (_is_missing, (node.path,)),
    tree.AttributeType: lambda node: (_has_type, (node.operand, node.type)),
    tree.BeginsWith: lambda node: (_begins_with, (node.operand, node.prefix)),
    tree.Contains: lambda node: (_contains, (node.operand, node.member)),
}
