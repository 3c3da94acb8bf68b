"""The JSON protocol of AWS: a POST whose X-Amz-Target header names the operation."""

from typing import Any, Final

import orjson

from trizone.api.arns import Arns
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.api.shapes.validation import OperationShape
from trizone.cluster.runtime.json_steps import JsonPieces
from trizone.cluster.runtime.steps import Steps, map_steps, slices
from trizone.dynamo.errors import ApiError, serialization, validation
from trizone.dynamo.throttling import ThrottledError
from trizone.formats.json_size import count_marks, has_more_values

LARGE_BYTES: Final = 32 << 10
"""A larger body is decoded and planned in steps. A batch of 25 items of 1 KB is smaller."""
VALUES_MAX: Final = 3_500_000
"""The most JSON values in a request. A batch of 16 MB whose items are lists of one-digit numbers has 3.4 million."""
MEMBERS_MAX: Final = 100_000
"""The most members in all lists and maps outside items and attribute values.

A transaction of 100 expressions of 4 KB has fewer.
"""


_WITH_CAPITAL_MESSAGE: Final = frozenset(
    {
        "AccessDeniedException",
        "IdempotentParameterMismatchException",
        "SerializationException",
        "TransactionCanceledException",
        "TransactionInProgressException",
    }
)


class JsonProtocol:
    """An `ApiProtocol`. It refuses a body that would cost more to check than the largest valid request."""

    def __init__(self, target_prefix: str) -> None:
        self.target_prefix = target_prefix

    def resolve(self, request: HttpRequest) -> str | None:
        """Return the operation that X-Amz-Target names, or None if the request is not for this API."""
        prefix, _, name = request.headers.get(b"x-amz-target", b"").decode("latin-1").partition(".")
        return name if request.method == b"POST" and prefix == self.target_prefix else None

    def decode(self, request: HttpRequest, _shape: OperationShape) -> dict[str, Any]:
        """Decode a body that is too small to exceed the limits."""
        try:
            body = orjson.loads(request.body)
        except orjson.JSONDecodeError:
            raise serialization("") from None
        if type(body) is not dict:
            raise _not_an_object(body)
        return body

    @staticmethod
    def decode_large(text: bytes, shape: OperationShape, pieces: JsonPieces) -> Steps[dict[str, Any]]:
        """Decode a body of any size in steps, leaving its parts in `pieces`. Raises ApiError."""
        if len(text) > VALUES_MAX:
            marks = yield from map_steps(count_marks, slices(text))  # punctuation, a cheap upper bound on the values
            if sum(marks) > VALUES_MAX and has_more_values(text, VALUES_MAX):
                raise validation(f"The request has more than {VALUES_MAX:,} JSON values; send fewer items at once")
        try:
            body = yield from pieces.decode(text)
        except orjson.JSONDecodeError:
            raise serialization("") from None
        if type(body) is not dict:
            raise _not_an_object(body)
        if len(text) > MEMBERS_MAX and shape.has_more_members(body, MEMBERS_MAX):
            raise validation(f"The request has more than {MEMBERS_MAX:,} names, values, conditions and other members")
        return body

    def encode(self, result: bytes, _shape: OperationShape, request_id: str) -> HttpResponse:
        return HttpResponse(200, result, request_id)

    @staticmethod
    def encode_error(error: ApiError, request_id: str, arns: Arns) -> HttpResponse:
        """Return the response for an error.

        As on DynamoDB, the message's key has a capital in serialization errors and where the service model says so.
        """
        body: dict[str, Any] = {"__type": error.qualified_type}
        if error.message:
            body["Message" if error.type in _WITH_CAPITAL_MESSAGE else "message"] = error.message
        if error.details:
            body["CancellationReasons"] = error.details
        if error.item is not None:
            body["Item"] = error.item
        if isinstance(error, ThrottledError):
            body |= error.reasons_member(arns.table(error.throttle.table))
        return HttpResponse(error.status, orjson.dumps(body), request_id)


def _not_an_object(body: object) -> ApiError:
    return serialization("Start of list found where not expected" if type(body) is list else "")
