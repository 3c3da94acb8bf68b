"""Encodes requests and decodes responses of CloudFormation's Query protocol, which takes forms and returns XML."""

from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import urlencode
from xml.etree import ElementTree

from trizone.dynamo.errors import ApiError, validation


def form_of(action: str, members: Mapping[str, Any]) -> bytes:
    """Encode a request as a form. Members that are None are left out. Raises ApiError."""
    try:
        return urlencode(list(_fields("", {"Action": action, "Version": "2010-05-15", **members}))).encode()
    except UnicodeEncodeError:
        raise validation("A name or parameter is not UTF-8") from None


def result_in(action: str, content: bytes) -> dict[str, Any]:
    """Return the members of a response. All scalars are text, and an empty list is "". Raises ApiError."""
    return dict(_parsed(content).get(f"{action}Result") or {})


def query_error(status: int, content: bytes) -> ApiError:
    """Return the error in a response. Its `details` have one element, with all members of the error."""
    error = _parsed(content).get("Error") or {}
    return ApiError(error.get("Code", "HttpError"), error.get("Message", ""), status=status, details=[error])


def _fields(name: str, value: Any) -> Iterator[tuple[str, str]]:
    """Flatten a value into form fields with names such as Tags.member.1.Key."""
    if isinstance(value, dict):
        for member, each in value.items():
            yield from _fields(f"{name}.{member}".removeprefix("."), each)
    elif isinstance(value, list):
        for number, each in enumerate(value, 1):
            yield from _fields(f"{name}.member.{number}", each)
    elif value is not None:
        yield name, str(value).lower() if isinstance(value, bool) else value


def _parsed(content: bytes) -> dict[str, Any]:
    try:
        return dict(_value(ElementTree.fromstring(content)))
    except ElementTree.ParseError, TypeError, ValueError:
        raise validation("The server does not answer as CloudFormation does") from None


def _value(element: ElementTree.Element) -> Any:
    """Convert an element to a list (of `member` elements), a dict or text. Tags lose their namespace."""
    children = [(child.tag.rpartition("}")[2], _value(child)) for child in element]
    if children and children[0][0] == "member":
        return [value for _, value in children]
    return dict(children) or element.text or ""
