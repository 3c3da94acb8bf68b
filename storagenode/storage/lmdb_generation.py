"""Builds a new generation of a replica's store beside the present one, and lets it take over (`swap.Swap`).

It begins empty, or as a copy: LMDB's own pages, which are written as they are, or rows, which are appended to a new
environment. `generations.py` says what a power cut leaves at each step.
"""

import threading
from collections.abc import Callable, Sequence
from functools import partial

from trizone.cluster.lmdb.lock import allocate_lock_file
from trizone.cluster.lmdb.meta import DATA_FILE
from trizone.cluster.runtime.disk import Disk, File
from trizone.storagenode.storage.checkpoints.record import reserve_record
from trizone.storagenode.storage.generations import Generations, Ids
from trizone.storagenode.storage.integrity.checked_reads import Row, Transaction
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.map_size import FIRST_MAP_BYTES
from trizone.storagenode.storage.single_pages import write_pages
from trizone.storagenode.storage.store import Applied, StoreBroken
from trizone.storagenode.storage.store_folder import StoreFolder


class LmdbGeneration:
    """One new generation. It owns the new store until the swap, and the former one afterwards.

    The calls that fill and open it block, and raise OSError or StoreError.
    """

    def __init__(
        self, disk: Disk, generations: Generations, ids: Ids, open_store: Callable[[str, bool], LmdbStore]
    ) -> None:
        """`open_store(path, copied)` opens a folder's file as a copy, or else creates an empty store."""
        self._disk, self._generations, self._ids = disk, generations, ids
        self._open_store = open_store
        self._folder = StoreFolder(generations.stage(ids))
        self._file: File | None = None
        self._store: LmdbStore | None = None
        self._loading: Environment | None = None
        self._lock = threading.RLock()  # a cancelled task discards while its last call still runs in a thread
        self._is_kept = self._is_discarded = False

    # --- filling it ---

    def write_at(self, offset: int, pages: bytes) -> None:
        """Write pages of the LMDB file. Those that are never written stay holes."""
        with self._lock:
            write_pages(self._data(), offset, pages)

    def read_at(self, offset: int, size: int) -> bytes:
        """Read what was written."""
        with self._lock:
            return self._data().read_at(offset, size)

    def sync(self) -> None:
        """Make the written pages durable."""
        with self._lock:
            self._data().sync()

    def write_back(self, start: int, end: int) -> None:
        """Send the written pages in this range to the disk."""
        with self._lock:
            self._data().write_back(start, end)

    def keep_cached(self, offsets: Sequence[int]) -> None:
        """Have the pages at these offsets outlast the others in memory.

        Linux protects a page that is read twice, if another one is read in between.
        """
        for offset in 2 * [*offsets, 0] if offsets else ():
            self.read_at(offset, 1)

    def append_rows(self, rows: list[Row]) -> None:
        """Instead of pages, append rows as they are stored, in the order of their keys. That fills each page."""
        with self._lock:
            self._require_building()
            if self._loading is None:
                allocate_lock_file(self._disk, self._folder.path)
                self._loading = Environment(self._folder.path, FIRST_MAP_BYTES)
            try:
                self._loading.write(partial(_append, rows), lambda: None)  # there are no scans to end before a resize
            except ValueError as error:
                raise StoreBroken(f"in a copy, {error}") from error

    def _data(self) -> File:
        self._require_building()
        self._file = self._file or self._disk.open(f"{self._folder.path}/{DATA_FILE}", create=True)
        return self._file

    def _require_building(self) -> None:
        if self._is_discarded:
            raise StoreBroken("a new store was discarded")

    def open(self) -> LmdbStore:
        """Open the store that was written. Raises StoreBroken if it is no copy of the partition."""
        return self._open(copied=True)

    def open_empty(self) -> LmdbStore:
        """Open an empty store."""
        return self._open(copied=False)

    def _open(self, *, copied: bool) -> LmdbStore:
        with self._lock:
            self._require_building()
            self._close_file()
            allocate_lock_file(self._disk, self._folder.path)
            self._store = store = self._open_store(self._folder.path, copied)
            self._folder = store.folder
            reserve_record(self._disk, self._folder.path)  # or a full disk would keep the former generation for ever
            return store

    # --- taking over ---

    def choose(self) -> None:
        """Take a checkpoint, and have a start use this generation if the log continues it."""
        with self._lock:
            self._require_building()
            assert self._store is not None, "opened first"
            assert self._store.checkpoints is not None
            self._store.checkpoints.succeed(partial(self._generations.choose, self._ids, self._folder))
            self._store.checkpoints.begin(self._store.applied())()

    def keep(self) -> None:
        """Never delete this generation, since the log is about to rely on it."""
        self._is_kept = True
        self._generations.succeed(self._ids, self._folder)

    def swap(self, into: LmdbStore) -> None:
        """Let the new store serve. The former one stays on the disk as it is, until the next checkpoint."""
        assert self._store is not None, "opened first"
        assert self._store.checkpoints is not None
        # The log leads from the former generation's base to this state, if both have applied equally much.
        former = into.checkpoints if into.applied().position == self._store.applied().position else None
        self._store.checkpoints.succeed(self._settle, former)
        self.keep()
        into.take_over(self._store)

    def _settle(self, applied: Applied) -> None:
        """End the first checkpoint after the swap. A live copy is chosen only here; any other is chosen already."""
        self.discard()  # closes the former store, whose path no thread may use any more
        self._generations.choose(self._ids, self._folder, applied)
        self._generations.settle(self._ids, self._folder)

    def discard(self) -> None:
        """Before the swap, close the new store, and delete it unless it is kept. Afterwards close the former one."""
        with self._lock:
            was_discarded, self._is_discarded = self._is_discarded, True
            self._close_file()
            if self._store is not None:
                self._store.close()
                self._store = None
            if not (self._is_kept or was_discarded):
                self._generations.abandon(self._folder)

    def _close_file(self) -> None:
        if self._loading is not None:
            self._loading.close()
            self._loading = None
        if self._file is not None:
            self._file.close()
            self._file = None


def _append(rows: list[Row], writing: Transaction) -> None:
    if writing.cursor().putmulti(rows, append=True) != (len(rows), len(rows)):  # (consumed, added)
        raise StoreBroken("a copy has rows out of order")
