"""Holds a store's rows in memory, behind the calls that `LmdbStore` makes to an LMDB environment.

A new store begins so, because creating and removing an environment costs more than all requests to a small table that
a test uses once. The log has everything that is in here. An empty store that only holds a place stays in memory.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Generator, Iterable, Sequence
from contextlib import suppress
from typing import Any, Final

from trizone.cluster.lmdb.lock import LOCK_FILE, allocate_lock_file
from trizone.cluster.lmdb.meta import DATA_FILE
from trizone.cluster.runtime.disk import Disk
from trizone.storagenode.core.store_errors import StoreBroken, StoreError, StoreFull, is_out_of_space
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.integrity.checked_reads import Row
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.paging.lookups import IN_MEMORY
from trizone.storagenode.storage.store import Space

BYTES_MAX: Final = 64 << 10
"""Each write copies the map of rows and the next scan sorts it, which is cheap only for a few hundred rows."""


class _Cursor:
    """The part of LMDB's cursor that writes use."""

    def __init__(self, rows: _Rows) -> None:
        self._rows = rows
        self._keys = rows.sorted_keys()
        self._at = 0

    def set_range(self, key: bytes) -> bool:
        self._at = bisect_left(self._keys, key)
        return self._at < len(self._keys)

    def key(self) -> bytes:
        return self._keys[self._at] if self._at < len(self._keys) else b""

    def value(self) -> bytes:
        return self._rows.values.get(self.key(), b"")

    def item(self) -> tuple[bytes, bytes]:
        return self.key(), self.value()

    def delete(self) -> None:
        """Delete the current row, which leaves the cursor on the next one, as in LMDB."""
        self._rows.pop(self._keys.pop(self._at))

    def putmulti(self, rows: Sequence[tuple[bytes, bytes]], *, append: bool) -> tuple[int, int]:  # noqa: ARG002
        """Write rows, and return how many were given and how many were new."""
        return len(rows), sum(self._rows.replace(key, value) is None for key, value in rows)

    def __enter__(self) -> _Cursor:
        return self

    def __exit__(self, *_: object) -> None:
        pass


class _Rows:
    """One version of all rows, as a `Reading` and as the part of LMDB's transaction that writes use.

    It never changes once it is committed.
    """

    def __init__(self, values: dict[bytes, bytes], size: int) -> None:
        self.values = values
        self.size = size
        self.get = values.get
        self._sorted: list[bytes] | None = None

    def sorted_keys(self) -> list[bytes]:
        if self._sorted is None:
            self._sorted = sorted(self.values)
        return self._sorted

    def replace(self, key: bytes, value: bytes) -> bytes | None:
        if not 0 < len(key) <= layout.KEY_BYTES_MAX:
            raise ValueError(f"a key is longer than {layout.KEY_BYTES_MAX} bytes or empty")
        before = self.values.get(key)
        self.values[key], self._sorted = bytes(value), None
        self.size += len(value) + (len(key) if before is None else -len(before))
        return before

    def pop(self, key: bytes) -> bytes | None:
        before = self.values.pop(key, None)
        if before is not None:
            self.size -= len(key) + len(before)
            self._sorted = None
        return before

    put, delete = replace, pop

    def rows_between(self, low: bytes, high: bytes, *, skipped: int = 0, reverse: bool = False) -> Generator[Row]:
        keys = self.sorted_keys()
        keys = keys[bisect_left(keys, low) : bisect_left(keys, high)]
        for key in reversed(keys) if reverse else keys:
            yield key[skipped:], self.values[key]

    def cursor(self) -> _Cursor:
        return _Cursor(self)


class MemoryEnvironment:
    """Stands in for the `Environment` in the folder `path`, which it does not create before `to_disk`.

    Without a disk, the rows stay in memory at any size.
    """

    pages = IN_MEMORY

    def __init__(self, disk: Disk | None, path: str) -> None:
        self.path = path
        self._disk = disk
        self._rows = _Rows({}, 0)
        self._closed = False

    @property
    def is_full(self) -> bool:
        """Whether further writes belong into LMDB."""
        return self._rows.size > BYTES_MAX and self._disk is not None

    def get(self, key: bytes) -> bytes | None:
        """The value of one row."""
        return self._rows.values.get(key)

    def read[T](self, read: Callable[[Any], T]) -> T:
        """Run `read` on the current version."""
        return read(self._rows)

    def scan[T](self, rows: Callable[[Any], Iterable[T]]) -> Generator[T]:
        """Run `rows` on the version that is current at the first row."""
        yield from rows(self._rows)

    def write[T](self, change: Callable[[Any], T], _end_scans: Callable[[], None]) -> T:
        """Run `change` on a new version, which becomes current unless it raises."""
        rows = _Rows(self._rows.values.copy(), self._rows.size)
        result = change(rows)
        self._rows = rows
        return result

    def require_keys(self, keys: Sequence[bytes], deleted: Collection[bytes] = ()) -> None:
        """Do nothing, since only a disk loses writes."""

    def space(self) -> Space:
        """The rows' own bytes."""
        return Space(self._rows.size, self._rows.size)

    def close(self) -> None:
        """The rows never reach the disk."""
        self._closed = True

    def to_disk(self, map_bytes: int) -> Environment:
        """Create the environment, and write all rows in one transaction. Syncs nothing. Raises StoreError."""
        assert self._disk is not None, "this store has no folder"
        if self._closed:
            raise StoreBroken(f"{self.path} is closed")
        environment, rows = None, sorted(self._rows.values.items())
        try:
            self._disk.make_directory(self.path)
            allocate_lock_file(self._disk, self.path)
            environment = Environment(self.path, map_bytes)
            environment.write(lambda writing: writing.cursor().putmulti(rows), lambda: None)
        except (OSError, StoreError) as error:
            if environment is not None:
                environment.close()
            with suppress(OSError):
                self._disk.remove(f"{self.path}/{DATA_FILE}")
            with suppress(OSError):  # only a new one is allocated without waiting for the disk
                self._disk.remove(f"{self.path}/{LOCK_FILE}")
            raise (StoreFull if is_out_of_space(error) else StoreBroken)(str(error)) from error
        return environment
