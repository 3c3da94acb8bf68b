"""An item's bytes on the wire, in the log and on disk: a fixed header, then the canonical JSON of the attribute map.

The header's layout is version 1 of the stored format, little-endian: version (1 byte), flags (1), origin region (2),
item size in DynamoDB's bytes (4), stamp (8), position (8), CRC-32 (4). The CRC covers the row key, the header before
the CRC, and the body, in this order. A later layout gets a new version number; the numbers below never change their
meaning.
"""

from collections.abc import Iterable
from struct import Struct
from struct import error as StructError  # noqa: N812
from typing import NamedTuple

from trizone.dynamo.checksum import crc32

VERSION = 1

TOMBSTONE = 1
"""Flag: the item was deleted here; the body is empty and the header stays for the replicator."""

WRITTEN_BY_SERVICE = 2
"""Flag: the write came from the service itself (time to live), not from a client."""

COMMITTED_LATE = 4
"""Flag: a transaction has written the item well after its prepare, so the position says nothing about its age."""

EXPIRED_ELSEWHERE = 8
"""Flag: another region has expired the item, and sends this tombstone although a third one is its origin."""

_HEADER = Struct("<BBHIQQ")
_CRC = Struct("<I")
_CRC_AT = _HEADER.size
_BODY = _CRC_AT + _CRC.size
_SIZE, _SIZE_AT = Struct("<I"), 4
_SUMMARY = Struct("<BBxxIQ")
_SIZE_AND_CRC = Struct("<4xI16xI")

HEADER_SIZE = _BODY
SIZE_IN_HEADER = Struct("<4xI20x")
"""The whole header, of which only the item's size is read."""

_COUNTER_BITS = 16


class CorruptItem(Exception):  # noqa: N818  a finding about data, named as such
    """Stored bytes that are not what was written."""


class ItemHeader(NamedTuple):
    """An item's metadata, readable without decoding the body.

    `flags` of the constants above; `origin` the region (0: this one); `size` in DynamoDB's bytes; `stamp` a hybrid
    logical clock (see `make_stamp`); `position` of the write in its partition.
    """

    flags: int
    origin: int
    size: int
    stamp: int
    position: int


def encode(key: bytes, body: bytes, header: tuple[int, int, int, int, int]) -> bytes:
    """The stored bytes of the item at the row key `key`. `header` is an `ItemHeader` or, faster, a plain tuple."""
    head = _HEADER.pack(VERSION, *header)
    return b"".join((head, _CRC.pack(crc32(body, crc32(key + head))), body))


def header_of(stored: bytes | memoryview) -> ItemHeader:
    """The header; raises `CorruptItem` if it is cut short or of an unknown version. Does not look at the CRC."""
    if len(stored) < _BODY:
        raise CorruptItem(f"{len(stored)} bytes are less than a header")
    version, *fields = _HEADER.unpack_from(stored)
    if version != VERSION:
        raise CorruptItem(f"format version {version} is unknown")
    return ItemHeader(*fields)


def summary_of(stored: bytes | memoryview) -> tuple[int, int, int]:
    """(flags, size, stamp) of stored bytes, in a third of the time of `header_of`. Raises as it does."""
    if len(stored) < _BODY or stored[0] != VERSION:
        # This call only raises the matching error.
        header_of(stored)
    _, flags, size, stamp = _SUMMARY.unpack_from(stored)
    return flags, size, stamp


def size_of(stored: bytes | memoryview) -> int:
    """The item's size in DynamoDB's bytes, of stored bytes that passed `verify`."""
    size: int = _SIZE.unpack_from(stored, _SIZE_AT)[0]
    return size


def body_of(stored: bytes | memoryview) -> bytes:
    """The canonical JSON; empty for a tombstone."""
    return bytes(stored[_BODY:])


def verify(key: bytes, stored: bytes | memoryview) -> None:
    """Raises `CorruptItem` if header, key or body have changed since `encode`."""
    if len(stored) < _BODY:
        raise CorruptItem(f"{len(stored)} bytes are less than a header")
    view = memoryview(stored)
    (expected,) = _CRC.unpack_from(view, _HEADER.size)
    if _checksum(view[: _HEADER.size], key, view[_BODY:]) != expected:
        raise CorruptItem(f"checksum mismatch in {len(stored)} bytes")


def opened(key: bytes, stored: bytes) -> tuple[int, bytes]:
    """Verify stored bytes and return (size, body), in half the time of separate calls. Raises as `verify` does."""
    if len(stored) < _BODY:
        raise CorruptItem(f"{len(stored)} bytes are less than a header")
    size, expected = _SIZE_AND_CRC.unpack_from(stored)
    body = stored[_BODY:]
    if crc32(body, crc32(key + stored[:_CRC_AT])) != expected:
        raise CorruptItem(f"checksum mismatch in {len(stored)} bytes")
    return size, body


def verified_totals(rows: Iterable[tuple[bytes, bytes]]) -> tuple[int, int]:
    """Verify the rows that hold an item, and return their number and the sum of their sizes. Raises CorruptItem."""
    items, total, unpack = 0, 0, _SIZE_AND_CRC.unpack_from
    for key, stored in rows:
        if len(stored) > _BODY:
            size, expected = unpack(stored)
            if crc32(stored[_BODY:], crc32(key + stored[:_CRC_AT])) != expected:
                raise CorruptItem(f"checksum mismatch in {len(stored)} bytes")
            items += 1
            total += size
    return items, total


def open_page(rows: Iterable[tuple[bytes, bytes]], size_max: int) -> tuple[bytes, list[bytes], int]:
    """Verify rows until their sizes reach `size_max`, and return the last key, the bodies and the sum of the sizes.

    This is `opened` without a call for each row. Each key has the store's one-byte prefix before the row key, and
    the checksum omits that byte.
    """
    key, bodies, total, unpack = b"", [], 0, _SIZE_AND_CRC.unpack_from
    for key, stored in rows:
        try:
            size, expected = unpack(stored)
        except StructError:
            raise CorruptItem(f"{len(stored)} bytes are less than a header") from None
        body = stored[_BODY:]
        if crc32(body, crc32(key[1:] + stored[:_CRC_AT])) != expected:
            raise CorruptItem(f"checksum mismatch in {len(stored)} bytes")
        bodies.append(body)
        total += size
        if total >= size_max:
            break
    return key, bodies, total


def is_intact_item(key: bytes, stored: bytes) -> bool:
    """Return whether stored bytes pass their checksum and are no tombstone."""
    return (
        len(stored) >= _BODY
        and not stored[1] & TOMBSTONE
        and crc32(stored[_BODY:], crc32(key + stored[:_CRC_AT])) == _CRC.unpack_from(stored, _CRC_AT)[0]
    )


def make_stamp(milliseconds: int, counter: int) -> int:
    """A hybrid-logical-clock stamp: 48 bits of milliseconds since the epoch, 16 bits of counter."""
    return milliseconds << _COUNTER_BITS | counter


def stamp_milliseconds(stamp: int) -> int:
    """The milliseconds of a stamp."""
    return stamp >> _COUNTER_BITS


def _checksum(head: bytes | memoryview, key: bytes, body: bytes | memoryview) -> int:
    # The header separates key and body, so that moving bytes from one to the other changes the CRC.
    return crc32(body, crc32(key + head))
