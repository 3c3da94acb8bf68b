"""Checks the `RequestItems` of BatchGetItem and BatchWriteItem, and words the errors as DynamoDB does.

DynamoDB repeats the whole map in them: BatchGetItem as JSON, BatchWriteItem as Java prints its objects. Sources: AWS's
fidelity tests and the Parity Suite.
"""

from collections.abc import Iterator
from typing import Any

import orjson

from trizone.api.shapes import rules
from trizone.api.shapes.errors import constraints_failed
from trizone.api.shapes.item_errors import TABLE_NAME_OR_ARN
from trizone.dynamo.errors import ApiError, validation

BATCH_OPERATIONS = frozenset({"BatchGetItem", "BatchWriteItem"})
GET_KEYS_MAX = 100
WRITES_MAX = 25

ECHO_MAX = 256 << 10
"""Characters of the request that an error repeats."""

_AT_MOST = "Member must have length less than or equal to"
_AT_LEAST = "Member must have length greater than or equal to"
_KEYS = (
    f"Map keys must satisfy constraint: [{_AT_MOST} {rules.NAME_LENGTH_MAX}, {_AT_LEAST} "
    f"{rules.TABLE_NAME_LENGTH_MIN}, Member must satisfy regular expression pattern: {rules.NAME_PATTERN}]"
)
_JAVA_FIELDS = (
    "s", "n", "b", "iNT", "dECIMAL", "dOUBLE", "sS", "nS", "bS", "iNTSET", "dECIMALSET", "dOUBLESET", "m", "l", "nULL",
    "bOOL",
)  # fmt: skip


def check_batch(operation: str, tables: dict[str, Any] | None) -> None:
    """Check a request's RequestItems, whose JSON types are already known to be right.

    Raises ValidationException if it has no tables, a bad table name, or too few or too many requests for a table.
    """
    if tables is None:  # the caller reports missing and null members, with the service model's other constraints
        return
    reads = operation == "BatchGetItem"
    if not tables:
        if reads:
            raise _failed("at 'RequestItems'", f"{_AT_LEAST} 1")
        raise validation(f"The requestItems parameter is required for {operation}")
    for name, requests in tables.items():
        if not TABLE_NAME_OR_ARN.fullmatch(name):
            raise _echoed(_as_json(tables) if reads else _as_java(tables), _KEYS)
        if requests is None:
            continue
        if reads:
            keys = requests.get("Keys")
            if keys is not None and not 1 <= len(keys) <= GET_KEYS_MAX:
                bound = f"{_AT_MOST} {GET_KEYS_MAX}" if keys else f"{_AT_LEAST} 1"
                raise _failed(f"at 'RequestItems.{name}.member.Keys'", bound)
        elif not 1 <= len(requests) <= WRITES_MAX:
            constraint = f"Map value must satisfy constraint: [{_AT_MOST} {WRITES_MAX}, {_AT_LEAST} 1]"
            raise _echoed(_as_java(tables), constraint)


def _failed(subject: str, constraint: str) -> ApiError:
    return constraints_failed([f"Value {subject} failed to satisfy constraint: {constraint}"])


def _echoed(value: str, constraint: str) -> ApiError:
    """Return an error that quotes the RequestItems, rendered as `value`."""
    return _failed(f"'{value[:ECHO_MAX]}' at 'requestItems'", constraint)


def _as_json(tables: dict[str, Any]) -> str:
    try:
        return orjson.dumps(tables).decode()
    except orjson.JSONEncodeError:  # nested too deeply
        return "{...}"


def _as_java(tables: dict[str, Any]) -> str:
    """Render the writes as Java prints them. Stops at `ECHO_MAX`: the text is many times as long as the request."""
    text = ""
    for piece in _pieces(tables):
        text += piece
        if len(text) >= ECHO_MAX:
            break
    return text


def _pieces(tables: dict[str, Any]) -> Iterator[str]:
    """Yield the text of `_as_java` piece by piece."""
    yield "{"
    for table_number, (name, requests) in enumerate(tables.items()):
        yield f"{', ' if table_number else ''}{name}=["
        for number, request in enumerate(requests or ()):
            yield f"{', ' if number else ''}WriteRequest(putRequest="
            yield from _write_pieces(request or {}, "PutRequest", "Item")
            yield ", deleteRequest="
            yield from _write_pieces(request or {}, "DeleteRequest", "Key")
            yield ")"
        yield "]"
    yield "}"


def _write_pieces(request: dict[str, Any], kind: str, member: str) -> Iterator[str]:
    """Yield Java's text for a PutRequest or DeleteRequest, whose attributes are in `member`."""
    if kind not in request:
        yield "null"
        return
    yield f"{kind}({member.lower()}={{"
    for number, (name, value) in enumerate(request[kind].get(member, {}).items()):
        fields = ", ".join(f"{field}={_content(value.get(field.upper()))}" for field in _JAVA_FIELDS)
        yield f"{', ' if number else ''}{name}=AttributeValue({fields})"
    yield "}, workloadProfileName=null)"


def _content(content: Any) -> str:
    """Render one field of an attribute value, without the contents of collections."""
    if isinstance(content, dict | list):
        return "..."
    return content if isinstance(content, str) else orjson.dumps(content).decode()
