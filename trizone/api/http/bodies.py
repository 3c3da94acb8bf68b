"""Encodes HTTP responses, decompresses requests, and builds the errors that the server sends without a handler.

Functions that return `Steps` are generators that pause between slices of work, so that other requests can run.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from trizone.api.http.content_coding import (
    COMPRESSED_SIZE_MIN,
    FIRST_ACCEPT_ENCODING,
    accepted_coding,
    compress,
    compress_in_steps,
    decompress_in_steps,
)
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.checksum import crc32
from trizone.dynamo.reasons import REASON_HEADER, Reason

REASONS = {
    200: b"OK",
    201: b"Created",
    202: b"Accepted",
    204: b"No Content",
    301: b"Moved Permanently",
    302: b"Found",
    304: b"Not Modified",
    307: b"Temporary Redirect",
    308: b"Permanent Redirect",
    400: b"Bad Request",
    401: b"Unauthorized",
    403: b"Forbidden",
    404: b"Not Found",
    405: b"Method Not Allowed",
    408: b"Request Timeout",
    409: b"Conflict",
    411: b"Length Required",
    412: b"Precondition Failed",
    413: b"Request Entity Too Large",
    414: b"Request-URI Too Long",
    415: b"Unsupported Media Type",
    417: b"Expectation Failed",
    421: b"Misdirected Request",
    424: b"Failed Dependency",
    429: b"Too Many Requests",
    431: b"Request Header Fields Too Large",
    500: b"Internal Server Error",
    501: b"Not Implemented",
    502: b"Bad Gateway",
    503: b"Service Unavailable",
    504: b"Gateway Timeout",
    505: b"HTTP Version Not Supported",
}

_HEAD = (
    b"HTTP/1.1 %d %b\r\n%bcontent-type: %b\r\nx-amzn-requestid: %b\r\nx-amz-crc32: %d\r\ncontent-length: %d\r\n%b\r\n"
)
_HEAD_WITHOUT_TYPE = _HEAD.replace(b"content-type: %b\r\n", b"%b")  # takes the same arguments, with an empty type
_CODING_LINE = b"content-encoding: %b\r\n"
_NO_REQUEST_ID = "TRIZONE".ljust(52, "A")  # as long as a real request id


def encode(answer: HttpResponse, request: Mapping[bytes, bytes], preamble: bytes, lines: bytes) -> tuple[bytes, bytes]:
    """Return the head and body of a response, compressed if the `request` headers accept that.

    As on DynamoDB, the checksum covers the compressed bytes.

    `preamble` and `lines` are the first and the last header lines.
    """
    body = answer.body
    if len(body) >= COMPRESSED_SIZE_MIN:
        accepted = request.get(FIRST_ACCEPT_ENCODING, request.get(b"accept-encoding", b"identity"))
        if accepted != b"identity" and not answer.is_compressed:
            coding = accepted_coding(accepted)
            if coding:
                body = compress(body, coding)
                lines += _CODING_LINE % coding
    head = (_HEAD if answer.content_type else _HEAD_WITHOUT_TYPE) % (
        answer.status,
        REASONS.get(answer.status, b"Error"),
        preamble,
        answer.content_type,
        answer.request_id.encode(),
        crc32(body),
        len(body),
        lines + answer.lines,
    )
    return head, body


def compressed(answer: HttpResponse, request: Mapping[bytes, bytes]) -> Steps[HttpResponse]:
    """Compress a large response in steps ahead of `encode`, if a request with these headers accepts that."""
    coding = accepted_coding(request.get(FIRST_ACCEPT_ENCODING, request.get(b"accept-encoding", b"identity")))
    if coding is None or answer.is_compressed:
        return answer
    body = yield from compress_in_steps(answer.body, coding)
    return replace(answer, body=body, lines=answer.lines + _CODING_LINE % coding, is_compressed=True)


def inflate_request(request: HttpRequest, size_max: int) -> Steps[HttpResponse | None]:
    """Decompress the request's body. Returns the error response if it is invalid or too large.

    DynamoDB accepts gzip and deflate. It returns InternalServerError for invalid data and unknown codings (Alternator's
    server.cc, whose tests are run against DynamoDB).
    """
    inflated = yield from decompress_in_steps(request.body, request.headers[b"content-encoding"], size_max)
    if inflated is None:
        return refusal(500, "The body is not in its content coding.", "InternalServerError")
    if len(inflated) > size_max:
        return too_large()
    request.sent = request.body
    request.body = inflated
    return None


def too_large() -> HttpResponse:
    """Return the response to a request whose body exceeds the size limit."""
    return HttpResponse(413, b"", _NO_REQUEST_ID, content_type=b"")


def refusal(status: int, message: str, type_: str = "SerializationException") -> HttpResponse:
    """Return an error response in DynamoDB's format, for a request that is rejected before it gets a request id."""
    name = "Message" if type_ == "SerializationException" else "message"  # as DynamoDB spells it
    body = b'{"__type":"com.amazon.coral.service#%b","%b":"%b"}' % (type_.encode(), name.encode(), message.encode())
    return HttpResponse(status, body, _NO_REQUEST_ID)


def needs_https() -> bytes:
    """Return the whole response to plain HTTP at a port with TLS."""
    answer = refusal(400, "This port serves HTTPS; begin the endpoint with https://.")
    lines = f"{REASON_HEADER}: {Reason.NEEDS_HTTPS}\r\nconnection: close\r\n"
    return b"".join(encode(answer, {}, b"", lines.encode()))
