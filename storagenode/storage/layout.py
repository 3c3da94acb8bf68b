"""Every row that a partition's store holds: its key's first byte, its form and the form's version. Pure.

A store is one sorted map. A number here never changes its meaning; a changed form gets a new version and code that
reads the old one. All integers in keys are big-endian, so that keys sort as numbers do; in values, little-endian.

Each kind of row is described below as "+ the rest of its key → its value".
"""

import struct
from collections.abc import Iterator
from typing import Final

from trizone.dynamo.checksum import crc32
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage.write_batch import Applied, IndexCount, OperationIdRow, WriteBatch

META: Final = b"\x01"
"""+ name → bytes. `APPLIED`, `FORMAT`, and what `WriteBatch.meta` names."""
ITEM: Final = b"\x10"
"""+ row key (dynamo.keys) → stored item (dynamo.codec)."""
TOMBSTONE: Final = b"\x11"
"""+ row key → the tombstone of an item that was deleted (dynamo.codec). Only for global tables."""
LOCAL_INDEX: Final = b"\x20"
"""+ index number, 2 bytes + index row key (dynamo.keys) → projected item (dynamo.codec). The checksum's key is number
and index row key. Of the header only the size is set, so that the row follows from the item alone."""
COLLECTION: Final = b"\x21"
"""+ hash of a partition key, 16 bytes → CRC-32 u32, size u64: of the items and of their entries in local indexes. Only
for tables that have such indexes."""
EXPIRY: Final = b"\x22"
"""+ generation, 8 bytes + seconds since the epoch, 8 bytes + row key → nothing (state/expiry.py). Only for tables
with a time to live."""
CHANGE: Final = b"\x30"
"""+ position, 8 bytes + number among the changes of that entry, 2 bytes → change row (dynamo.change)."""
PENDING: Final = b"\x40"
"""+ row key → the mark of a transaction under way (transactions/marks.py)."""
TOKEN: Final = b"\x41"
"""+ hash of account and client token, 16 bytes → a transaction done in this partition alone
(transactions/tokens.py)."""
TOKEN_AGE: Final = b"\x42"
"""+ position, 8 bytes → CRC-32 u32, stamp u64, and the key of the TOKEN row that was written there."""
OPERATION_IDS: Final = b"\x50"
"""+ position of the first id, 8 bytes → CRC-32 u32, milliseconds u64, ids u64 each, then of each the distance of its
position from the first u32."""
DEFERRED: Final = b"\x60"
"""+ position, 8 bytes → a committed entry of a locked or halted replica (state/locked.py). It is not in `VERSIONS`,
because older releases would then refuse every store."""

VERSIONS: Final = {
    META: 1,
    ITEM: 1,
    TOMBSTONE: 1,
    LOCAL_INDEX: 1,
    COLLECTION: 1,
    EXPIRY: 1,
    CHANGE: 1,
    PENDING: 1,
    TOKEN: 1,
    TOKEN_AGE: 1,
    OPERATION_IDS: 2,
}

DEFLATED: Final = b"\xfe"
"""No row has this kind. The format row names it once rows may be deflated, so older releases refuse the store."""
VERSIONS_IF_DEFLATED: Final = VERSIONS | {DEFLATED: 1}

ROW_KEY_OFFSETS: Final = {ITEM: 1, TOMBSTONE: 1, LOCAL_INDEX: 3, COLLECTION: 1, EXPIRY: 17, PENDING: 1}
"""Where the row key, or its hash, begins in the kinds of rows that have one. A split divides them by it."""

FORMAT_KEY: Final = META + b"\x00format"
APPLIED_KEY: Final = META + b"\x00applied"
SUM_KEY: Final = META + b"\x00rows"
"""The sum of the rows' hashes (storagenode.storage.row_sums): version of what is summed u8, position u64, sum u128. A
store without it, or with that of another position, is of an older release: it is summed when it is opened."""
SUM_VERSION: Final = 1
ENCRYPTION_KEY: Final = META + b"\x00encryption"
"""Takes the place of `SUM_KEY` in an encrypted store (storagenode.storage.encrypted_rows)."""
RELEASED_KEY: Final = META + b"\x00released"
"""CRC-32 u32, position u64 at which this replica of a sealed partition deleted its children's rows."""
FORMER_TALLIES: Final = (META + b"\x00-tallied", META + b"\x00t")
"""Releases 0.4.0 to 0.7.0 kept sums over groups of rows under these prefixes. Nothing reads them, and no copy does."""
OWN_KEYS: Final = frozenset((FORMAT_KEY, APPLIED_KEY, SUM_KEY, ENCRYPTION_KEY, RELEASED_KEY))
_NAMED: Final = META + b"\x01"

KEY_BYTES_MAX: Final = 1978
"""LMDB 1.0's bound on a whole key, first byte included."""
FORGOTTEN_ROWS_MAX: Final = 64
"""Operation id rows deleted by one write, so that no write pays for a whole generation."""

_POSITION: Final = struct.Struct(">Q")
_NUMBER: Final = struct.Struct(">H")
_PLACE: Final = struct.Struct(">QH")  # both in a row
_EXPIRY: Final = struct.Struct(">QQ")
_APPLIED: Final = struct.Struct("<QQQQQ")
_SUM: Final = struct.Struct("<BQ16s")
_INDEX_COUNT: Final = struct.Struct("<QQ")
_SIZE: Final = struct.Struct("<Q")
_CHECKSUM: Final = struct.Struct("<I")
_STAMP: Final = struct.Struct("<Q")
_DISTANCE: Final = struct.Struct("<I")
_ID_BYTES: Final = 12
"""The size of an operation id and its position offset."""


def prefix_end(prefix: bytes) -> bytes:
    """The first key after all keys that begin with this one byte."""
    return bytes((prefix[0] + 1,))


def row_prefix(index: int) -> bytes:
    """The key prefix of the table's rows (0) or of a local index."""
    return LOCAL_INDEX + _NUMBER.pack(index) if index else ITEM


def index_number(key: bytes) -> int | None:
    """The inverse of `row_prefix`, for a whole key. None for rows of other kinds."""
    kind = key[:1]
    if kind == LOCAL_INDEX:
        return int(_NUMBER.unpack_from(key, 1)[0])
    return 0 if kind == ITEM else None


def row_range(start: bytes, end: bytes, index: int = 0) -> tuple[bytes, bytes]:
    """The store key bounds for row keys start <= key < end, in the table or a local index.

    An empty `end` means the end of the partition.
    """
    prefix = row_prefix(index)
    if end:
        return prefix + start, prefix + end
    return prefix + start, LOCAL_INDEX + _NUMBER.pack(index + 1) if index else prefix_end(prefix)


def index_key(index: int, key: bytes) -> bytes:
    """The key of a local index's entry without its first byte: of `WriteBatch.index_entries`, and of its checksum."""
    return _NUMBER.pack(index) + key


def collection_key(hash_: bytes) -> bytes:
    """The key of an item collection's size."""
    return COLLECTION + hash_


def tombstone_key(key: bytes) -> bytes:
    """The key of an item's tombstone."""
    return TOMBSTONE + key


def expiry_key(generation: int, seconds: int, key: bytes) -> bytes:
    """The key of an item's row in the expiry index."""
    return EXPIRY + _EXPIRY.pack(generation, seconds) + key


def expired_row_key(row: bytes) -> bytes:
    """The row key of the item in the key of a row of the expiry index."""
    return row[len(EXPIRY) + _EXPIRY.size :]


def pending_key(key: bytes) -> bytes:
    """The key of the mark on the item with this row key."""
    return PENDING + key


def token_key(transaction: bytes) -> bytes:
    """The key of a token row."""
    return TOKEN + transaction


def token_age_key(position: int) -> bytes:
    """The key of the row by which tokens are found in order of age."""
    return TOKEN_AGE + _POSITION.pack(position)


def deferred_key(position: int) -> bytes:
    """The key of a deferred entry."""
    return DEFERRED + _POSITION.pack(position)


def position_of(key: bytes) -> int:
    """The position in the key of a change row, a token's age, operation ids or a deferred entry."""
    return int(_POSITION.unpack_from(key, 1)[0])


def meta_key(name: bytes) -> bytes:
    """The key of a named row."""
    return _NAMED + name


def change_key(position: int, number: int = 0) -> bytes:
    """The key of a change row: `number` tells the changes of one entry apart."""
    return CHANGE + _POSITION.pack(position) + _NUMBER.pack(number)


def change_place(key: bytes) -> tuple[int, int]:
    """Position and number in the key of a change row."""
    return _PLACE.unpack_from(key, len(CHANGE))


def changes_to_forget(batch: WriteBatch) -> int:
    """The limit on change rows that one write deletes: more than it adds, but bounded in cost."""
    return FORGOTTEN_ROWS_MAX + 2 * len(batch.changes) + batch.passed_changes


def format_row(partition: int, replica: int, *, deflated: bool = False) -> bytes:
    """Encode the format versions and the store's owner."""
    kinds = VERSIONS_IF_DEFLATED if deflated else VERSIONS
    versions = b"".join(prefix + bytes((version,)) for prefix, version in sorted(kinds.items()))
    return checked(_POSITION.pack(partition) + _POSITION.pack(replica) + versions)


def encode_applied(applied: Applied) -> bytes:
    """The applied row's value: the members as u64, then items and size of each local index."""
    fixed = _APPLIED.pack(applied.position, applied.epoch, applied.stamp, applied.items, applied.size)
    return checked(b"".join((fixed, *(_INDEX_COUNT.pack(*count) for count in applied.indexes))))


def decode_applied(value: bytes | None) -> Applied:
    """Decode the applied row; a missing row means an empty partition. Raises StoreBroken if it is damaged."""
    if value is None:
        return Applied()
    data = unchecked(value)
    try:
        counts = _INDEX_COUNT.iter_unpack(data[_APPLIED.size :])
        position, epoch, stamp, items, size = _APPLIED.unpack_from(data)
        return Applied(position, epoch, stamp, items, size, tuple([IndexCount(*count) for count in counts]))
    except struct.error as error:
        raise StoreBroken("the applied row has another length") from error


def encode_sum(position: int, value: int) -> bytes:
    """The value of the row that keeps the sum of the rows' hashes."""
    return checked(_SUM.pack(SUM_VERSION, position, value.to_bytes(16, "little")))


def decode_sum(value: bytes | None, position: int) -> int | None:
    """The sum as of `position`; None if none of that position is kept. Raises StoreBroken if it is damaged."""
    if value is None:
        return None
    version, found, sum_ = _SUM.unpack(unchecked(value))
    return int.from_bytes(sum_, "little") if (version, found) == (SUM_VERSION, position) else None


def encode_collection(size: int) -> bytes:
    """The value of an item collection's row."""
    return checked(_SIZE.pack(size))


def decode_collection(value: bytes | None) -> int:
    """Decode a collection's size; a missing row means empty. Raises StoreBroken if it is damaged."""
    return 0 if value is None else int(_SIZE.unpack(unchecked(value))[0])


def operation_ids_key(first_position: int) -> bytes:
    """The key of an operation id row."""
    return OPERATION_IDS + _POSITION.pack(first_position)


def encode_operation_ids(row: OperationIdRow) -> bytes:
    """The value of an operation id row."""
    first, count = row.positions[0], len(row.ids)
    return checked(struct.pack(f"<Q{count}Q{count}I", row.stamp_ms, *row.ids, *[at - first for at in row.positions]))


def decode_operation_ids(key: bytes, value: bytes) -> OperationIdRow:
    """Decode the row's value. Raises StoreBroken if it is damaged."""
    data = unchecked(value)
    count, rest = divmod(len(data) - _STAMP.size, _ID_BYTES)
    if count < 1 or rest:
        raise StoreBroken("an operation id row has an odd length")
    (first,) = _POSITION.unpack_from(key, len(OPERATION_IDS))
    stamp_ms, *values = struct.unpack(f"<Q{count}Q{count}I", data)
    return OperationIdRow(stamp_ms, tuple(values[:count]), tuple([first + distance for distance in values[count:]]))


def last_position_of(key: bytes, value: bytes) -> int:
    """The last position that an operation id row covers, without decoding it. Raises StoreBroken."""
    try:
        (first,) = _POSITION.unpack_from(key, len(OPERATION_IDS))
        (distance,) = _DISTANCE.unpack_from(value, len(value) - _DISTANCE.size)
    except struct.error as error:
        raise StoreBroken("an operation id row is cut short") from error
    return int(first + distance)


def rows(batch: WriteBatch) -> Iterator[tuple[bytes, bytes | None]]:
    """The rows that a batch sets, or deletes if the value is None. Excludes garbage-collected rows."""
    for key, stored in batch.items.items():
        yield ITEM + key, stored
    yield from other_rows(batch)


def other_rows(batch: WriteBatch) -> Iterator[tuple[bytes, bytes | None]]:
    """Like `rows`, without the items."""
    for key, stored in batch.index_entries.items():
        yield LOCAL_INDEX + key, stored
    for hash_, size in batch.collections.items():
        yield collection_key(hash_), encode_collection(size) if size else None
    for position, number, change in batch.changes:
        yield change_key(position, number), change
    yield from batch.rows.items()
    for name, value in batch.meta.items():
        yield meta_key(name), value
    ids = batch.operation_ids
    if ids is not None:
        yield operation_ids_key(ids.positions[0]), encode_operation_ids(ids)
    yield APPLIED_KEY, encode_applied(batch.applied)


def checked(data: bytes) -> bytes:
    """A row's value: a CRC-32 (u32) before the data."""
    return _CHECKSUM.pack(crc32(data)) + data


def unchecked(value: bytes) -> bytes:
    """Verify the CRC of a `checked` value, and return the data without it. Raises StoreBroken if it is damaged."""
    data = value[_CHECKSUM.size :]
    if len(value) < _CHECKSUM.size or crc32(data) != _CHECKSUM.unpack_from(value)[0]:
        raise StoreBroken("a row's checksum is wrong")
    return data
