"""Deflates and inflates the values of items, local index entries and change rows. Pure.

    head | CRC-32 u32 of the whole key, the head and the stream | the rest of the plain value, as a raw DEFLATE stream

The *head* stays readable. It is an item's header, which is all that the row sum needs, or a change row's checksum and
version. Its version byte is 0x81 in place of 1, and marks the value as deflated.

The head's checksum is still that of the plain value, so it also proves the inflating right. The second one only lets a
copy verify its rows, and a put learn an old item's size, without inflating them. Streams may differ between machines,
so nothing may compare them.
"""

from typing import Final

from isal.isal_zlib import compress, decompress, decompressobj, error

from trizone.dynamo import codec
from trizone.dynamo.checksum import crc32
from trizone.storagenode.storage import layout

PLAIN_BYTES_MIN: Final = 256
"""A smaller value would save a few dozen bytes, for 7 µs of each write and 3 µs of each read."""
PLAIN_BYTES_MAX: Final = 16 << 20
"""Above the largest change row: two items of 400 KB, at up to 9 bytes of JSON for each byte."""
SHARE_MAX: Final = 7 / 8
"""A value that would keep more of its size stays plain."""

_HEADS: Final = {
    layout.ITEM[0]: (0, codec.HEADER_SIZE),
    layout.LOCAL_INDEX[0]: (0, codec.HEADER_SIZE),
    layout.CHANGE[0]: (4, 5),
}
"""By kind of row: where the version byte is, and where the head ends."""
_PLAIN: Final = b"\x01"
_DEFLATED: Final = b"\x81"
_CRC_BYTES: Final = 4
_ITEM_STREAM_AT: Final = codec.HEADER_SIZE + _CRC_BYTES
_LEVEL: Final = 1
"""Level 0 enlarges base64, and level 2 saves nothing more."""
_RAW: Final = -15
_HARMLESS_BYTES: Final = PLAIN_BYTES_MAX // 1032
"""DEFLATE expands at most 1,032 times, so a stream of this size needs no bound, which would take longer."""


def may_shrink(key: bytes, value: bytes) -> bool:
    """Return whether a value is plain, and of a kind and size that are deflated."""
    head = _HEADS.get(key[0])
    return head is not None and PLAIN_BYTES_MIN <= len(value) <= PLAIN_BYTES_MAX and value[head[0]] == _PLAIN[0]


def deflate(key: bytes, value: bytes) -> bytes:
    """Return the value of any row deflated, or as it is if that saves too little."""
    if not may_shrink(key, value):
        return value
    at, end = _HEADS[key[0]]
    stream = compress(value[end:], _LEVEL, _RAW)
    if end + _CRC_BYTES + len(stream) > SHARE_MAX * len(value):
        return value
    head = value[:at] + _DEFLATED + value[at + 1 : end]
    return head + crc32(stream, crc32(key + head)).to_bytes(_CRC_BYTES, "little") + stream


def inflate(key: bytes, value: bytes) -> bytes:
    """Return the plain value of any row. One that does not inflate keeps only its head, and so fails its checksum."""
    at, end = _HEADS.get(key[0], (0, 0))
    if not end or value[at : at + 1] != _DEFLATED:
        return value
    return value[:at] + _PLAIN + value[at + 1 : end] + _inflated(value[end + _CRC_BYTES :])


def inflate_item(value: bytes) -> bytes:
    """Do what `inflate` does for an item or a local index entry, in less time."""
    if value[:1] != _DEFLATED:
        return value
    return _PLAIN + value[1 : codec.HEADER_SIZE] + _inflated(value[_ITEM_STREAM_AT:])


def plain_header(key: bytes, value: bytes) -> bytes:
    """Return enough of a summed row's plain value for its `row_hash`, without inflating it."""
    return _PLAIN + value[1 : codec.HEADER_SIZE] if value[:1] == _DEFLATED and key[0] in _HEADS else value


def is_intact_deflated(key: bytes, value: bytes) -> bool:
    """Return whether the value is deflated, and is what `deflate` returned for this key."""
    at, end = _HEADS.get(key[0], (0, 0))
    if not end or value[at : at + 1] != _DEFLATED:
        return False
    checksum = crc32(value[end + _CRC_BYTES :], crc32(key + value[:end]))
    return checksum.to_bytes(_CRC_BYTES, "little") == value[end : end + _CRC_BYTES]


def intact_item_header(key: bytes, value: bytes) -> bytes:
    """Return the plain header of a deflated item that passes `is_intact_deflated`; for any other value, no bytes."""
    head, checksum = value[: codec.HEADER_SIZE], value[codec.HEADER_SIZE : _ITEM_STREAM_AT]
    if head[:1] != _DEFLATED or crc32(value[_ITEM_STREAM_AT:], crc32(key + head)).to_bytes(4, "little") != checksum:
        return b""
    return _PLAIN + head[1:]


def _inflated(stream: bytes) -> bytes:
    """Return at most `PLAIN_BYTES_MAX` of a stream's bytes, and none of an invalid one."""
    try:
        if len(stream) <= _HARMLESS_BYTES:
            return decompress(stream, _RAW)
        return decompressobj(_RAW).decompress(stream, PLAIN_BYTES_MAX)
    except error:  # type: ignore[misc]  # its type hint is that of an instance
        return b""
