"""A partition replica's store in an LMDB environment of its own.

Commits are not synced: after a killed process the environment is whole, and the log is replayed from its applied
position; after a crash of the machine it is thrown away (`storage/stop_files.py`).
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from functools import partial as bound
from itertools import chain
from typing import TypeAlias, cast

import lmdb

from trizone.cluster.runtime.disk import Disk
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.encrypted_rows import UNREADABLE, ItemPage, ReplicaKeys
from trizone.storagenode.storage.formats import read_format
from trizone.storagenode.storage.lmdb_copy import LmdbCopy
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.map_size import FIRST_MAP_BYTES
from trizone.storagenode.storage.memory_environment import MemoryEnvironment
from trizone.storagenode.storage.row_sums import ALL, Moved, RowSum, RowWalk, is_summed, item_moved, load_sum, row_hash
from trizone.storagenode.storage.store import Applied, OperationIdRow, Space, StoreBroken, WriteBatch

_Rows: TypeAlias = Iterable[tuple[bytes, bytes]]
"""A cursor's rows without `buffers`, which lmdb's type hints do not express."""


class LmdbStore:
    """One thread at a time uses it; only syncs, copies and the slices of a walk run beside that thread."""

    def __init__(
        self,
        path: str,
        partition: int,
        replica: int,
        *,
        map_bytes: int = FIRST_MAP_BYTES,
        copied: bool = False,
        is_file: bool = False,
        later_on: Disk | None = None,
        syncs: bool = True,
    ) -> None:
        """Open, or create in an existing folder. Raises StoreBroken if it is damaged or another replica's, StoreUnknown
        if a newer version of Trizone wrote it.

        `copied`: `path` is a file, the copy of some replica's store of the same partition; it becomes this replica's.
        `is_file`: `path` is a file, not a folder. `map_bytes`: the first size of its memory map.
        `later_on`: it begins empty and in memory, and creates its folder on this disk when it has to.
        """
        self._environment: Environment | MemoryEnvironment = (
            Environment(path, map_bytes, is_file=copied or is_file, create=not copied)
            if later_on is None
            else MemoryEnvironment(later_on, path)
        )
        self._syncs = syncs
        self._unsynced_folder = None if later_on is None else (later_on, path)
        self._walking = threading.Lock()
        self._sum = RowSum()
        self.keys, self.encrypted = ReplicaKeys(), False
        try:
            self._claim(partition, replica, copied=copied)
            self._applied = layout.decode_applied(self.row(layout.APPLIED_KEY))
            self._sum = load_sum(self, self._applied.position)
            self.encrypted = self.row(layout.ENCRYPTION_KEY) is not None
        except BaseException:
            self._environment.close()
            raise

    def get(self, key: bytes) -> bytes | None:
        """An item's stored bytes by its row key."""
        if self.encrypted:
            return self.row(layout.ITEM + key)
        return self._environment.get(layout.ITEM + key)

    def collection_size(self, hash_: bytes) -> int:
        """The size of an item collection."""
        return layout.decode_collection(self._environment.get(layout.collection_key(hash_)))

    def scan(
        self, start: bytes, end: bytes, *, reverse: bool = False, index: int = 0
    ) -> Generator[tuple[bytes, bytes], None, None]:
        """Rows with start <= key < end, within one read transaction that ends with the iterator."""
        low, high = layout.row_range(start, end, index)
        skipped = len(layout.row_prefix(index))
        walk = _downwards if reverse else _upwards
        if self.encrypted:
            opened, prefix = self.keys.require().open_rows, low[:skipped]
            return self._environment.scan(lambda cursor: opened(walk(cursor, low, high, skipped), prefix, UNREADABLE))
        return self._environment.scan(lambda cursor: walk(cursor, low, high, skipped))

    def read_page(self, low: bytes, high: bytes, rows_max: int, size_max: int, *, reverse: bool) -> ItemPage:
        """The next items of an encrypted store."""

        def read(cursor: lmdb.Cursor) -> Iterator[ItemPage]:
            rows = _below(cursor, high) if reverse else _from(cursor, low)
            yield self.keys.read_page(rows, low, high, rows_max, size_max)

        (page,) = self._environment.scan(read)
        return page

    def row(self, key: bytes) -> bytes | None:
        """The value of a row, by its full store key."""
        value = self._environment.get(key)
        return self.keys.decrypt(key, value) if self.encrypted else value

    def rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes], None, None]:
        """Rows of any kind with low <= whole key < high."""
        rows = self._environment.scan(lambda cursor: _upwards(cursor, low, high, 0))
        return self.keys.decrypt_all(rows) if self.encrypted else rows

    def meta(self, name: bytes) -> bytes | None:
        """The value of a named metadata row."""
        return self._environment.get(layout.meta_key(name))

    def applied(self) -> Applied:
        """The applied position and counts."""
        return self._applied

    def write(self, batch: WriteBatch) -> None:
        """One transaction. Raises StoreFull, StoreBroken, ValueError; then nothing of it was kept."""
        if batch.applied.position < self._applied.position:
            raise ValueError(f"position {batch.applied.position} is applied after {self._applied.position}")
        if isinstance(self._environment, MemoryEnvironment) and self._environment.is_full:
            self.persist()
        after, moved = self._environment.write(bound(self._write, batch), self._end_walk)
        self._applied = batch.applied
        self.encrypted |= batch.encrypts
        self._sum.take(after, moved)

    def _write(self, batch: WriteBatch, writing: lmdb.Transaction[bytes]) -> tuple[int, Moved]:
        """Write the rows; return the new row sum and each row's part in its change."""
        moved: Moved = []
        is_encrypted = self.encrypted or batch.encrypts
        rows = _EncryptedWrites(writing, self.keys) if is_encrypted else writing
        put, delete, replace, pop = rows.put, writing.delete, rows.replace, rows.pop
        for item, value in sorted(batch.items.items()):  # neighbours share pages in the CPU's cache
            key = layout.ITEM + item
            before = pop(key) if value is None else replace(key, value)
            moved.append((key, item_moved(key, before, value)))
        for key, value in layout.other_rows(batch):
            if is_summed(key):
                before = pop(key) if value is None else replace(key, value)
                moved.append((key, row_hash(key, value) - row_hash(key, before)))
            elif value is None:
                delete(key)
            else:
                put(key, value)
        if is_encrypted:
            after, row = self._sum.encrypted_after(moved, self.keys)
            if row is not None:
                put(layout.ENCRYPTION_KEY, row)
        else:
            after = self._sum.after(moved)
            put(layout.SUM_KEY, layout.encode_sum(batch.applied.position, after))
        if batch.forget_operation_ids_before:
            _forget(writing, batch.forget_operation_ids_before)
        if batch.forget_changes_to:
            _forget_changes(writing, batch.forget_changes_to, layout.changes_to_forget(batch))
        return after, moved

    def row_sum(self) -> int:
        """The sum of the rows' hashes, from memory."""
        return self._sum.current(self.keys)

    def begin_walk(self) -> RowWalk:
        """A walk over all rows."""
        return self._sum.begin_walk()

    def walk_slice(self, walk: RowWalk, rows_max: int) -> Callable[[], None]:
        """The next slice of a walk."""
        walk.begin()
        rows = self.rows(walk.low, ALL[1])
        first = next(rows, None)  # the view is as of now
        return bound(self._walk_slice, walk, rows, first, rows_max)

    def _walk_slice(
        self,
        walk: RowWalk,
        rows: Generator[tuple[bytes, bytes], None, None],
        first: tuple[bytes, bytes] | None,
        rows_max: int,
    ) -> None:
        with self._walking:
            if walk.void:
                return
            with closing(rows):
                walk.take(rows if first is None else chain((first,), rows), rows_max)

    def operation_ids(self) -> Iterator[OperationIdRow]:
        """All operation id rows, in order of position."""
        low, high = layout.OPERATION_IDS, layout.prefix_end(layout.OPERATION_IDS)
        with closing(self.rows(low, high)) as rows:
            for key, value in rows:
                yield layout.decode_operation_ids(key, value)

    def persist(self) -> None:
        """Move the rows from memory to the disk, unless they are there. Raises StoreError."""
        self._on_disk()

    def _on_disk(self) -> Environment:
        if isinstance(self._environment, MemoryEnvironment):
            self._environment = self._environment.to_disk(FIRST_MAP_BYTES)
        return self._environment

    def sync(self) -> None:
        """Make everything on the disk durable."""
        if not self._syncs or isinstance(self._environment, MemoryEnvironment):
            return
        self._environment.sync()
        if self._unsynced_folder is not None:
            disk, path = self._unsynced_folder
            try:
                disk.sync_directory(path)
                disk.sync_directory(path.rpartition("/")[0])
            except OSError as error:
                raise StoreBroken(str(error)) from error
            self._unsynced_folder = None

    def space(self) -> Space:
        """The file up to its last page, and the pages of its tree."""
        return self._environment.space()

    def copy(self) -> LmdbCopy:
        """A copy under a read transaction that ends with it: until then the file may grow."""
        return self._on_disk().copy(layout.decode_applied(self.row(layout.APPLIED_KEY)))

    def swap(self, other: LmdbStore, file: str) -> None:
        """Exchange contents with `other`, whose file was renamed to `file`. The other store may then only be closed."""
        self._end_walk()
        self._environment, other._environment = other._environment, self._environment
        self._applied, self._sum, other._sum = other._applied, other._sum, self._sum
        self.encrypted = other.encrypted
        self._on_disk().renamed(file)

    def close(self) -> None:
        """Close without syncing. Copies end; a sync or a slice of a walk under way is waited for."""
        self._end_walk()
        self._environment.close()

    def _end_walk(self) -> None:
        with self._walking:
            self._sum.void()

    def _claim(self, partition: int, replica: int, *, copied: bool) -> None:
        """Check the store's owner and migrate its format. Raises StoreUnknown if it is from a newer version."""
        path, row = self._environment.path, self.row(layout.FORMAT_KEY)
        found = None if row is None else read_format(row)
        if copied and (found is None or found.partition != partition):
            raise StoreBroken(f"{path} is no copy of partition {partition}")
        if not copied and found is not None and (found.partition, found.replica) != (partition, replica):
            raise StoreBroken(f"{path} is of another replica")
        outdated = [] if found is None else found.outdated(path)
        ours = layout.format_row(partition, replica)
        if row == ours:
            return

        def convert(writing: lmdb.Transaction[bytes]) -> None:
            for kind in outdated:
                assert found is not None
                rows = list(_upwards(writing.cursor(), kind, layout.prefix_end(kind), 0))
                for key, value in found.converted(kind, rows):
                    if value is None:
                        writing.delete(key)
                    else:
                        writing.put(key, value)
            writing.put(layout.FORMAT_KEY, ours)

        self._environment.write(convert, self._end_walk)


class _EncryptedWrites:
    """The calls of a transaction that take or return values, for an encrypted store."""

    def __init__(self, writing: lmdb.Transaction[bytes], keys: ReplicaKeys) -> None:
        self._writing, self._encrypt, self._decrypt = writing, keys.encrypt, keys.decrypt

    def put(self, key: bytes, value: bytes) -> object:
        return self._writing.put(key, self._encrypt(key, value))

    def replace(self, key: bytes, value: bytes) -> bytes | None:
        before = self._writing.replace(key, self._encrypt(key, value))
        return before and self._decrypt(key, before)

    def pop(self, key: bytes) -> bytes | None:
        return self._decrypt(key, self._writing.pop(key))


def _from(cursor: lmdb.Cursor, low: bytes) -> _Rows:
    return cast(_Rows, cursor if cursor.set_range(low) else ())


def _below(cursor: lmdb.Cursor, high: bytes) -> _Rows:
    found = cursor.prev() if cursor.set_range(high) else cursor.last()
    return cast(_Rows, cursor.iterprev() if found else ())


def _upwards(cursor: lmdb.Cursor, low: bytes, high: bytes, skipped: int) -> Iterator[tuple[bytes, bytes]]:
    for key, value in _from(cursor, low):
        if key >= high:
            return
        yield key[skipped:], value


def _downwards(cursor: lmdb.Cursor, low: bytes, high: bytes, skipped: int) -> Iterator[tuple[bytes, bytes]]:
    for key, value in _below(cursor, high):
        if key < low:
            return
        yield key[skipped:], value


def _forget(writing: lmdb.Transaction[bytes], position: int) -> None:
    """Delete the oldest operation id rows that end before `position`, a few of them."""
    with writing.cursor() as cursor:
        found = cursor.set_range(layout.OPERATION_IDS)
        for _ in range(layout.FORGOTTEN_ROWS_MAX):
            key, value = cursor.item()
            if not found or not key.startswith(layout.OPERATION_IDS):
                return
            if layout.last_position_of(key, value) >= position:
                return
            cursor.delete()
            found = bool(cursor.key())


def _forget_changes(writing: lmdb.Transaction[bytes], position: int, rows_max: int) -> None:
    """Delete the oldest change rows up to `position`, `rows_max` at the most."""
    end = layout.change_key(position + 1)
    with writing.cursor() as cursor:
        found = cursor.set_range(layout.CHANGE)
        for _ in range(rows_max):
            if not found or cursor.key() >= end:
                return
            cursor.delete()
            found = bool(cursor.key())
