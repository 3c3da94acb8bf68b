"""Change rows: the effect of a write on an item, stored for the readers of a table's changes.

Version 1 is little-endian and starts with the CRC-32 of the rest (4 bytes), version (1) and kind (1). A change
continues with the lengths of key (2) and old item (4), then the key, old item and new item in the format of
`dynamo.codec`. A missing old item is empty, and a deleted item is a tombstone. A change whose stamp may differ from the
partition's clock, as another region's does, has that clock (8) before the lengths. A touch has the id of the index's
table (8), then the length (2) and bytes of each key. A number never changes its meaning.

A *stamp* is a reading of a hybrid logical clock. A *tombstone* is an item's header without a body. A *touch* records no
write: it asks for existing items to be sent to a new index.
"""

from collections.abc import Sequence
from struct import Struct, error
from typing import NamedTuple

from trizone.dynamo.checksum import crc32
from trizone.dynamo.codec import CorruptItem, header_of

VERSION = 1
# The kinds of rows. TAKEN is a change that also has the partition's clock, `Change.taken`.
CHANGE, TOUCH, TAKEN = 1, 2, 3

_CRC = Struct("<I")
_KIND = Struct("<BB")
_LENGTHS = Struct("<HI")
_INDEX = Struct("<Q")
_CLOCK = Struct("<Q")
_KEY = Struct("<H")
_HEAD = Struct("<IBB")  # _CRC and _KIND
_CLOCK_AND_LENGTHS = Struct("<QHI")
_CRC_BYTES = _CRC.size
_BODY = _HEAD.size
_KEY_AT = _BODY + _LENGTHS.size
_TAKEN_KEY_AT = _BODY + _CLOCK_AND_LENGTHS.size


class Change(NamedTuple):
    """A write: the stored bytes of the item at row key `key`. `after` holds the write's stamp, origin and flags."""

    key: bytes
    before: bytes
    """Empty: there was no item."""
    after: bytes
    """A tombstone if the item was deleted."""
    taken: int = 0
    """The partition clock's stamp at the change; 0 if the write itself carries that."""

    @property
    def clock(self) -> int:
        """The partition's clock at the change. It rises with log positions, unless a wrong clock is set back."""
        return self.taken or header_of(self.after).stamp


class Touch(NamedTuple):
    """A backfill marker: the items with these row keys, if they exist, must be sent to one index.

    `index_table` is the id of the index's table. Other readers ignore the row.
    """

    index_table: int
    keys: tuple[bytes, ...]


type ChangeRow = Change | Touch


def encode_change(key: bytes, before: bytes, after: bytes, taken: int = 0) -> bytes:
    """The change row of a write. For `taken`, see `Change`."""
    head = _KIND.pack(VERSION, TAKEN) + _CLOCK.pack(taken) if taken else _KIND.pack(VERSION, CHANGE)
    return _checked(b"".join((head, _LENGTHS.pack(len(key), len(before)), key, before, after)))


def encode_touch(index_table: int, keys: Sequence[bytes]) -> bytes:
    """The row of a touch."""
    parts = [_KIND.pack(VERSION, TOUCH), _INDEX.pack(index_table)]
    for key in keys:
        parts += (_KEY.pack(len(key)), key)
    return _checked(b"".join(parts))


def decode_change(row: bytes) -> ChangeRow:
    """Decode a change or a touch. Raises `CorruptItem` for a damaged row or an unknown version."""
    try:
        checksum, version, kind = _HEAD.unpack_from(row)
    except error as cut:
        raise CorruptItem(f"a change row of {len(row)} bytes") from cut
    if checksum != crc32(row[_CRC_BYTES:]):
        raise CorruptItem(f"checksum mismatch in a change row of {len(row)} bytes")
    if version != VERSION or kind not in (CHANGE, TOUCH, TAKEN):
        raise CorruptItem(f"a change row of version {version} and kind {kind} is unknown")
    if kind == TOUCH:
        return _decode_touch(row)
    if kind == TAKEN:
        taken, key_length, before_length = _CLOCK_AND_LENGTHS.unpack_from(row, _BODY)
        key_at = _TAKEN_KEY_AT
    else:
        key_length, before_length = _LENGTHS.unpack_from(row, _BODY)
        taken, key_at = 0, _KEY_AT
    before_at = key_at + key_length
    after_at = before_at + before_length
    return Change(row[key_at:before_at], row[before_at:after_at], row[after_at:], taken)


def _decode_touch(row: bytes) -> Touch:
    (index_table,) = _INDEX.unpack_from(row, _BODY)
    keys, at = [], _BODY + _INDEX.size
    while at < len(row):
        (length,) = _KEY.unpack_from(row, at)
        at += _KEY.size + length
        keys.append(row[at - length : at])
    return Touch(index_table, tuple(keys))


def _checked(data: bytes) -> bytes:
    return _CRC.pack(crc32(data)) + data
