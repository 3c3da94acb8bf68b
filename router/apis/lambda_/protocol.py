"""Lambda's REST-JSON protocol: the method and the path name the operation, and a header names the error."""

import re
from typing import Any, Final
from urllib.parse import parse_qsl, unquote

import orjson

from trizone.api.arns import Arns
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.api.shapes.validation import OperationShape
from trizone.cluster.catalog.mappings import API_PATH, TAGS_PATH
from trizone.dynamo.errors import ApiError
from trizone.router.apis.lambda_.shapes import check_members

CONTENT_TYPE: Final = b"application/json"
BODY_BYTES_MAX: Final = 1 << 19

_MAPPING: Final = f"{API_PATH}/(?P<UUID>[^/]+)"
_TAGS: Final = f"{TAGS_PATH}/(?P<Resource>[^/]+)"
ROUTES: Final = {
    "CreateEventSourceMapping": (b"POST", f"{API_PATH}/?", 202),
    "ListEventSourceMappings": (b"GET", f"{API_PATH}/?", 200),
    "GetEventSourceMapping": (b"GET", _MAPPING, 200),
    "UpdateEventSourceMapping": (b"PUT", _MAPPING, 202),
    "DeleteEventSourceMapping": (b"DELETE", _MAPPING, 202),
    "GetEventSourceMappingStatus": (b"GET", f"{_MAPPING}/status", 200),
    "ListEventSourceMappingFailures": (b"GET", f"{_MAPPING}/failures", 200),
    "ListTags": (b"GET", _TAGS, 200),
    "TagResource": (b"POST", _TAGS, 204),
    "UntagResource": (b"DELETE", _TAGS, 204),
}
"""Each operation's method, path and status. Those for a mapping's status and failures are Trizone's own."""

_STATUSES: Final = {
    "AccessDeniedException": 403,
    "ExpiredTokenException": 403,
    "InvalidSignatureException": 403,
    "MissingAuthenticationTokenException": 403,
    "UnrecognizedClientException": 403,
    "ResourceNotFoundException": 404,
    "UnknownOperationException": 404,
    "ResourceConflictException": 409,
}
_TYPES: Final = {
    "InternalServerError": "ServiceException",
    "LimitExceededException": "InvalidParameterValueException",
    "SerializationException": "InvalidRequestContentException",
    "ServiceUnavailable": "ServiceException",
}
_WITH_CAPITAL_MESSAGE: Final = ("AccessDeniedException", "ResourceNotFoundException", "ServiceException")
_ONLY_MAPPINGS: Final = (
    "Of Lambda, Trizone has only event source mappings. It neither stores nor runs functions: "
    "the setting lambda_endpoint must name another server, which does."
)


class LambdaProtocol:
    """An `ApiProtocol`. It claims every path that begins with a date, as all of Lambda's do."""

    target_prefix = ""

    def resolve(self, request: HttpRequest) -> str | None:
        """Return the operation for the method and path: "" for an unknown one of Lambda, and None for another API."""
        if request.method in (b"OPTIONS", b"HEAD") or not re.match(rb"/20\d\d-\d\d-\d\d/", request.target):
            return None
        path = request.target.decode("latin-1").partition("?")[0]
        matches = (
            name for name, route in ROUTES.items() if route[0] == request.method and re.fullmatch(route[1], path)
        )
        return next(matches, "")

    def decode(self, request: HttpRequest, shape: OperationShape) -> dict[str, Any]:
        # Even a page of this machine, which may use tables: a mapping outlives the page, and makes a router call code.
        if request.method != b"GET" and (b"origin" in request.headers or b"sec-fetch-site" in request.headers):
            raise ApiError("AccessDeniedException", "Web pages cannot change event source mappings.")
        name = _name(shape)
        path, _, query = request.target.decode("latin-1").partition("?")
        route = re.fullmatch(ROUTES[name][1], path)
        assert route is not None
        members = _of_body(request.body) if request.method in (b"POST", b"PUT") else _of_query(query)
        members |= {member: unquote(text) for member, text in route.groupdict().items()}
        check_members(name, members)
        return members

    def encode(self, result: bytes, shape: OperationShape, request_id: str) -> HttpResponse:
        status = ROUTES[_name(shape)][2]
        return HttpResponse(status, b"" if status == 204 else result, request_id, CONTENT_TYPE)

    def encode_error(self, error: ApiError, request_id: str, _arns: Arns) -> HttpResponse:
        kind = _TYPES.get(error.type, error.type)
        message = _ONLY_MAPPINGS if kind == "UnknownOperationException" else error.message
        body = {
            "__type": kind,
            "Type": "Service" if error.status >= 500 else "User",
            "Message" if kind in _WITH_CAPITAL_MESSAGE else "message": message,
        }
        line = f"x-amzn-errortype: {kind}\r\n".encode()
        return HttpResponse(_STATUSES.get(kind, error.status), orjson.dumps(body), request_id, CONTENT_TYPE, line)


def _name(shape: OperationShape) -> str:
    """Return the operation's name without its prefix "lambda:"."""
    return shape.operation.partition(":")[2]


def _of_body(text: bytes) -> dict[str, Any]:
    if len(text) > BODY_BYTES_MAX:
        raise ApiError("RequestTooLargeException", f"A request may have {BODY_BYTES_MAX:,} bytes.", status=413)
    try:
        body = orjson.loads(text or b"{}")
    except orjson.JSONDecodeError:
        body = None
    if not isinstance(body, dict):
        raise ApiError("InvalidRequestContentException", "The request's body is not a JSON object.")
    return body


def _of_query(query: str) -> dict[str, Any]:
    members: dict[str, Any] = {}
    for name, value in parse_qsl(query, keep_blank_values=True):
        if name == "tagKeys":
            members.setdefault("TagKeys", []).append(value)
        elif name == "MaxItems" and re.fullmatch("-?[0-9]{1,9}", value):
            members[name] = int(value)
        elif not name.lower().startswith(("x-", "tagkeys")):  # SDKs add x-id, and presigned requests X-Amz-Date
            members[name] = value
    return members
