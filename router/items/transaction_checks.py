"""Transaction validation: errors of the whole request, and errors of single members."""

from collections.abc import Sequence
from typing import Any

from trizone.api.shapes.transaction_errors import table_names, wrong_region
from trizone.dynamo.errors import ApiError, in_current_wording, validation
from trizone.dynamo.expressions.compile import Compiled, check_placeholders
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.reasons import Reason
from trizone.dynamo.values import Item, canonical_item
from trizone.router.tables.table_lookup import TABLE_ARN
from trizone.router.transactions.requests import VALIDATION, Placed, canceled

type Invalid = dict[int, ApiError]
"""Errors of members, by index."""


_EXPRESSIONS = frozenset({"ConditionExpression", "UpdateExpression", "ProjectionExpression"})


def compile_action(operation: str, parameters: dict[str, Any]) -> Compiled:
    """The expressions of an action, checked as for the single `operation`. Raises ApiError.

    Unlike a single operation, an action without an expression may carry placeholders.
    """
    expressions = parameters
    if _EXPRESSIONS.isdisjoint(parameters):
        for placeholders in ("ExpressionAttributeNames", "ExpressionAttributeValues"):
            if parameters.get(placeholders) == {}:
                raise validation(f"{placeholders} must not be empty")
        check_placeholders(parameters.get("ExpressionAttributeNames"), parameters.get("ExpressionAttributeValues"))
        expressions = {}
    try:
        return compile_request(operation, expressions)
    except ApiError as error:
        raise in_current_wording(error) from None


def action_key(parameters: dict[str, Any]) -> Item:
    """The canonical form of an action's key. Raises ApiError."""
    try:
        return canonical_item(parameters["Key"])
    except ApiError as error:
        raise in_current_wording(error) from None


def check_regions(operation: str, body: dict[str, Any], region: str) -> None:
    """Raises ValidationException if an action names a table by the ARN of another region."""
    for number, kind, name in table_names(operation, body):
        if (arn := TABLE_ARN.fullmatch(name)) is not None and arn[1] != region:
            raise wrong_region(number, kind, name)


def check_items_once(members: Sequence[Placed]) -> None:
    """No two members may name one item. Raises ValidationException."""
    if len({(member.table.id, member.row) for member in members}) < len(members):
        raise validation("Transaction request cannot include multiple operations on one item")


def raise_invalid(count: int, invalid: Invalid) -> None:
    """Raise the error for the actions that do not fit their tables, if any of the `count` actions is `invalid`.

    Validation errors cancel the transaction, with a reason for each action. An empty key or another type of error fails
    the request as a whole (DynamoDB's responses, as the dynoxide project captured them in 2026).
    """
    for error in invalid.values():
        if error.reason is Reason.EMPTY_KEY or error.type != "ValidationException":
            raise error
    if invalid:
        raise canceled(
            count, {index: {"Code": VALIDATION, "Message": error.message} for index, error in invalid.items()}
        )
