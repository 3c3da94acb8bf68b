"""Keeps the page table of an open LMDB file in step with its commits, and checks the transactions that begin on it."""

import errno
from collections.abc import Iterator
from contextlib import closing, contextmanager

import lmdb

from trizone.cluster.lmdb.mapping import FileMap, first_key_offset
from trizone.cluster.lmdb.meta import DATA_FILE, META_BYTES, META_PAGES, PageFault, Read, decode_meta, newest_state
from trizone.cluster.runtime.disk import Disk, File
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.storagenode.storage.checkpoints.table_files import load_table
from trizone.storagenode.storage.integrity.checked_reads import CheckedReading, NewestRows, Transaction
from trizone.storagenode.storage.integrity.checked_tree import CheckedTree
from trizone.storagenode.storage.integrity.checked_writes import WriteCheck
from trizone.storagenode.storage.integrity.page_table import PageTable
from trizone.storagenode.storage.store_folder import StoreFolder


class UnreadablePage(PageFault):
    """The disk has failed to read a page, which may yet be intact."""


class CheckedFile:
    """The checks of one environment, for its writer thread. The methods raise PageFault and `lmdb.Error`."""

    def __init__(self, environment: lmdb.Environment, folder: StoreFolder, tables: Disk | None) -> None:
        """Load the saved table from the disk `tables`, or else begin an unproved one. Raises OSError too."""
        self._lmdb, self._folder = environment, folder
        self._map: FileMap | None = None  # it cannot be found before the first row
        self._fault: PageFault | None = None
        with _reading(folder.open_data(LocalDisk().open)) as read:
            self.state = state = newest_state(read)
            """The newest one."""
            self._meta = self._meta_of(read, state.transaction)
            saved = None if tables is None else load_table(tables, folder.path, state)
            self.saved_at = saved and saved.end
            self.table = PageTable(read, state, None if saved is None else saved.checksums)
            if state.rows.depth:
                self._find_map(first_key_offset(read, state))

    def begin_reading(self) -> CheckedReading:
        """Begin a read transaction on the newest state."""
        return CheckedReading(self.begin(), CheckedTree(self._read, self.table, self.state))

    def begin_getting(self) -> NewestRows | None:
        """Do the same for single rows, or return None if the state has none."""
        if self._map is None or not self.state.rows.depth:
            return None
        tree = CheckedTree(self._read, self.table, self.state)
        return NewestRows(self.begin(buffers=True), tree, self._map)

    def begin(self, *, buffers: bool = False) -> Transaction:
        """Begin a bare read transaction on the newest state."""
        reading = self._lmdb.begin(buffers=True) if buffers else self._lmdb.begin()
        try:
            self.require_newest(reading.id())
        except PageFault:
            reading.abort()
            raise
        return reading

    def require_newest(self, seen: int) -> None:
        """Check the id of the state that a transaction sees, which LMDB takes from its lock file, and its meta page.

        A wrong id, or an older meta page, leads to a tree that is intact but stale.
        """
        if self._fault is not None:
            raise PageFault(str(self._fault))
        if seen != self.state.transaction or (self._map and self._meta_of(self._read, seen) != self._meta):
            raise PageFault("the store's files have lost its last transactions")

    @contextmanager
    def committing(self) -> Iterator[WriteCheck]:
        """Check the write that the block commits. If that rests on a damaged page, no later transaction begins."""
        if self._map is not None:
            yield (check := WriteCheck(self._read, self.table, self.state))
            self._follow(check, self._read)
            return
        with _reading(self._folder.open_data(LocalDisk().open)) as read:
            yield (check := WriteCheck(read, self.table, self.state))
            self._follow(check, read)

    def _follow(self, check: WriteCheck, read: Read) -> None:
        if (transaction := self._lmdb.info()["last_txnid"]) == self.state.transaction:  # nothing has changed
            return
        self._fault = PageFault("a write has rested on a damaged page")
        state = decode_meta(meta := self._meta_of(read, transaction))
        if transaction != self.state.transaction + 1:
            raise self._fault
        check.finish(read, state)
        self.state, self._meta, self._fault = state, meta, None
        if self._map is None and state.rows.depth:
            self._find_map(first_key_offset(read, state))

    @contextmanager
    def remapping(self) -> Iterator[None]:
        """Leave the map alone while the block replaces it."""
        if self._map is None:
            yield
            return
        first_key_at = first_key_offset(lambda at, size: self.table.read_checked(self._read, at, size), self.state)
        self._map.close()
        yield
        self._find_map(first_key_at)

    def prove(self) -> None:
        """Accept the pages that were read so far, and the unread ones as they are now. Raises OSError too."""
        with _reading(self._folder.open_data(LocalDisk().open)) as read:
            self.table.prove(read)

    def close(self) -> None:
        """Read the map no more."""
        if self._map is not None:
            self._map.close()

    @property
    def _read(self) -> Read:
        return _nothing if self._map is None else self._map.read

    def _find_map(self, first_key_at: int) -> None:
        self._map = None
        self._fault = PageFault("the store's map was not found")
        with self._lmdb.begin(buffers=True) as reading:
            if reading.id() != self.state.transaction:
                raise PageFault("the store's files have lost its last transactions")
            self._map, self._fault = FileMap(reading, first_key_at, self._lmdb.info()["map_size"]), None

    def _meta_of(self, read: Read, transaction: int) -> bytes:
        return read(transaction % META_PAGES * self.state.page_bytes, META_BYTES)


def matches_saved_table(disk: Disk, folder: str) -> bool:
    """Compare all pages of a closed file with its saved table, or return False if it has none.

    Raises PageFault if they differ, and OSError.
    """
    with _reading(disk.open(f"{folder}/{DATA_FILE}")) as read:
        if (saved := load_table(disk, folder, state := newest_state(read))) is None:
            return False
        PageTable(read, state, saved.checksums).require_file(read)
    return True


@contextmanager
def _reading(file: File) -> Iterator[Read]:
    """Read a file during the block, and close it. A sector that cannot be read counts as damage."""
    try:
        with closing(file):
            yield file.read_at
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        raise UnreadablePage(f"a page cannot be read: {error.strerror}") from None


def _nothing(_offset: int, _size: int) -> bytes:
    return b""
