"""AWS's Query protocol: a form names the operation and has its members, and the answer is XML."""

import re
from typing import Final

import orjson

from trizone.api.arns import Arns
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.api.shapes.validation import OperationShape
from trizone.dynamo.errors import ApiError

CONTENT_TYPE: Final = b"text/xml"

_TYPES: Final = {
    "AccessDeniedException": ("AccessDenied", 403),
    "ExpiredTokenException": ("ExpiredToken", 403),
    "InvalidSignatureException": ("SignatureDoesNotMatch", 403),
    "MissingAuthenticationTokenException": ("MissingAuthenticationToken", 403),
    "UnrecognizedClientException": ("InvalidClientTokenId", 403),
    "InternalServerError": ("InternalFailure", 500),
    "SerializationException": ("ValidationError", 400),
    "ValidationException": ("ValidationError", 400),
}
_ESCAPES: Final = {"&": "&amp;", "<": "&lt;", ">": "&gt;", "\r": "&#13;"}
_NOT_XML: Final = r"[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]"


class QueryProtocol:
    """The base of an `ApiProtocol`, to which an API adds `decode` and the attributes below."""

    target_prefix = ""
    version: str
    namespace: str
    unknown_action: tuple[str, str]  # the error's code and message

    def resolve(self, request: HttpRequest) -> str | None:
        kind = request.headers.get(b"content-type", b"").lower()
        if request.method != b"POST" or not kind.startswith(b"application/x-www-form-urlencoded"):
            return None
        form = b"&" + request.body
        return _field(form, b"&Action=") if _field(form, b"&Version=") == self.version else None

    def encode(self, result: bytes, shape: OperationShape, request_id: str) -> HttpResponse:
        name = action_of(shape)
        content = _xml({f"{name}Result": orjson.loads(result), "ResponseMetadata": {"RequestId": request_id}})
        return self._response(200, f"{name}Response", content, request_id)

    def encode_error(self, error: ApiError, request_id: str, _arns: Arns) -> HttpResponse:
        code, status = _TYPES.get(error.type, (error.type, error.status))
        message = error.message
        if error.type == "UnknownOperationException":
            code, status = self.unknown_action[0], 400
            message = message or self.unknown_action[1]
        shown = {"Type": "Receiver" if status >= 500 else "Sender", "Code": code, "Message": message}
        shown |= error.details[0] if error.details else {}  # where in a template
        return self._response(status, "ErrorResponse", _xml({"Error": shown, "RequestId": request_id}), request_id)

    def _response(self, status: int, root: str, content: str, request_id: str) -> HttpResponse:
        body = f'<{root} xmlns="{self.namespace}">{content}</{root}>'.encode(errors="replace")
        return HttpResponse(status, body, request_id, CONTENT_TYPE)


def _field(form: bytes, start: bytes) -> str:
    """Return up to 100 characters of the value after `start`, or "" if there is none, without parsing the form."""
    at = form.find(start) + len(start)
    return form[at : at + 100].partition(b"&")[0].decode("latin-1") if at >= len(start) else ""


def action_of(shape: OperationShape) -> str:
    """Return the operation's name without its prefix, such as "cloudformation:"."""
    return shape.operation.partition(":")[2]


def _xml(value: object) -> str:
    """Members that are None are left out. All names are the product's own."""
    match value:
        case dict():
            return "".join(f"<{name}>{_xml(each)}</{name}>" for name, each in value.items() if each is not None)
        case list():
            return "".join(f"<member>{_xml(each)}</member>" for each in value)
        case bool():
            return str(value).lower()
    text = str(value)
    for sign, escape in _ESCAPES.items():
        text = text.replace(sign, escape)
    return text if text.isprintable() else re.sub(_NOT_XML, "\ufffd", text)
