"""Turns the changes of a backfill into batches of statements for BatchExecuteStatement, and reads their errors. Pure.

A statement has the same condition as the change's UpdateItem. Values are always parameters, and names are quoted. A
change whose names do not fit into quotes, or into one statement, is left to its UpdateItem.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from trizone.data_tools.backfill.changes import GuardedChange
from trizone.dynamo.errors import ApiError

BATCH_CHANGES_MAX: Final = 25
BATCH_UNITS_MAX: Final = 100
"""With the old and the new values of items of so many kilobytes, a request stays far below its limit of 16 MB."""
STATEMENT_LENGTH_MAX: Final = 8_192
GUARDED_MAX: Final = 64
"""The statements of a full batch with so many attributes each stay within Trizone's limit on their tokens."""

UNKNOWN_OUTCOME: Final = "InternalServerError"
_ERROR_TYPES: Final = {
    "AccessDenied": "AccessDeniedException",
    "ConditionalCheckFailed": "ConditionalCheckFailedException",
    "ItemCollectionSizeLimitExceeded": "ItemCollectionSizeLimitExceededException",
    "ProvisionedThroughputExceeded": "ProvisionedThroughputExceededException",
    "RequestLimitExceeded": "RequestLimitExceeded",
    "ResourceNotFound": "ResourceNotFoundException",
    "ThrottlingError": "ThrottlingException",
    "TransactionConflict": "TransactionConflictException",
    "ValidationError": "ValidationException",
}
"""By the code of a statement that was not applied, the error that its UpdateItem would have had."""


def in_batches(changes: Iterable[GuardedChange], units_max: float) -> Iterator[list[GuardedChange]]:
    """Group the changes in their order. One that exceeds the units is a batch of its own."""
    batch: list[GuardedChange] = []
    units = 0.0
    for change in changes:
        if len(batch) == BATCH_CHANGES_MAX or (batch and units + change.units > min(units_max, BATCH_UNITS_MAX)):
            yield batch
            batch, units = [], 0.0
        batch.append(change)
        units += change.units
    if batch:
        yield batch


def statement_of(table: str, change: GuardedChange) -> dict[str, Any] | None:
    """Return the member of BatchExecuteStatement that makes the change, or None if no statement should."""
    old, new, key = change.old, change.new, change.key
    all_names = "".join([table, *key, *change.guarded])
    if len(change.guarded) > GUARDED_MAX or '"' in all_names or not all_names.isprintable():
        return None
    actions = []
    parameters = []
    for name in change.names:
        if name in new:
            actions.append(f'SET "{name}" = ?')
            parameters.append(new[name])
        else:
            actions.append(f'REMOVE "{name}"')
    terms = []  # an UPDATE itself requires that its item exists
    for name in (*key, *change.guarded):
        if name in old:
            terms.append(f'"{name}" = ?')
            parameters.append(old[name])
        else:
            terms.append(f'"{name}" IS MISSING')
    text = f'UPDATE "{table}" {" ".join(actions)} WHERE {" AND ".join(terms)}'
    return {"Statement": text, "Parameters": parameters} if len(text) <= STATEMENT_LENGTH_MAX else None


def error_in(response: dict[str, Any]) -> ApiError | None:
    """Return the error in one statement's response, or None if it was applied."""
    if not (error := response.get("Error")):
        return None
    return ApiError(_ERROR_TYPES.get(error.get("Code"), UNKNOWN_OUTCOME), error.get("Message", ""))
