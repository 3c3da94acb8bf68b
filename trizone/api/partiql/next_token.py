"""Encodes and decodes the NextToken of a PartiQL SELECT: the position at which it resumes, bound to its statement.

A SELECT's plan is a list of key *ranges* that are read in order. A scan counts as one range.

Layout, before base64: version (1 byte), fingerprint of the request (8), number of the range (2, little endian), the key
attributes of the last row as canonical JSON (none: the range begins), and a checksum of all that (8).

Two planners divide a SELECT into ranges differently, so the version says whose numbering the token uses. 1 is
`plan_select`, for a scan or a single read. 2 is `plan_in_key_order`, which imitates DynamoDB's order of several reads.
A router continues with the token's planner, because one of release 0.7.0 may have begun several reads with version 1.
"""

from base64 import b64encode
from binascii import a2b_base64
from collections.abc import Sequence
from hashlib import blake2b
from typing import NamedTuple

import orjson

from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.values import AttributeValue, Item, canonical_item

_VERSION = b"\x01"
_KEY_ORDER_VERSION = b"\x02"
_DIGEST_BYTES = 8
_RANGE_BYTES = 2
_RANGE_OFFSET = 1 + _DIGEST_BYTES
_KEY_OFFSET = _RANGE_OFFSET + _RANGE_BYTES
_CHECK_KEY = b"trizone next token"


class Position(NamedTuple):
    """Where a SELECT resumes: in the range `number`, from 0, after the row with `key`, or at its start for None."""

    number: int = 0
    key: Item | None = None
    in_key_order: bool = False


def fingerprint(table_id: int, statement: str, values: Sequence[AttributeValue]) -> bytes:
    """Return the fingerprint that binds a token to its request."""
    text = b"\0".join((str(table_id).encode(), statement.encode("utf-8", "surrogatepass"), orjson.dumps(values)))
    return blake2b(text, digest_size=_DIGEST_BYTES).digest()


def encode_token(number: int, last_key: bytes, request: bytes, *, in_key_order: bool = False) -> str:
    """Return the token for a position in the range `number`, bound to the fingerprint `request`.

    `last_key` is the JSON that the storage node returned, or empty for the beginning of the range.
    """
    version = _KEY_ORDER_VERSION if in_key_order else _VERSION
    body = version + request + number.to_bytes(_RANGE_BYTES, "little") + last_key
    return b64encode(body + _check(body)).decode()


def decode_token(token: str, request: bytes, ranges: int, reads: int = 0) -> Position:
    """Return the position in a token. Raises ValidationException if it is malformed or belongs to another request.

    `ranges` and `reads` are the numbers of ranges in the plans of versions 1 and 2.
    """
    try:
        data = a2b_base64(token, strict_mode=True)
    except ValueError:  # binascii.Error, and text that is not ASCII
        raise _invalid() from None
    body = data[:-_DIGEST_BYTES]
    check = data[-_DIGEST_BYTES:]
    if body[:1] not in (_VERSION, _KEY_ORDER_VERSION) or check != _check(body):
        raise _invalid()
    if body[1:_RANGE_OFFSET] != request:
        raise validation("NextToken does not match request")
    number = int.from_bytes(body[_RANGE_OFFSET:_KEY_OFFSET], "little")
    key = body[_KEY_OFFSET:]
    in_key_order = body[:1] == _KEY_ORDER_VERSION
    range_count = reads if in_key_order else max(1, ranges)  # a scan's plan lists no ranges, but has the position 0
    if number >= range_count:
        raise validation("NextToken does not match request")
    return Position(number, _key(key) if key else None, in_key_order)


def _key(data: bytes) -> Item:
    try:
        return canonical_item(orjson.loads(data))
    except ValueError, ApiError:
        raise _invalid() from None


def _check(body: bytes) -> bytes:
    return blake2b(body, digest_size=_DIGEST_BYTES, key=_CHECK_KEY).digest()


def _invalid() -> ApiError:
    return validation("Invalid NextToken")
