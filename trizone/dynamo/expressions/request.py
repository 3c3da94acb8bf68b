"""Compiles an operation's expressions or legacy parameters, and checks which parameters may be combined."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from trizone.dynamo.errors import request_validation
from trizone.dynamo.expressions.compile import Compiled, compile_expressions
from trizone.dynamo.expressions.legacy import ValueSlots, compile_key_conditions, compile_legacy


class _Parameters(NamedTuple):
    expressions: tuple[str, ...]
    legacy: tuple[str, ...]


_WRITE = _Parameters(("ConditionExpression",), ("Expected", "ConditionalOperator"))

_OPERATIONS = {
    "GetItem": _Parameters(("ProjectionExpression",), ("AttributesToGet",)),
    "PutItem": _WRITE,
    "DeleteItem": _WRITE,
    "UpdateItem": _Parameters(
        ("UpdateExpression", "ConditionExpression"), ("AttributeUpdates", "Expected", "ConditionalOperator")
    ),
    "Query": _Parameters(
        ("ProjectionExpression", "FilterExpression", "KeyConditionExpression"),
        ("AttributesToGet", "QueryFilter", "ConditionalOperator", "KeyConditions"),
    ),
    "Scan": _Parameters(
        ("ProjectionExpression", "FilterExpression"), ("AttributesToGet", "ScanFilter", "ConditionalOperator")
    ),
    "SearchVectors": _Parameters(("ProjectionExpression", "SearchConditionExpression"), ()),
}

_LEGACY = frozenset(name for known in _OPERATIONS.values() for name in known.legacy)
_ALL = _LEGACY.union(
    ("ExpressionAttributeNames", "ExpressionAttributeValues"),
    *(known.expressions for known in _OPERATIONS.values()),
)


def compile_request(operation: str, parameters: Mapping[str, Any]) -> Compiled:
    """Checks and compiles the expressions or legacy parameters of a request, or of a member of a batch or transaction.

    `operation` is GetItem, PutItem, DeleteItem, UpdateItem, Query, Scan or SearchVectors; the members of
    TransactWriteItems are checked as the single operation (a ConditionCheck as DeleteItem). `parameters` is the request
    as decoded from JSON, of the right JSON types already. Raises a ValidationException with DynamoDB's text.
    """
    if _ALL.isdisjoint(parameters):
        return _NOTHING
    known = _OPERATIONS[operation]
    used = [name for name in known.expressions if parameters.get(name) is not None]
    legacy = [] if _LEGACY.isdisjoint(parameters) else [n for n in known.legacy if parameters.get(n) is not None]
    if legacy:
        check_together(used, legacy)
    _check_placeholders(known, used, parameters)
    if not used:
        return _compile_legacy(parameters) if legacy else _NOTHING
    compiled = compile_expressions(
        condition=parameters.get("ConditionExpression"),
        filter=parameters.get("FilterExpression"),
        update=parameters.get("UpdateExpression"),
        projection=parameters.get("ProjectionExpression"),
        key_condition=parameters.get("KeyConditionExpression"),
        search_condition=parameters.get("SearchConditionExpression"),
        names=parameters.get("ExpressionAttributeNames"),
        values=parameters.get("ExpressionAttributeValues"),
    )
    # The only legacy parameter that `check_together` allows beside expressions is KeyConditions.
    return _with_key_conditions(compiled, parameters["KeyConditions"]) if legacy else compiled


_NOTHING = Compiled()


def check_together(used: list[str], legacy: list[str]) -> None:
    """Raises a ValidationException if a request mixes expressions (`used`) and legacy parameters (`legacy`). The only
    exception is KeyConditions in place of a KeyConditionExpression.
    """
    if not used or (legacy == ["KeyConditions"] and "KeyConditionExpression" not in used):
        return
    if "KeyConditionExpression" not in used:
        legacy = [name for name in legacy if name != "KeyConditions"]
    raise request_validation(
        "Can not use both expression and non-expression parameters in the same request: "
        f"Non-expression parameters: {{{', '.join(legacy)}}} Expression parameters: {{{', '.join(used)}}}"
    )


def _check_placeholders(known: _Parameters, used: list[str], parameters: Mapping[str, Any]) -> None:
    """Refuse names without any expression, and values without an expression that could use them."""
    if not used and parameters.get("ExpressionAttributeNames") is not None:
        raise request_validation("ExpressionAttributeNames can only be specified when using expressions")
    if used not in ([], ["ProjectionExpression"]) or parameters.get("ExpressionAttributeValues") is None:
        return
    # GetItem, whose only expression is a projection, has no ExpressionAttributeValues parameter.
    if known.expressions != ("ProjectionExpression",):
        raise request_validation("ExpressionAttributeValues can only be specified when using expressions")


def _compile_legacy(parameters: Mapping[str, Any]) -> Compiled:
    filter_ = parameters.get("QueryFilter")
    return compile_legacy(
        expected=parameters.get("Expected"),
        filter=parameters.get("ScanFilter") if filter_ is None else filter_,
        conditional_operator=parameters.get("ConditionalOperator"),
        attribute_updates=parameters.get("AttributeUpdates"),
        attributes_to_get=parameters.get("AttributesToGet"),
        key_conditions=parameters.get("KeyConditions"),
    )


def _with_key_conditions(compiled: Compiled, conditions: Mapping[str, Any]) -> Compiled:
    """Add legacy KeyConditions to a Query's compiled expressions. Their values follow the existing ones."""
    slots = ValueSlots(compiled.values)
    return Compiled(
        filter=compiled.filter,
        projection=compiled.projection,
        key_condition=compile_key_conditions(conditions, slots),
        filter_attributes=compiled.filter_attributes,
        nested_attributes=compiled.nested_attributes,
        values=slots.values,
    )
