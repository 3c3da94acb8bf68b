"""Decodes a request's JSON, and refuses a body that would cost more to check than the largest valid request."""

from __future__ import annotations

from typing import Any, Final

import orjson

from trizone.dynamo.errors import serialization, validation
from trizone.formats.json_size import has_more_values
from trizone.router.shapes.validation import OperationShape

VALUES_MAX: Final = 3_500_000
"""A batch of 16 MB whose items are lists of one-digit numbers has 3.4 million."""
MEMBERS_MAX: Final = 100_000
"""Of all lists and maps outside items and attribute values. A transaction of 100 expressions of 4 KB has fewer."""


def decoded(text: bytes, shape: OperationShape) -> dict[str, Any]:
    """The body as a JSON object. Raises ApiError."""
    large = len(text) > MEMBERS_MAX
    if large and has_more_values(text, VALUES_MAX):
        raise validation(f"The request has more than {VALUES_MAX:,} JSON values; send fewer items at once")
    try:
        body = orjson.loads(text)
    except orjson.JSONDecodeError:
        raise serialization("") from None
    if type(body) is not dict:
        raise serialization("Start of list found where not expected" if type(body) is list else "")
    if large and shape.has_more_members(body, MEMBERS_MAX):
        raise validation(f"The request has more than {MEMBERS_MAX:,} names, values, conditions and other members")
    return body
