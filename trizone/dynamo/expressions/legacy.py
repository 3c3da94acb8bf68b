"""Compiles the legacy parameters, which predate expressions, to the same trees.

Expected, QueryFilter, ScanFilter and KeyConditions map attributes to conditions; AttributeUpdates maps them to actions;
AttributesToGet lists them. Attributes are whole ones here: a dot in a name is part of the name.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Literal

from trizone.dynamo.errors import ApiError, request_validation
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.compile import Compiled
from trizone.dynamo.expressions.projection import paths_of
from trizone.dynamo.expressions.types import ADDABLE, SETS, type_of
from trizone.dynamo.values import AttributeValue, canonical_value, check_attribute_name, compare

_SCALARS = frozenset(["S", "N", "B"])
_COMPARISONS: dict[str, Literal["=", "<>", "<=", "<", ">=", ">"]] = {
    "EQ": "=",
    "NE": "<>",
    "LE": "<=",
    "LT": "<",
    "GE": ">=",
    "GT": ">",
}
_ARGUMENTS = {"NULL": 0, "NOT_NULL": 0, "BETWEEN": 2}
"""How many values an operator takes. The default is one; IN takes one or more."""

_TYPES = {
    "LE": _SCALARS,
    "LT": _SCALARS,
    "GE": _SCALARS,
    "GT": _SCALARS,
    "CONTAINS": _SCALARS | {"BOOL", "NULL"},
    "NOT_CONTAINS": _SCALARS | {"BOOL", "NULL"},
    "BEGINS_WITH": frozenset(["S", "B"]),
    "IN": _SCALARS,
    "BETWEEN": _SCALARS,
}
"""Types of the values of operators that do not take all types (measured, October 2026: ExtendDB, legacy_filter.rs)."""

_NOT_FOR_KEYS = frozenset(["NULL", "NOT_NULL", "NE", "CONTAINS", "NOT_CONTAINS", "IN"])
_LIST_ADDABLE = ADDABLE | {"L"}


def compile_legacy(
    *,
    expected: Mapping[str, Any] | None = None,
    filter: Mapping[str, Any] | None = None,  # noqa: A002
    conditional_operator: str | None = None,
    attribute_updates: Mapping[str, Any] | None = None,
    attributes_to_get: Sequence[str] | None = None,
    key_conditions: Mapping[str, Any] | None = None,
) -> Compiled:
    """Checks and compiles legacy parameters as they came in JSON; `filter` is QueryFilter or ScanFilter.

    Raises a ValidationException with DynamoDB's text.
    """
    _check_conditional_operator(conditional_operator, expected, filter)
    slots = ValueSlots()
    join = tree.Or if conditional_operator == "OR" else tree.And
    return Compiled(
        update=None if attribute_updates is None else _update(attribute_updates, slots),
        condition=_joined(join, [_expected(name, each, slots) for name, each in (expected or {}).items()]),
        key_condition=compile_key_conditions(key_conditions or {}, slots),
        filter=_joined(join, [_condition(name, each, slots) for name, each in (filter or {}).items()]),
        projection=None if attributes_to_get is None else _projection(attributes_to_get),
        filter_attributes=frozenset(filter or ()),
        legacy_filter=True,
        values=slots.values,
    )


class ValueSlots:
    """Collects a request's canonical values. Trees refer to each by its *slot*, its index in `values`."""

    def __init__(self, values: Sequence[AttributeValue] = ()) -> None:
        self.values = list(values)

    def take(self, value: AttributeValue) -> tree.Value:
        """Append a canonical value, and return the tree node that refers to it."""
        self.values.append(value)
        return tree.Value(len(self.values) - 1)


def compile_key_conditions(conditions: Mapping[str, Any], slots: ValueSlots) -> tree.Condition | None:
    """The KeyConditions of a Query as a key condition; None if there are none."""
    compiled = _joined(tree.And, [_condition(name, each, slots) for name, each in conditions.items()])
    for condition in conditions.values():
        if condition["ComparisonOperator"] in _NOT_FOR_KEYS:
            raise _invalid("Attempted conditional constraint is not an indexable operation")
    return compiled


def _invalid(text: str) -> ApiError:
    return request_validation(f"One or more parameter values were invalid: {text}")


def _attribute(name: str) -> tree.Path:
    """The path to a top-level attribute, after validating its name."""
    check_attribute_name(name)
    return tree.Path((name,))


# --- conditions ---


def _check_conditional_operator(
    operator: str | None, expected: Mapping[str, Any] | None, filter_: Mapping[str, Any] | None
) -> None:
    if operator is None:
        return
    if not expected and not filter_:
        raise request_validation("ConditionalOperator cannot be used without Filter or Expected")
    if any(len(conditions) < 2 for conditions in (expected, filter_) if conditions is not None):
        raise request_validation(
            "ConditionalOperator can only be used when Filter or Expected has two or more elements"
        )


def _joined(join: type[tree.And] | type[tree.Or], conditions: Sequence[tree.Condition]) -> tree.Condition | None:
    """The conditions joined into a balanced tree; None if there are none."""
    return tree.balanced(join, conditions) if conditions else None


def _expected(name: str, condition: Mapping[str, Any], slots: ValueSlots) -> tree.Condition:
    """One member of Expected: a condition, or the older pair of Exists and Value."""
    arguments, value = condition.get("AttributeValueList"), condition.get("Value")
    operator, exists = condition.get("ComparisonOperator"), condition.get("Exists")
    if arguments is not None and value is not None:
        raise _invalid(f"Value and AttributeValueList cannot be used together for Attribute: {name}")
    if operator is None:
        if arguments is not None:
            raise _invalid(f"AttributeValueList can only be used with a ComparisonOperator for Attribute: {name}")
        return _existence(name, exists, value, slots)
    if exists is not None:
        raise _invalid(f"Exists and ComparisonOperator cannot be used together for Attribute: {name}")
    if arguments is None and value is None and operator not in ("NULL", "NOT_NULL"):
        raise _invalid(
            f"Value or AttributeValueList must be used with ComparisonOperator: {operator} for Attribute: {name}"
        )
    return _compared(name, operator, arguments if value is None else [value], slots)


def _existence(name: str, exists: bool | None, value: Any, slots: ValueSlots) -> tree.Condition:
    if exists is False:
        if value is not None:
            raise _invalid(f"Value cannot be used when Exists is false for Attribute: {name}")
        return tree.AttributeNotExists(_attribute(name))
    if value is None:
        shown = "null" if exists is None else "true"
        raise _invalid(f"Value must be provided when Exists is {shown} for Attribute: {name}")
    return tree.Compare("=", _attribute(name), slots.take(canonical_value(value)))


def _condition(name: str, condition: Mapping[str, Any], slots: ValueSlots) -> tree.Condition:
    return _compared(name, condition["ComparisonOperator"], condition.get("AttributeValueList"), slots)


def _compared(name: str, operator: str, arguments: Sequence[Any] | None, slots: ValueSlots) -> tree.Condition:
    values = [canonical_value(argument) for argument in arguments or ()]
    _check_arguments(operator, values)
    path = _attribute(name)
    taken = [slots.take(value) for value in values]
    if operator in _COMPARISONS:
        return tree.Compare(_COMPARISONS[operator], path, taken[0])
    match operator:
        case "NULL":
            return tree.AttributeNotExists(path)
        case "NOT_NULL":
            return tree.AttributeExists(path)
        case "BETWEEN":
            return tree.Between(path, taken[0], taken[1])
        case "IN":
            return tree.In(path, tuple(taken))
        case "BEGINS_WITH":
            return tree.BeginsWith(path, taken[0])
        case "CONTAINS":
            return tree.Contains(path, taken[0])
        case _:
            # NOT_CONTAINS is false for a missing attribute, unlike `NOT contains(…)` (Alternator's conditions.cc, whose
            # tests are run against DynamoDB).
            return tree.And(tree.AttributeExists(path), tree.Not(tree.Contains(path, taken[0])))


def _check_arguments(operator: str, values: Sequence[AttributeValue]) -> None:
    count = len(values)
    if (count == 0) if operator == "IN" else (count != _ARGUMENTS.get(operator, 1)):
        raise _invalid(f"Invalid number of argument(s) for the {operator} ComparisonOperator")
    kinds = [type_of(value) for value in values]
    if operator in _TYPES and kinds[0] not in _TYPES[operator]:
        raise _invalid(f"ComparisonOperator {operator} is not valid for {kinds[0]} AttributeValue type")
    if len(set(kinds)) > 1:
        raise _invalid("AttributeValues inside AttributeValueList must be of same type")
    if operator == "BETWEEN" and compare(values[0], values[1]) == 1:
        raise _invalid(
            "The BETWEEN condition was provided a range where the lower bound is greater than the upper bound"
        )


# --- updates and projections ---


def _update(updates: Mapping[str, Any], slots: ValueSlots) -> tree.Update:
    return tuple([_action(name, each, slots) for name, each in updates.items()])


def _action(name: str, update: Mapping[str, Any], slots: ValueSlots) -> tree.Action:
    path, action, given = _attribute(name), update.get("Action") or "PUT", update.get("Value")
    if given is None:
        if action != "DELETE":
            raise _invalid("Only DELETE action is allowed when no attribute value is specified")
        return tree.Remove(path)
    value = canonical_value(given)
    kind = type_of(value)
    if action == "DELETE":
        if kind not in SETS:
            raise _invalid(f"DELETE action with value is not supported for the type {kind}")
        return tree.DeleteFrom(path, slots.take(value), legacy=True)
    if action == "ADD":
        if kind not in _LIST_ADDABLE:
            raise _invalid(f"ADD action is not supported for the type {kind}")
        return tree.Add(path, slots.take(value), legacy=True)
    return tree.Set(path, slots.take(value))


def _projection(names: Sequence[str]) -> tree.Projection:
    seen = set()
    for name in names:
        if name in seen:
            raise _invalid(f"Duplicate value in attribute name: {name}")
        check_attribute_name(name)
        seen.add(name)
    return paths_of(list(names))
