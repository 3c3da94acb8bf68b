"""An in-memory store with the same rows in a sorted map, for replicas that keep no store on disk, and for tests.

It implements `store.Store`, and mirrors `lmdb_store.py`. A *whole key* begins with a byte for the kind of row
(`layout.py`). The *row sum* is an additive checksum that every write updates, and a *walk* recomputes it in slices to
find damage (`row_sums.py`). A `frozen` walk sees the rows of one moment, and a `void` one was cancelled.
"""

import struct
from bisect import bisect_left, insort
from collections.abc import Callable, Generator
from contextlib import closing
from functools import partial
from itertools import chain, islice
from typing import Final

from trizone.dynamo import codec
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.encrypted_rows import ItemPage, ReplicaKeys
from trizone.storagenode.storage.paging.lookups import IN_MEMORY
from trizone.storagenode.storage.row_sums import ALL, Moved, RowSum, RowWalk, is_summed, load_sum, row_hash
from trizone.storagenode.storage.store import (
    Applied,
    CopyProgress,
    OperationIdRow,
    Space,
    Store,
    StoreBroken,
    StoreError,
    WriteBatch,
)

_ROW: Final = struct.Struct("<II")


class MemoryStore:
    """A sorted map. It survives `close`, as an environment's pages survive a killed process."""

    checkpoints: Checkpoints | None = None
    pages = IN_MEMORY
    is_large = is_stand_in = False

    def __init__(self) -> None:
        self._rows: dict[bytes, bytes] = {}
        self._keys: list[bytes] = []
        self._applied = Applied()
        self._sum = RowSum()
        self._open_scans = 0
        self._size = 0
        self.keys, self.encrypted = ReplicaKeys(), False

    @property
    def is_known_large(self) -> bool:
        """Whether a test has declared it large."""
        return self.is_large

    def get(self, key: bytes) -> bytes | None:
        """An item's stored bytes by its row key."""
        return self.row(layout.ITEM + key)

    def item_size(self, key: bytes) -> int:
        """The size of a verified item, or 0."""
        stored = self.get(key)
        return 0 if stored is None else codec.opened(key, stored)[0]

    def collection_size(self, hash_: bytes) -> int:
        """The size of an item collection."""
        return layout.decode_collection(self._rows.get(layout.collection_key(hash_)))

    def scan(
        self, start: bytes, end: bytes, *, reverse: bool = False, index: int = 0
    ) -> Generator[tuple[bytes, bytes]]:
        """Rows with start <= key < end, as of the time that the first is read."""
        skipped = len(layout.row_prefix(index))
        for key, value in self._plain(self._range(*layout.row_range(start, end, index), reverse=reverse)):
            yield key[skipped:], value

    def read_page(self, low: bytes, high: bytes, rows_max: int, size_max: int, *, reverse: bool) -> ItemPage:
        """Return a page of items or index entries."""
        with closing(self._range(low, high, reverse=reverse)) as rows:
            if self.encrypted:
                return self.keys.read_page(rows, low, high, rows_max, size_max)
            return codec.open_page(islice(rows, rows_max), size_max)

    def row(self, key: bytes) -> bytes | None:
        """The value of a row, by its full store key."""
        return self.keys.decrypt(key, self._rows.get(key)) if self.encrypted else self._rows.get(key)

    def rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        """Rows of any kind with low <= whole key < high."""
        return self._plain(self._range(low, high))

    def uninflated_rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        """The same as `rows`, since this store deflates none."""
        return self.rows(low, high)

    def deflates(self) -> bool:
        """Return False."""
        return False

    def meta(self, name: bytes) -> bytes | None:
        """The value of a named metadata row."""
        return self._rows.get(layout.meta_key(name))

    def applied(self) -> Applied:
        """The applied position and counts."""
        return self._applied

    def write(self, batch: WriteBatch) -> None:
        """Do all of `batch` or raise ValueError."""
        if batch.applied.position < self._applied.position:
            raise ValueError(f"position {batch.applied.position} is applied after {self._applied.position}")
        changes = list(layout.rows(batch))
        if any(len(key) > layout.KEY_BYTES_MAX for key, _ in changes):
            raise ValueError(f"a key is longer than {layout.KEY_BYTES_MAX} bytes or empty")
        if self._open_scans:
            # Copy on write: open scans keep the old rows.
            self._rows, self._keys, self._open_scans = dict(self._rows), list(self._keys), 0
        summed = {key: value for key, value in changes if is_summed(key)}
        # By how much each row changes the row sum.
        moved: Moved = [(key, row_hash(key, value) - row_hash(key, self.row(key))) for key, value in summed.items()]
        if self.encrypted or batch.encrypts:
            changes = [(key, None if value is None else self.keys.encrypt(key, value)) for key, value in changes]
            # `row` holds the encrypted sum. Without the encryption keys it is None, and the old one stays.
            after, row = self._sum.encrypted_after(moved, self.keys)
            changes.append((layout.ENCRYPTION_KEY, row or self._rows[layout.ENCRYPTION_KEY]))
            self.encrypted = True
        else:
            after = self._sum.after(moved)
            changes.append((layout.SUM_KEY, layout.encode_sum(batch.applied.position, after)))
        for key, value in changes:
            self._put(key, value)
        self._forget(batch.forget_operation_ids_before)
        if batch.forget_changes_to:
            batch.leaves_changes = self._forget_changes(batch.forget_changes_to, layout.changes_to_forget(batch))
        self._applied = batch.applied
        self._sum.take(after, moved)

    def row_sum(self) -> int:
        """The sum of the rows' hashes."""
        return self._sum.current(self.keys)

    def begin_walk(self, *, frozen: bool = False) -> RowWalk:
        """A walk over all rows."""
        walk = self._sum.follow(RowWalk())
        if frozen:
            walk.freeze(self.rows(*ALL), self.row_sum())
        return walk

    def walk_slice(self, walk: RowWalk, rows_max: int) -> Callable[[], None]:
        """Return a function that checks the walk's next slice."""
        walk.begin()
        if walk.frozen is not None:
            return partial(walk.take, walk.frozen.rows, rows_max)
        rows = self.rows(walk.low, ALL[1])
        first = next(rows, None)  # the view is as of now

        def look() -> None:
            with closing(rows):
                if not walk.void:
                    walk.take(rows if first is None else chain((first,), rows), rows_max)

        return look

    def operation_ids(self, first_position: int = 0) -> Generator[OperationIdRow]:
        """Yield the operation id rows that begin at `first_position` or later, in order of position."""
        for key, value in self._range(
            layout.operation_ids_key(first_position), layout.prefix_end(layout.OPERATION_IDS)
        ):
            yield layout.decode_operation_ids(key, value)

    def persist(self) -> None:
        """Nothing to do."""

    def sync(self) -> None:
        """Nothing to do."""

    def space(self) -> Space:
        """The rows' own bytes."""
        return Space(self._size, self._size)

    def copy(self, *, packed: bool = False) -> MemoryCopy:  # noqa: ARG002
        """A copy of the store as it is now. It has only one form."""
        return MemoryCopy([(key, self._rows[key]) for key in self._keys], self._applied)

    def load(self, data: bytes) -> None:
        """Take the rows of a copy. Raises StoreBroken."""
        offset = 0
        try:
            while offset < len(data):
                key_bytes, value_bytes = _ROW.unpack_from(data, offset)
                start = offset + _ROW.size
                offset = start + key_bytes + value_bytes
                if offset > len(data):
                    raise StoreBroken("a copy is cut short")
                self._put(data[start : start + key_bytes], data[start + key_bytes : offset])
        except struct.error as error:
            raise StoreBroken("a copy is cut short") from error
        self._applied = layout.decode_applied(self._rows.get(layout.APPLIED_KEY))
        self._sum = load_sum(self, self._applied.position)
        self.encrypted = layout.ENCRYPTION_KEY in self._rows

    def take_over(self, other: Store) -> None:
        """Adopt the other store's rows. The other store must not be used again."""
        assert isinstance(other, MemoryStore)
        self._sum.void()
        self._rows, self._keys, self._applied, self._sum = other._rows, other._keys, other._applied, other._sum
        self._size, self.encrypted = other._size, other.encrypted

    def close(self) -> None:
        """Cancel the running walks. The rows stay."""
        self._sum.void()

    def _plain(self, rows: Generator[tuple[bytes, bytes]]) -> Generator[tuple[bytes, bytes]]:
        return self.keys.decrypt_all(rows) if self.encrypted else rows

    def _range(self, low: bytes, high: bytes, *, reverse: bool = False) -> Generator[tuple[bytes, bytes]]:
        rows, keys = self._rows, self._keys
        first, last = bisect_left(keys, low), bisect_left(keys, high)
        self._open_scans += 1
        try:
            for at in range(last - 1, first - 1, -1) if reverse else range(first, last):
                yield keys[at], rows[keys[at]]
        finally:
            if keys is self._keys:  # otherwise a write has copied the rows and reset the count
                self._open_scans -= 1

    def _put(self, key: bytes, value: bytes | None) -> None:
        if (old := self._rows.get(key)) is not None:
            self._size -= len(key) + len(old)
        if value is not None:
            self._size += len(key) + len(value)
            if old is None:
                insort(self._keys, key)
            self._rows[key] = bytes(value)
        elif self._rows.pop(key, None) is not None:
            del self._keys[bisect_left(self._keys, key)]

    def _forget_changes(self, position: int, rows_max: int) -> bool:
        """Delete the oldest change rows up to `position`, at most `rows_max` of them. Return whether more are left."""
        first = bisect_left(self._keys, layout.CHANGE)
        last = bisect_left(self._keys, layout.change_key(position + 1))
        for key in self._keys[first : min(last, first + rows_max)]:
            self._put(key, None)
        return last > first + rows_max

    def _forget(self, position: int) -> None:
        """Delete some of the oldest rows of operation ids, which recognise retries, that end before this position."""
        first = bisect_left(self._keys, layout.OPERATION_IDS)
        oldest = self._keys[first : first + layout.FORGOTTEN_ROWS_MAX]
        for key in oldest:
            if not key.startswith(layout.OPERATION_IDS) or layout.last_position_of(key, self._rows[key]) >= position:
                return
            self._put(key, None)


class MemoryCopy:
    """All rows as lengths, key and value, one after another."""

    row_bytes = 0

    def __init__(self, rows: list[tuple[bytes, bytes]], applied: Applied) -> None:
        self.applied = applied
        self.progress = CopyProgress()
        self._data = b"".join(_ROW.pack(len(key), len(value)) + key + value for key, value in rows)
        self._offset = 0
        self.closed = False

    def read(self, size: int) -> bytes:
        """The next `size` bytes, fewer only at the end."""
        if self.closed:
            raise StoreError("the copy is closed")
        self._offset += size
        return self._data[self._offset - size : self._offset]

    def close(self) -> None:
        """End it."""
        self.closed = True
