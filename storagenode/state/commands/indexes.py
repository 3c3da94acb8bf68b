"""Log commands for global index rows (INDEX_WRITE), reader cursors (READ) and backfills (TOUCH).

A *reader*, such as an index or a stream, follows a partition's changes, and its *cursor* is the log position that it
has reached. A backfill sends existing items to a new reader: by listing their keys in TOUCH entries or, for the index
of a large partition, in rounds of sorted *blocks*.

Layout, little endian and with sizes in bytes, after one byte of format version and one byte of command (`codec.py`):

* INDEX_WRITE: source partition (8), its position (8), number of rows (4); for each row length of its key (2), length of
  the stored entry (4), size of the entry that was there (4), key and stored entry (dynamo.codec; none: the row goes).
* READ: number of readers (2); for each length of its name (1), position (8) and name. An entry that trims one
  stream may end with the position (8) and number (4) of its last expired record.
* TOUCH: id of the index's table (8), the stage (1), length of the last row key looked at (2), that key, then length (2)
  and bytes of each key touched. The stage is 1 for the last step, 2 if it opens a round of blocks, and otherwise 0.
"""

import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import msgspec

INDEX_WRITE, READ, TOUCH = 20, 21, 22
DONE, LOADING = 1, 2
"""The stages of a backfill. `DONE` is 1, so the flag `done` is packed as it is."""

_FORMAT_VERSION = 1
_INDEX_WRITE = struct.Struct("<BBQQI")
_ROW = struct.Struct("<HII")
_READ = struct.Struct("<BBH")
_PLACE = struct.Struct("<QI")
_READER = struct.Struct("<BQ")
_TOUCH = struct.Struct("<BBQBH")
_KEY = struct.Struct("<H")


class IndexRowWrite(msgspec.Struct, frozen=True):
    """An index row's new state. An empty `stored` deletes it; `old_size` is 0 if it did not exist."""

    key: bytes
    stored: bytes
    old_size: int


@dataclass(frozen=True, slots=True)
class IndexWriteCommand:
    """Rows of an index that follow from changes in the partition `source`, up to `position` of its log."""

    source: int
    position: int
    rows: tuple[IndexRowWrite, ...]


@dataclass(frozen=True, slots=True)
class ReadCommand:
    """The cursors of change row readers, by name. A reader needs no row up to its cursor."""

    positions: Mapping[bytes, int]
    last_expired: tuple[int, int] | None = None
    """The position and number of the last record that the trimmed stream has lost (`changes/stream_expiry.py`)."""


@dataclass(frozen=True, slots=True)
class TouchCommand:
    """One backfill step: the row keys to send. It covers all items up to `through`; `done` marks the last step.

    If it `is_loading`, the items after `through` are sent as blocks from now on (`storagenode/feeds/block_fill.py`).
    """

    index: int
    done: bool
    through: bytes
    keys: tuple[bytes, ...]
    is_loading: bool = False


def encode_index_write(source: int, position: int, rows: Sequence[IndexRowWrite]) -> bytes:
    """The payload of an INDEX_WRITE entry."""
    parts = [_INDEX_WRITE.pack(_FORMAT_VERSION, INDEX_WRITE, source, position, len(rows))]
    for row in rows:
        parts += (_ROW.pack(len(row.key), len(row.stored), row.old_size), row.key, row.stored)
    return b"".join(parts)


def decode_index_write(payload: bytes) -> IndexWriteCommand:
    """Decode the payload of an INDEX_WRITE entry."""
    _, _, source, position, count = _INDEX_WRITE.unpack_from(payload)
    rows, at = [], _INDEX_WRITE.size
    for _ in range(count):
        key_length, stored_length, old_size = _ROW.unpack_from(payload, at)
        key_at = at + _ROW.size
        stored_at = key_at + key_length
        at = stored_at + stored_length
        rows.append(IndexRowWrite(payload[key_at:stored_at], payload[stored_at:at], old_size))
    return IndexWriteCommand(source, position, tuple(rows))


def encode_read(positions: Mapping[bytes, int], last_expired: tuple[int, int] | None = None) -> bytes:
    """The payload of a READ entry."""
    parts = [_READ.pack(_FORMAT_VERSION, READ, len(positions))]
    for name, position in positions.items():
        parts += (_READER.pack(len(name), position), name)
    if last_expired is not None:
        parts.append(_PLACE.pack(*last_expired))
    return b"".join(parts)


def decode_read(payload: bytes) -> ReadCommand:
    """Decode the payload of a READ entry."""
    _, _, count = _READ.unpack_from(payload)
    positions, at = {}, _READ.size
    for _ in range(count):
        length, position = _READER.unpack_from(payload, at)
        at += _READER.size + length
        positions[payload[at - length : at]] = position
    return ReadCommand(positions, _PLACE.unpack_from(payload, at) if at < len(payload) else None)


def encode_touch(index: int, keys: Sequence[bytes], through: bytes, *, done: bool, is_loading: bool = False) -> bytes:
    """The payload of a TOUCH entry."""
    parts = [_TOUCH.pack(_FORMAT_VERSION, TOUCH, index, LOADING if is_loading else done, len(through)), through]
    for key in keys:
        parts += (_KEY.pack(len(key)), key)
    return b"".join(parts)


def decode_touch(payload: bytes) -> TouchCommand:
    """Decode the payload of a TOUCH entry."""
    _, _, index, stage, length = _TOUCH.unpack_from(payload)
    at = _TOUCH.size + length
    through = payload[_TOUCH.size : at]
    keys = []
    while at < len(payload):
        (length,) = _KEY.unpack_from(payload, at)
        at += _KEY.size + length
        keys.append(payload[at - length : at])
    return TouchCommand(index, stage == DONE, through, tuple(keys), stage == LOADING)
