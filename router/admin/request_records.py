"""What `trizone requests` shows of a request's body and of its answer."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

import orjson

from trizone.router.access.permissions import asks_of

TEXT_MAX: Final = 300


def tables_of(operation: str, body: dict[str, Any], *, valid: bool) -> str:
    """The tables that a request names, joined by commas. `valid`: the body has the operation's shape."""
    name = body.get("TableName")
    if type(name) is str:
        return _cut(name)
    names: dict[str, None] = {}
    with suppress(Exception):  # a request that cannot be understood must still get its answer
        for ask in asks_of(operation, body, "") if valid else ():
            names[ask.table] = None
    return _cut(",".join(filter(None, names)))


def message_of(error_body: bytes) -> str:
    """The message in the body of an error."""
    error = orjson.loads(error_body)
    return _cut(error.get("message") or error.get("Message", ""))


def _cut(text: str) -> str:
    return text if len(text) <= TEXT_MAX else text[:TEXT_MAX] + "..."
