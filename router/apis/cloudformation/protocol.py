"""Decodes the members of CloudFormation's requests from the forms of the Query protocol."""

import re
from typing import Any, Final
from urllib.parse import unquote_to_bytes

from trizone.api.http.messages import HttpRequest
from trizone.api.shapes.validation import OperationShape
from trizone.dynamo.errors import ApiError, validation
from trizone.router.apis.cloudformation.shapes import REFUSED, SHAPES
from trizone.router.core.query_protocol import QueryProtocol, action_of

FIELDS_MAX: Final = 2_100  # a confirmation may name each of a template's 2,000 resources
FIELD_BYTES_MAX: Final = 1 << 14
FORM_BYTES_MAX: Final = 1 << 18
"""Both without the template."""


class CloudFormationProtocol(QueryProtocol):
    """An `ApiProtocol`. It leaves TemplateBody encoded, because decoding a large one would stall the router."""

    version = "2010-05-15"
    namespace = "http://cloudformation.amazonaws.com/doc/2010-05-15/"
    unknown_action = ("InvalidAction", "Of CloudFormation, Trizone has only stacks and change sets.")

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
                _place(members, action_of(shape), decoded(name).split("."), text)
        return {
            name: [value[index] for index in sorted(value)] if isinstance(value, dict) else value
            for name, value in members.items()
        }


def decoded(value: str) -> str:
    """Decode a form's value, which was read as Latin-1. Raises ApiError."""
    # The decoder takes 200 bytes of memory for each escape, so it gets pieces, which each end before a percent sign.
    pieces = re.findall(rb"(?s).{1,16384}[^%]*", value.encode("latin-1").replace(b"+", b" "))
    try:
        return b"".join(map(unquote_to_bytes, pieces)).decode()
    except UnicodeError:
        raise validation("The request is not valid UTF-8.") from None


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
