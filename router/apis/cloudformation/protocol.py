"""CloudFormation's Query protocol: a form names the operation and has its members, and the answer is XML."""

from __future__ import annotations

import re
from typing import Any, Final
from urllib.parse import unquote_to_bytes

import orjson

from trizone.api.arns import Arns
from trizone.api.http.messages import HttpRequest, HttpResponse
from trizone.api.shapes.validation import OperationShape
from trizone.dynamo.errors import ApiError, validation
from trizone.router.apis.cloudformation.shapes import REFUSED, SHAPES

CONTENT_TYPE: Final = b"text/xml"
NAMESPACE: Final = "http://cloudformation.amazonaws.com/doc/2010-05-15/"
FIELDS_MAX: Final = 2_100  # a confirmation may name each of a template's 2,000 resources
FIELD_BYTES_MAX: Final = 1 << 14
FORM_BYTES_MAX: Final = 1 << 18
"""Both without the template."""

_TYPES: Final = {
    "AccessDeniedException": ("AccessDenied", 403),
    "ExpiredTokenException": ("ExpiredToken", 403),
    "InvalidSignatureException": ("SignatureDoesNotMatch", 403),
    "MissingAuthenticationTokenException": ("MissingAuthenticationToken", 403),
    "UnrecognizedClientException": ("InvalidClientTokenId", 403),
    "InternalServerError": ("InternalFailure", 500),
    "SerializationException": ("ValidationError", 400),
    "UnknownOperationException": ("InvalidAction", 400),
    "ValidationException": ("ValidationError", 400),
}
_ESCAPES: Final = {"&": "&amp;", "<": "&lt;", ">": "&gt;", "\r": "&#13;"}
_NOT_XML: Final = r"[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]"


class QueryProtocol:
    """An `ApiProtocol`. It leaves TemplateBody encoded, because decoding a large one would stall the router."""

    target_prefix = ""

    def resolve(self, request: HttpRequest) -> str | None:
        kind = request.headers.get(b"content-type", b"").lower()
        if request.method != b"POST" or not kind.startswith(b"application/x-www-form-urlencoded"):
            return None
        form = b"&" + request.body
        return _field(form, b"&Action=") if _field(form, b"&Version=") == "2010-05-15" else None

    def decode(self, request: HttpRequest, shape: OperationShape) -> dict[str, Any]:
        if b"origin" in request.headers or b"sec-fetch-site" in request.headers:  # a form needs no preflight
            raise ApiError("AccessDeniedException", "Web pages cannot use stacks.")
        # The form's (name, value) pairs, still percent-encoded.
        fields = [each.partition("=")[::2] for each in request.body.decode("latin-1").split("&", FIELDS_MAX) if each]
        sizes = [len(name) + len(value) for name, value in fields if name != "TemplateBody"]
        if len(fields) > FIELDS_MAX or sum(sizes) > FORM_BYTES_MAX or max(sizes) > FIELD_BYTES_MAX:
            raise validation("The request has too many members, or too long ones.")
        members: dict[str, Any] = {}
        for name, value in fields:
            if name not in ("Action", "Version"):
                text = value if name == "TemplateBody" else decoded(value)
                _place(members, _name(shape), decoded(name).split("."), text)
        return {
            name: [value[index] for index in sorted(value)] if isinstance(value, dict) else value
            for name, value in members.items()
        }

    def encode(self, result: bytes, shape: OperationShape, request_id: str) -> HttpResponse:
        name = _name(shape)
        content = _xml({f"{name}Result": orjson.loads(result), "ResponseMetadata": {"RequestId": request_id}})
        return _response(200, f"{name}Response", content, request_id)

    def encode_error(self, error: ApiError, request_id: str, _arns: Arns) -> HttpResponse:
        code, status = _TYPES.get(error.type, (error.type, error.status))
        message = error.message or "Of CloudFormation, Trizone has only stacks and change sets."
        shown = {"Type": "Receiver" if status >= 500 else "Sender", "Code": code, "Message": message}
        shown |= error.details[0] if error.details else {}  # where in a template
        return _response(status, "ErrorResponse", _xml({"Error": shown, "RequestId": request_id}), request_id)


def decoded(value: str) -> str:
    """Decode a form's value, which was read as Latin-1. Raises ApiError."""
    # The decoder takes 200 bytes of memory for each escape, so it gets pieces, which each end before a percent sign.
    pieces = re.findall(rb"(?s).{1,16384}[^%]*", value.encode("latin-1").replace(b"+", b" "))
    try:
        return b"".join(map(unquote_to_bytes, pieces)).decode()
    except UnicodeError:
        raise validation("The request is not valid UTF-8.") from None


def _field(form: bytes, start: bytes) -> str:
    """Return up to 100 characters of the value after `start`, or "" if there is none, without parsing the form."""
    at = form.find(start) + len(start)
    return form[at : at + 100].partition(b"&")[0].decode("latin-1") if at >= len(start) else ""


def _name(shape: OperationShape) -> str:
    """Return the operation's name without its prefix "cloudformation:"."""
    return shape.operation.partition(":")[2]


def _place(members: dict[Any, Any], structure: str, path: list[str], text: str) -> None:
    """Put the field `Name` or `Name.member.N[.Name]` into a structure. A list is a dictionary by N at first."""
    name, *rest = path
    if name not in SHAPES[structure]["members"]:
        # A known but unsupported member is ignored if it is empty or false.
        if name not in REFUSED or text not in ("", "false"):
            reason = REFUSED.get(name, f"{structure} has no such member in Trizone.")
            raise validation(f"Unsupported {name[:100]} parameter. {reason}")
        return
    # The shape of a list's elements, or None for a scalar. "Word" is a plain string; other elements are structures.
    inner = SHAPES[name].get("member")
    if inner is None and not rest:
        members[name] = _scalar(name, text)
    # `Name=` stands for an empty list.
    elif inner and not rest and not text:
        members.setdefault(name, {})
    # A string's path must end at its number, and a structure's must go on to a member.
    elif inner and re.fullmatch(r"member\.[0-9]{1,4}", ".".join(rest[:2])) and (inner == "Word") == (len(rest) == 2):
        entries = members.setdefault(name, {})
        if inner == "Word":
            entries[int(rest[1])] = text
        else:
            _place(entries.setdefault(int(rest[1]), {}), inner, rest[2:], text)
    else:
        raise validation(f"The member {'.'.join(path)[:100]} is malformed.")


def _scalar(name: str, text: str) -> object:
    kind = SHAPES[name]["type"]
    if kind == "boolean" and text not in ("true", "false"):
        raise validation(f"{name} must be true or false.")
    if kind == "integer" and not re.fullmatch("-?[0-9]{1,9}", text):
        raise validation(f"{name} must be a whole number.")
    return text if kind == "string" else int(text) if kind == "integer" else text == "true"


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


def _response(status: int, root: str, content: str, request_id: str) -> HttpResponse:
    body = f'<{root} xmlns="{NAMESPACE}">{content}</{root}>'.encode(errors="replace")
    return HttpResponse(status, body, request_id, CONTENT_TYPE)
