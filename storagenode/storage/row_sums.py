"""The additive checksum of a store: the sum of its rows' hashes, updated with every write.

It covers only rows that the log fully determines. That excludes operation ids and change rows, whose batching and
deletion vary, deferred entries, and the store's own metadata (owner, applied position). The sum is therefore equal on
all unlocked replicas at the same position. It also matches a full scan, unless rows are damaged, missing or spurious.

For items and local index entries it covers only the key and header. The header's checksum covers the rest, so large
items cost no more than small ones.

A store computes its new sum with `RowSum.after`, and calls `RowSum.take` once the write has succeeded. A `RowWalk` is
the full scan, which `integrity/file_walk.py` makes in the order of the file. A *whole key* begins with one byte for the
kind of row (`layout.py`).
"""

import struct
from collections.abc import Generator, Iterable
from contextlib import closing
from dataclasses import dataclass
from hashlib import blake2b
from math import inf
from typing import Final
from weakref import WeakSet

from trizone.dynamo import codec
from trizone.dynamo.change import decode_change
from trizone.storagenode.core.store_errors import DAMAGE, StoreBroken
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.deflated_rows import inflate, intact_item_header
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys, record_in
from trizone.storagenode.storage.paging.lookups import RowLookup, RowRange
from trizone.storagenode.storage.store import StoreRows

_PERSON: Final = b"trizone rows 1"
"""BLAKE2b's personalisation: these hashes are like no others. The number is the version of what is hashed."""
MODULUS: Final = 1 << 128
_LENGTH: Final = struct.Struct("<H")
_begun: Final = blake2b(digest_size=16, person=_PERSON).copy  # half the time of making a new one
_number: Final = int.from_bytes
_WITH_HEADER: Final = (layout.ITEM[0], layout.TOMBSTONE[0], layout.LOCAL_INDEX[0])
_NOT_SUMMED: Final = (layout.CHANGE[0], layout.OPERATION_IDS[0], layout.DEFERRED[0])
_OWN: Final = layout.META + b"\x00"
_UNCHECKED_META: Final = (layout.meta_key(b""), *layout.FORMER_TALLIES)
_ITEM: Final = layout.ITEM[0]
_PLAIN_ITEM: Final = bytes((codec.VERSION,))
_TOMBSTONE: Final = layout.TOMBSTONE[0]
SLICE_BYTES_MAX: Final = 4 << 20
_ALL_LOW: Final = b"\x00"
_ALL_HIGH: Final = b"\xff" * 8

type KeyRange = tuple[bytes, bytes]
"""The whole keys with low <= key < high."""
type Moved = list[tuple[bytes, int]]
"""(whole key, by how much the sum changes) of the rows that a write changed."""


def is_summed(key: bytes) -> bool:
    """Whether the row with this whole key is part of the sum."""
    return key[0] not in _NOT_SUMMED and not key.startswith(_OWN)


def row_hash(key: bytes, value: bytes | None) -> int:
    """A row's part of the sum; 0 for no row."""
    if value is None:
        return 0
    hashed = _begun()
    if key[0] in _WITH_HEADER:  # the header has a fixed length, so the concatenation is unambiguous
        hashed.update(key + value[: codec.HEADER_SIZE])
    else:
        hashed.update(_LENGTH.pack(len(key)) + key + value)
    return _number(hashed.digest(), "little")


def item_moved(key: bytes, before: bytes | None, after: bytes | None) -> int:
    """The difference of an item's `row_hash` values, optimized because every write computes it on every replica."""
    moved = 0
    if after is not None:
        hashed = _begun()
        hashed.update(key + after[: codec.HEADER_SIZE])
        moved = _number(hashed.digest(), "little")
    if before is not None:
        hashed = _begun()
        hashed.update(key + before[: codec.HEADER_SIZE])
        moved -= _number(hashed.digest(), "little")
    return moved


def verify_row(key: bytes, value: bytes) -> None:
    """Check a row by its own checksum, or else by the form of its kind. Raises CorruptItem, StoreBroken."""
    kind = key[0]
    if kind in _WITH_HEADER:
        codec.opened(key[1:], value)
        if kind == _TOMBSTONE and len(value) > codec.HEADER_SIZE:  # the checksum omits the kind
            raise StoreBroken("an item stands among the tombstones")
        if kind != _TOMBSTONE and value[1] & codec.TOMBSTONE:  # the header's second byte has the flags
            raise StoreBroken("a tombstone stands among the items")
    elif kind == layout.CHANGE[0]:
        decode_change(value)
    elif kind == layout.META[0]:
        if not (key.startswith(_UNCHECKED_META) or key in layout.OWN_KEYS):
            raise StoreBroken("a row has an unknown name")
    elif kind != layout.EXPIRY[0] or value:  # an intact expiry row is empty, and has no checksum
        layout.unchecked(value)  # raises if the CRC is wrong


@dataclass(eq=False, slots=True)
class RowCheck:
    """What verifying some rows has found."""

    rows: int = 0
    size: int = 0
    """Bytes of their keys and values."""
    total: int = 0
    """The sum of their hashes."""
    damaged_rows: int = 0
    damaged: tuple[str, ...] = ()
    """Descriptions of the first few rows that fail their checksums."""

    @property
    def sum(self) -> int:
        """The row sum."""
        return self.total % MODULUS

    def take(self, rows: Iterable[tuple[bytes, bytes]], rows_max: float = inf, size_max: float = inf) -> bytes | None:
        """Verify and sum rows. Return the last one's key if it has reached a limit, or None once there are no more.

        The rows may be deflated. Such an item is inflated only if it fails the checksum of its stored bytes.
        """
        last, total, count, size, intact = None, 0, 0, 0, codec.is_intact_item
        for key, value in rows:
            if key[0] != _ITEM:
                header = b""
            elif value[:1] == _PLAIN_ITEM:
                header = value[: codec.HEADER_SIZE] if intact(key[1:], value) else b""
            else:
                header = intact_item_header(key, value)
            if header:  # nearly all rows, so `row_hash` is spelled out
                hashed = _begun()
                hashed.update(key + header)
                total += _number(hashed.digest(), "little")
            else:
                total += self._check(key, inflate(key, value))
            size += len(key) + len(value)
            count += 1
            if count >= rows_max or size >= size_max:
                last = key
                break
        self.rows += count
        self.size += size
        self.total += total
        return last

    def _check(self, key: bytes, value: bytes) -> int:
        """Verify a row of any kind, note its damage, and return its part of the sum."""
        try:
            verify_row(key, value)
        except DAMAGE as error:
            self.damaged_rows += 1
            self.damaged = (*self.damaged, str(error))[:DAMAGED_TOLD_MAX]
        return row_hash(key, value) if is_summed(key) else 0

    def add(self, intact: RowCheck) -> None:
        """Count further rows, none of which is damaged."""
        self.rows += intact.rows
        self.size += intact.size
        self.total += intact.total


class RowWalk:
    """Sums all rows by key during concurrent writes, keeping the sum current for the rows already visited.

    It runs in slices. Call `begin` and `end` on the store's writer thread; `take` may run in another thread between
    them.
    """

    def __init__(self) -> None:
        self.found = RowCheck()
        self.low = _ALL_LOW
        """All rows below this key are visited."""
        self.is_new = True
        """Whether no slice has ended yet."""
        self.whole = False
        """Whether the walk has reached the end."""
        self.void = False
        """The store was replaced or closed, or a slice has failed: the walk is of no use."""
        self.inflates = True
        """Whether it also proves that deflated items inflate to what was written. That can double its time."""
        self.disk_reads = 0
        """The reads that have fetched its pages."""
        self.written_rows = 0
        """The rows that were written while it ran."""
        self._during: Moved | None = None  # the writes since the running slice began; None between slices

    def gaps(self, rows: int) -> list[KeyRange]:  # noqa: ARG002
        """Return the ranges that the next slice of so many rows reads, in order."""
        return [(self.low, _ALL_HIGH)]

    def lookups(self, rows: int) -> list[RowLookup]:
        """Return what that slice will read."""
        return [RowRange(self.low, _ALL_HIGH, rows, SLICE_BYTES_MAX)]

    def begin(self) -> None:
        """Start a slice on the store's current view."""
        self._during = []

    def take(self, rows: Iterable[tuple[bytes, bytes]], rows_max: int, high: bytes = _ALL_HIGH) -> None:
        """Verify and sum the next rows of that view. `rows` has all that are not yet visited below `high`."""
        last = self.found.take(rows, rows_max, SLICE_BYTES_MAX)
        self.low = high if last is None else last + b"\x00"

    def end(self) -> None:
        """Merge the slice and the writes made since it began."""
        self.is_new, self.whole = False, self.low >= _ALL_HIGH
        during, self._during = self._during or [], None
        for key, change in during:
            self._settle(key, change)

    def moved(self, changes: Moved) -> None:
        """Account for a write. During a slice this is put off, since it is not yet known how far that will get."""
        self.written_rows += len(changes)
        if self._during is not None:
            self._during += changes
            return
        for key, change in changes:
            self._settle(key, change)

    def _settle(self, key: bytes, change: int) -> None:
        """Add a row's change if the walk has passed it. Otherwise a later slice reads its new value."""
        if key < self.low:
            self.found.total += change


DAMAGED_TOLD_MAX: Final = 3


class RowSum:
    """The kept sum of one store, and the walks that follow its writes."""

    def __init__(self, value: int = 0, encrypted: bytes | None = None) -> None:
        """Start from `value`, or from the `encrypted` row with the sum, which `current` decrypts on first use."""
        self.value = value
        self._encrypted = encrypted
        self._walks: WeakSet[RowWalk] = WeakSet()
        self.is_followed = False
        """Whether a walk may be running."""

    def current(self, keys: ReplicaKeys) -> int:
        """The sum. Raises StoreLocked, StoreBroken."""
        if self._encrypted is not None:
            self.value, self._encrypted = keys.decode_sum(self._encrypted), None
        return self.value

    def encrypted_after(self, changes: Moved, keys: ReplicaKeys) -> tuple[int, bytes | None]:
        """Return the sum after these changes, and the new value of the row `layout.ENCRYPTION_KEY` that holds it.

        A locked replica writes only deferred entries, which are not summed. The row is then None, and stays as it is.
        """
        if keys.cipher is None and not changes:
            return self.value, None
        self.current(keys)
        after = self.after(changes)
        return after, keys.encode_sum(after)

    def follow(self, walk: RowWalk) -> RowWalk:
        """Return a new walk, which now follows the writes for as long as its caller keeps it."""
        self._walks.add(walk)
        self.is_followed = True
        return walk

    def void(self) -> None:
        """Invalidate the running walks, because the rows were replaced."""
        for walk in self._walks:
            walk.void = True
        self._walks.clear()

    def after(self, changes: Moved) -> int:
        """The sum as it is after these changes."""
        return (self.value + sum([change for _, change in changes])) % MODULUS

    def take(self, value: int, changes: Moved) -> None:
        """Adopt the `value` that `after` gave, now that these changes are written, and tell the running walks."""
        self.value = value
        if self.is_followed:
            self.is_followed = bool(self._walks)
            for walk in self._walks:
                walk.moved(changes)


def load_sum(store: StoreRows, position: int) -> RowSum:
    """The sum of a store that has just been opened at `position`. Raises StoreBroken."""
    if (encrypted := store.row(layout.ENCRYPTION_KEY)) is not None:
        record_in(encrypted)  # raises if the row's plain part is damaged
        return RowSum(0, encrypted)
    kept = layout.decode_sum(store.row(layout.SUM_KEY), position)
    return RowSum(sum_of(store.rows(*ALL)) if kept is None else kept)


def sum_of(rows: Generator[tuple[bytes, bytes]]) -> int:
    """The sum over rows, for a store that has none yet."""
    with closing(rows) as found:
        return sum(row_hash(key, value) for key, value in found if is_summed(key)) % MODULUS


ALL: Final = (_ALL_LOW, _ALL_HIGH)
"""The range of all whole keys."""
