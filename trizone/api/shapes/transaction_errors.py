"""Checks the constraints of TransactWriteItems and TransactGetItems that the service model does not describe."""

from collections.abc import Iterator
from typing import Any

from trizone.api.shapes.errors import constraint_message, constraints_failed, path_of
from trizone.api.shapes.item_errors import TABLE_NAME_OR_ARN, name_constraints, without_value
from trizone.dynamo.errors import ApiError

ACTION_KINDS = {"TransactWriteItems": ("Put", "Update", "Delete", "ConditionCheck"), "TransactGetItems": ("Get",)}

_NO_ACTION = "TransactWriteRequest should contain Delete or Put or Update or ConditionCheck"
# Parts of the messages that DynamoDB reports alone, in their order of precedence.
_CHECKED_FIRST = tuple(
    f"' at '{member}' failed to satisfy constraint: Member must have length"
    for member in ("clientRequestToken", "transactItems")
)


def check_transaction(operation: str, body: dict[str, Any], errors: list[str]) -> None:
    """Check that each action has a kind and a valid table name.

    Raises ValidationException for those failures and for `errors`, the messages of the model's failed constraints.
    """
    if not errors and _names_are_valid(body["TransactItems"]):
        return  # the fast path for a valid request, which builds no messages
    for text in _CHECKED_FIRST:
        for error in errors:
            if text in error:
                raise constraints_failed([without_value(error)])
    own = [
        _name_error(number, kind, name, constraint)
        for number, kind, name in table_names(operation, body)
        for constraint in name_constraints(name)
    ]
    if operation == "TransactWriteItems":
        actions = body.get("TransactItems", ())
        if any(action is not None and action.keys().isdisjoint(ACTION_KINDS[operation]) for action in actions):
            own.append(constraint_message("", "transactItems", _NO_ACTION))
    if own or errors:
        raise constraints_failed(list(dict.fromkeys(own + errors)))


def _names_are_valid(actions: list[dict[str, Any]]) -> bool:
    """Return whether no action is empty and all table names are valid. The actions must satisfy the model."""
    for action in actions:
        for parameters in action.values():
            if not TABLE_NAME_OR_ARN.fullmatch(parameters["TableName"]):
                return False
    return all(actions)


def table_names(operation: str, body: dict[str, Any]) -> Iterator[tuple[int, str, str]]:
    """Yield the position from 1, the kind, and the table's name or ARN of each action that names a table."""
    for number, action in enumerate(body.get("TransactItems", ()), 1):
        if action is None:
            continue
        for kind in ACTION_KINDS[operation]:
            if kind in action and "TableName" in action[kind]:
                yield number, kind, action[kind]["TableName"]


def wrong_region(number: int, kind: str, arn: str) -> ApiError:
    """Return the error for an action that names a table of another region."""
    return constraints_failed([_name_error(number, kind, arn, "Invalid AWS region")])


def _name_error(number: int, kind: str, name: str, constraint: str) -> str:
    return constraint_message(name, path_of(f"transactItems.{number}.member", kind) + ".tableName", constraint)
