"""The arguments of a fault as a test gives them. Unlike `model`, it needs only the standard library."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from decimal import Decimal
from typing import Any, Literal, TypedDict


class FaultError(ValueError):
    """A fault cannot be set, listed or cleared. The text is one sentence for the user."""


class RequestScope(TypedDict, total=False):
    """The keyword arguments that limit a fault. By default it affects all reads and writes of items until it is
    cleared.

    Args:
        table: Affect only requests for this table.
        operation: Affect only this operation, such as "PutItem".
        key: Affect only this partition key or whole key, as plain values or attribute values. It needs `table`.
        attempts: With "first", spare the SDK's retries, so that each call is affected once.
        next: End after this many requests.
        seconds: End after this time.
    """

    table: str
    operation: str
    key: Mapping[str, Any]
    attempts: Literal["all", "first"]
    next: int
    seconds: float


def key_option(value: Any) -> Any:
    """Convert a key value of boto3's client or resource for `Fault.key`: binary to base64, and numbers to text."""
    if isinstance(value, Mapping) and list(value) in (["S"], ["N"], ["B"]):
        (value,) = value.values()
    if isinstance(value, bytearray) or hasattr(value, "__bytes__"):
        return base64.b64encode(bytes(value)).decode()
    return str(value) if type(value) in (int, Decimal) else value
