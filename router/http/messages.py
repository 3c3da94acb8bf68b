"""HTTP requests and responses as the server and the gateway exchange them, and the bodies of errors."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeAlias

import msgspec
import orjson

from trizone.cluster.settings import DEFAULT_ACCOUNT_ID
from trizone.dynamo.errors import ApiError
from trizone.dynamo.throttling import ThrottledError
from trizone.router.http.landing_page import is_browser, landing_page
from trizone.router.tables.table_description import table_arn

JSON = b"application/x-amz-json-1.0"
HTML = b"text/html; charset=utf-8"
TEXT = b"text/plain"
NOT_FOUND_BODY = b"<UnknownOperationException/>\n"


class HttpRequest(msgspec.Struct):
    """An HTTP request with its complete, decompressed body. Header names are in lower case.

    `sent` is the raw body if it differs from `body`. `address` is the client's, or "". `secure` means HTTPS.

    The other fields tell the gateway of overload: the seconds for which the request has `waited`, whether it
    `is_refused`, and whether its client `has_left`. The gateway sets `request_id`.
    """

    method: bytes
    target: bytes
    headers: Mapping[bytes, bytes]
    body: bytes
    sent: bytes | None = None
    address: str = ""
    secure: bool = False
    waited: float = 0.0
    is_refused: bool = False
    has_left: bool = False
    request_id: str = ""
    release: Callable[[], None] | None = None

    def leave_intake(self) -> None:
        """The request no longer waits, so another large body may be read."""
        if self.release is not None:
            release, self.release = self.release, None
            release()


def may_be_retry(headers: Mapping[bytes, bytes]) -> bool:
    """Whether an SDK may have sent this request before. They number their attempts in `amz-sdk-request`."""
    attempt = headers.get(b"amz-sdk-request")
    if attempt is None:
        return b"amz-sdk-invocation-id" in headers
    return b"attempt=1" not in attempt.replace(b" ", b"").split(b";")


class HttpResponse(msgspec.Struct):
    """An HTTP response."""

    status: int
    body: bytes
    request_id: str
    content_type: bytes = JSON


NO_REPLY = HttpResponse(0, b"", "")
"""Closes the connection in place of a response."""

Respond: TypeAlias = Callable[[HttpResponse], None]
Handle: TypeAlias = Callable[[HttpRequest, Respond], None]


_WITH_CAPITAL_MESSAGE = frozenset(
    {
        "AccessDeniedException",
        "IdempotentParameterMismatchException",
        "SerializationException",
        "TransactionCanceledException",
        "TransactionInProgressException",
    }
)


def error_body(error: ApiError, region: str = "us-east-1", account_id: str = DEFAULT_ACCOUNT_ID) -> bytes:
    """The JSON of an error. As on DynamoDB, the message's key is spelled differently for serialization errors and where
    the service model says so.
    """
    body: dict[str, Any] = {"__type": error.qualified_type}
    if error.message:
        body["Message" if error.type in _WITH_CAPITAL_MESSAGE else "message"] = error.message
    if error.reasons:
        body["CancellationReasons"] = error.reasons
    if error.item is not None:
        body["Item"] = error.item
    if isinstance(error, ThrottledError):
        body |= error.reasons_member(table_arn(region, account_id, error.throttle.table))
    return orjson.dumps(body)


def plain_response(received: HttpRequest, request_id: str, console_url: str = "") -> HttpResponse:
    """Handle methods other than POST: the health check, an empty body for a CORS preflight, or an error."""
    if received.method == b"GET" and received.target.partition(b"?")[0] == b"/":
        if is_browser(received.headers):
            return HttpResponse(200, landing_page(received.headers, console_url), request_id, HTML)
        return HttpResponse(200, b"healthy: %b " % received.headers.get(b"host", b"localhost"), request_id, TEXT)
    if received.method == b"OPTIONS" and b"origin" in received.headers:
        return HttpResponse(200, b"", request_id, TEXT)
    return HttpResponse(404, b"" if received.method == b"HEAD" else NOT_FOUND_BODY, request_id, TEXT)
