"""Answers requests for the AWS services that Trizone does not have, as when AWS_ENDPOINT_URL sends them all here."""

import re
from collections.abc import Container
from typing import Any, Final

import orjson

from trizone.api.arns import Arns
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.api.shapes.validation import OperationShape
from trizone.dynamo.errors import ApiError, unknown_operation

_SCOPE: Final = re.compile(rb"(?:/|%2F)([a-z0-9-]{1,64})(?:/|%2F)aws4_request")
_TARGET: Final = re.compile(rb"[\w.]{1,200}")
_REST_XML: Final = ("cloudfront", "route53")


def other_service(request: HttpRequest, own: Container[str]) -> str:
    """Return the service for which a request or its URL is signed, or "" if that is none or one of the `own`."""
    found = _SCOPE.search(request.headers.get(b"authorization", b"")) or _SCOPE.search(request.target)
    return found[1].decode() if found and found[1].decode() not in own else ""


class OtherServiceProtocol:
    """An `ApiProtocol` without operations. It gives `error` the form that the service's SDK clients read."""

    target_prefix = ""

    def __init__(self, service: str, request: HttpRequest) -> None:
        self._service, self._request = service, request
        target = request.headers.get(b"x-amz-target", b"")
        called = f" ({target.decode()})" if _TARGET.fullmatch(target) else ""
        self.error = ApiError(
            "UnknownOperationException",
            f"This request is for the AWS service {service}{called}, which Trizone does not have. "
            "Give that client another endpoint, or set AWS_ENDPOINT_URL_DYNAMODB in place of AWS_ENDPOINT_URL.",
            status=400 if request.method == b"POST" else 404,
        )

    def resolve(self, _request: HttpRequest) -> str | None:
        return None

    def decode(self, _request: HttpRequest, _shape: OperationShape) -> dict[str, Any]:
        raise unknown_operation()

    def encode(self, _result: bytes, _shape: OperationShape, _request_id: str) -> HttpResponse:
        raise unknown_operation()

    def encode_error(self, error: ApiError, request_id: str, _arns: Arns) -> HttpResponse:
        """Return the error as CBOR, XML or JSON, whichever the service's clients expect.

        The message needs no escapes, because the patterns above have admitted all that a client has chosen.
        """
        headers, members = self._request.headers, {"__type": error.qualified_type, "message": error.message}
        lines = f"x-amzn-errortype: {error.type}\r\n".encode()
        xml = f"<Error><Code>{error.type}</Code><Message>{error.message}</Message></Error>".encode()
        if headers.get(b"smithy-protocol") == b"rpc-v2-cbor":
            # In CBOR, 0xA2 begins a map of two pairs, and 0x79 a text whose length follows in two bytes.
            texts = (text.encode() for pair in members.items() for text in pair)
            kind, body = (
                b"application/cbor",
                b"\xa2" + b"".join(b"\x79" + len(each).to_bytes(2) + each for each in texts),
            )
            lines += b"smithy-protocol: rpc-v2-cbor\r\n"
        elif self._service == "s3":
            kind, body = b"text/xml", xml
        elif self._service == "ec2":
            kind, body = b"text/xml", b"<Response><Errors>%b</Errors></Response>" % xml
        elif self._service in _REST_XML or b"form-urlencoded" in headers.get(b"content-type", b""):
            kind, body = b"text/xml", b"<ErrorResponse>%b</ErrorResponse>" % xml
        else:
            kind, body = b"application/json", orjson.dumps(members)
        return HttpResponse(error.status, b"" if self._request.method == b"HEAD" else body, request_id, kind, lines)
