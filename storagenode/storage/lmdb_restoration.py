"""Builds an LMDB store from a copy, beside the store that it will replace.

The caller passes each piece of the copy to `decode` and runs the function that it returns. Then it calls `open`, `swap`
and, in any case, `discard`. A copy has one of two forms (`lmdb_copy.py`): LMDB's own pages, which are written as they
are, or *packed* rows, which are inserted into a new environment.

A *checkpoint* is the synced state to which a store returns after a power cut. A store without one is then discarded.
"""

import contextlib
import threading
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from trizone.cluster.lmdb.lock import allocate_lock_file
from trizone.cluster.lmdb.meta import DATA_FILE
from trizone.cluster.runtime.disk import Disk, File
from trizone.storagenode.storage.integrity.verified_reads import Row, Transaction
from trizone.storagenode.storage.lmdb_copy import PACKED_MAGIC, Unpacker
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.map_size import FIRST_MAP_BYTES
from trizone.storagenode.storage.single_pages import write_pages
from trizone.storagenode.storage.store import SYNC_BYTES, Store, StoreBroken

RESTORED_FILE: Final = "restored.mdb"
_LOCK_SUFFIX: Final = "-lock"


class LmdbRestoration:
    """Builds a new environment file beside the current one, then renames it into place.

    Open handles keep the old file. A snapshot or the log covers the swap, so nothing here has to survive a power cut.
    """

    def __init__(
        self,
        disk: Disk,
        folder: str,
        open_store: Callable[[str, bool], LmdbStore],
        path: str,
    ) -> None:
        """Create the new file at `path`, which must be on the same file system as the replica's `folder`.

        `open_store(path, copied)` opens that file as a copy, or creates an empty store if `copied` is False.
        """
        self._disk = disk
        self._folder = folder
        self._path = path
        self._open_store = open_store
        self._store: LmdbStore | None = None
        self._unpacker: Unpacker | None = None
        self._loading: Environment | None = None
        self._building = threading.Lock()  # a cancelled task discards while its last call still runs in a thread
        self._remove()
        self._file: File | None = disk.open(self._path, create=True)
        self._size = self._synced = 0

    def decode(self, data: bytes, sync_bytes: int = SYNC_BYTES) -> Callable[[], None]:
        """Decode the next bytes of a copy of either form, and return the function that writes them."""
        offset, self._size = self._size, self._size + len(data)
        if not offset and data.startswith(PACKED_MAGIC):
            self._unpacker = Unpacker()
        rows = None if self._unpacker is None else self._unpacker.rows(data)
        return partial(self._write, offset, data, rows, sync_bytes)

    def _write(self, offset: int, data: bytes, rows: list[Row] | None, sync_bytes: int) -> None:
        """Write and sync the rows, or else the pages. Unsynced pages would delay the log's syncs."""
        with self._building:
            if self._file is None:
                raise StoreBroken("a restored store was discarded")
            if rows is None:
                write_pages(self._file, offset, data)
            else:
                self._load(rows)
            if offset + len(data) - self._synced >= sync_bytes:
                self._file.sync()
                self._synced = offset + len(data)

    def write_back(self, size: int) -> None:
        """Send the last `size` bytes of a paged copy to the disk."""
        with self._building:
            if self._file is not None:
                self._file.write_back(self._size - size, self._size)

    def keep_cached(self, offsets: Sequence[int]) -> None:
        """Have the pages at these offsets outlast the others in memory.

        Linux protects a page that is read twice, if another one is read in between.
        """
        with self._building:
            for offset in 2 * [*offsets, 0] if offsets else ():
                if self._file is not None:
                    self._file.read_at(offset, 1)

    def _load(self, rows: list[Row]) -> None:
        """Append rows to the new environment, which fills each page."""
        if self._loading is None:
            allocate_lock_file(self._disk, self._path, is_file=True)
            self._loading = Environment(self._path, FIRST_MAP_BYTES, is_file=True, create=True)
        try:
            self._loading.write(partial(_append, rows), lambda: None)  # there are no scans to end before a resize
        except ValueError as error:
            raise StoreBroken(f"in a copy, {error}") from error

    def open(self) -> LmdbStore:
        """Open the store without installing it."""
        if self._unpacker is not None and not self._unpacker.is_complete:
            raise StoreBroken("a copy is cut short")
        with self._building:
            if self._file is None:
                raise StoreBroken("a restored store was discarded")
            self._close_file()
            self._store = self._open_store(self._path, True)
            return self._store

    def open_empty(self) -> LmdbStore:
        """Open an empty store without installing it."""
        with self._building:
            if self._file is None:
                raise StoreBroken("a restored store was discarded")
            self._close_file()
            self._remove()
            self._store = self._open_store(self._path, False)
            return self._store

    def swap(self, into: Store) -> None:
        """Replace the environment's file. The old one stays open, and takes its space, until `discard`."""
        assert self._store is not None, "opened first"
        assert isinstance(into, LmdbStore)
        file = f"{self._folder}/{DATA_FILE}"
        self._disk.make_directory(self._folder)  # a store that is still in memory has none
        assert into.checkpoints is None or not into.checkpoints.is_pinning, "its record would name the wrong file"
        self._disk.rename(self._path, file, is_unsynced=True)
        into.swap(self._store, file)

    def discard(self) -> None:
        """Discard the unfinished store, or after `swap` the old one. Waits for a write that is under way."""
        with self._building:
            self._close_file()
            if self._store is not None:
                self._store.close()
                self._store = None
            with contextlib.suppress(OSError):  # the next restoration or start deletes what is left
                self._remove()

    def _close_file(self) -> None:
        if self._loading is not None:
            self._loading.close()
            self._loading = None
        if self._file is not None:
            self._file.close()
            self._file = None

    def _remove(self) -> None:
        for path in (self._path, self._path + _LOCK_SUFFIX):
            with contextlib.suppress(FileNotFoundError):
                self._disk.remove(path)


def _append(rows: list[Row], writing: Transaction) -> None:
    if writing.cursor().putmulti(rows, append=True) != (len(rows), len(rows)):  # (consumed, added)
        raise StoreBroken("a copy has rows out of order")
