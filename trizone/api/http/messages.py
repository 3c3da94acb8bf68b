"""Defines the requests and responses that the HTTP server exchanges with its handler, such as a router's gateway.

It also answers the requests that belong to no API, such as the health check `GET /`.
"""

import hashlib
import re
from collections.abc import Callable, Mapping

import msgspec

from trizone.api.http.landing_page import is_browser, landing_page
from trizone.dynamo.errors import ApiError
from trizone.dynamo.reasons import REASON_HEADER

JSON = b"application/x-amz-json-1.0"
HTML = b"text/html; charset=utf-8"
TEXT = b"text/plain"
CLUSTER_HEADER = "x-trizone-cluster"
HEALTH_HEADER = "x-trizone-health"
"""Asks for status 200 from `GET /` even where the router imitates DynamoDB Local."""
IGNORE_INDEX_BUILDS_HEADER = "x-trizone-ignore-index-builds"
"""Asks a router to delete a table that is gaining a global index. `trizone table delete` sends it."""
OWN_REGION_HEADER = "x-trizone-own-region"
"""Asks a router to serve the request in its own region, for whichever region it is signed."""
INVOCATION_ID, ATTEMPT = b"amz-sdk-invocation-id", b"amz-sdk-request"
"""The headers by which SDKs name a call and number its attempts, as in `attempt=1; max=3`."""
PHP_INVOCATION_ID, PHP_RETRIES = b"aws-sdk-invocation-id", b"aws-sdk-retry"
"""The same for AWS's SDK for PHP. It sends the number of earlier attempts and its delay, as in `0/0`."""
_ATTEMPT = re.compile(rb"attempt=([0-9]{1,6})")
_PHP_RETRIES = re.compile(rb"([0-9]{1,6})/")
NOT_FOUND_BODY = b"<UnknownOperationException/>\n"


class HttpRequest(msgspec.Struct):
    """An HTTP request with its complete, decompressed body. Header names are in lower case."""

    method: bytes
    target: bytes
    headers: Mapping[bytes, bytes]
    body: bytes
    sent: bytes | None = None  # the body as received, if it was compressed
    address: str = ""  # of the client, if known
    secure: bool = False  # it came over HTTPS
    waited: float = 0.0  # seconds spent waiting because of overload
    is_refused: bool = False  # the handler must answer that the server is overloaded
    has_left: bool = False  # the client has gone, or has at least stopped sending
    request_id: str = ""  # set by the gateway
    release: Callable[[], None] | None = None  # ends a large body's reservation in `buffers.BodyIntake`
    is_answered: bool = False  # its response is finished, but held back
    is_abandoned: bool = False  # nobody waits for the response: it `has_left`, and any grace time is over

    def leave_intake(self) -> None:
        """Release the memory reserved for the body once the request stops waiting, so that another may be read."""
        if self.release is not None:
            release = self.release
            self.release = None
            release()


def invocation_id_of(headers: Mapping[bytes, bytes]) -> bytes:
    """Return the id that an SDK sends with all attempts of one call, or b""."""
    return headers.get(INVOCATION_ID) or headers.get(PHP_INVOCATION_ID, b"")


def attempt_of(headers: Mapping[bytes, bytes]) -> int:
    """Return the number that an SDK has given this attempt, counted from 1, or 0."""
    if found := _ATTEMPT.search(headers.get(ATTEMPT, b"")):
        return int(found[1])
    found = _PHP_RETRIES.match(headers.get(PHP_RETRIES, b""))
    return int(found[1]) + 1 if found else 0


def may_be_retry(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether an SDK may have sent this request before."""
    if (attempt := headers.get(ATTEMPT)) is not None:
        return b"attempt=1" not in attempt.replace(b" ", b"").split(b";")
    if PHP_RETRIES in headers:
        return attempt_of(headers) != 1
    return bool(invocation_id_of(headers))  # an SDK that does not number its attempts may be on any of them


def is_numbered(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether the request's SDK numbers its attempts."""
    return ATTEMPT in headers or PHP_RETRIES in headers


class HttpResponse(msgspec.Struct):
    """An HTTP response. `lines` are further header lines, each with its CRLF. `closes` ends the connection.

    `is_compressed`: the body already has the coding that the client accepts.
    """

    status: int
    body: bytes
    request_id: str
    content_type: bytes = JSON
    lines: bytes = b""
    closes: bool = False
    is_compressed: bool = False


NO_REPLY = HttpResponse(0, b"", "")
"""Closes the connection in place of a response."""

type Respond = Callable[[HttpResponse], None]
type Handle = Callable[[HttpRequest, Respond], None]


def with_reason(answer: HttpResponse, error: ApiError) -> HttpResponse:
    """Add the header with the error's reason, if it has one, to the response that reports it."""
    if error.reason is not None:
        answer.lines += f"{REASON_HEADER}: {error.reason}\r\n".encode()
    return answer


def cluster_tag(cluster_id: str) -> str:
    """Return the value of `CLUSTER_HEADER`, by which a command recognises its cluster before it signs a request."""
    return hashlib.sha256(cluster_id.encode()).hexdigest()[:16]


def plain_response(received: HttpRequest, request_id: str, console_url: str = "", cluster_id: str = "") -> HttpResponse:
    """Answer a request that is for no API: the health check, an empty body for a CORS preflight, or an error."""
    if received.method == b"GET" and received.target.partition(b"?")[0] == b"/":
        if is_browser(received.headers):
            return HttpResponse(200, landing_page(received.headers, console_url), request_id, HTML)
        line = f"{CLUSTER_HEADER}: {cluster_tag(cluster_id)}\r\n".encode()
        return HttpResponse(200, b"healthy: %b " % received.headers.get(b"host", b"localhost"), request_id, TEXT, line)
    if received.method == b"OPTIONS" and b"origin" in received.headers:
        return HttpResponse(200, b"", request_id, TEXT)
    return HttpResponse(404, b"" if received.method == b"HEAD" else NOT_FOUND_BODY, request_id, TEXT)
