"""How BatchExecuteStatement reports the error of one statement."""

import orjson

from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import dump

# The error codes of batch members, by the error of the single call.
_CODES = {
    "ConditionalCheckFailedException": "ConditionalCheckFailed",
    "DuplicateItemException": "DuplicateItem",
    "ItemCollectionSizeLimitExceededException": "ItemCollectionSizeLimitExceeded",
    "ProvisionedThroughputExceededException": "ProvisionedThroughputExceeded",
    "RequestLimitExceeded": "RequestLimitExceeded",
    "ResourceNotFoundException": "ResourceNotFound",
    "ThrottlingException": "ThrottlingError",
    "TransactionConflictException": "TransactionConflict",
    "ReplicatedWriteConflictException": "TransactionConflict",  # the model has no code of its own for it
    "AccessDeniedException": "AccessDenied",
    "ValidationException": "ValidationError",
}


def statement_error(error: ApiError) -> bytes:
    """The `Error` of one statement, as JSON."""
    code = _CODES.get(error.type, "InternalServerError")
    item = b"" if error.item is None else b',"Item":' + dump(error.item)
    return b'{"Code":%b,"Message":%b%b}' % (orjson.dumps(code), orjson.dumps(error.message), item)
