"""One state of a store's LMDB file, read in the file's order while the store is written.

A read transaction *pins* the state, so that none of its pages is reused. Only the meta pages and the free ones change
under the reader, and it takes neither from the file. Every page that the store writes meanwhile is a new one.
"""

import errno
import weakref
from array import array
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from typing import Final

from trizone.cluster.lmdb.free_list import FreeList, used_pages
from trizone.cluster.lmdb.meta import META_PAGES, Read, meta_pages, newest_state, read_meta
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.system.page_cache import cached_file_class
from trizone.dynamo.checksum import crc32
from trizone.storagenode.core.store_errors import ReadInterrupted, StoreBroken
from trizone.storagenode.storage.checkpoints.keeping import PinnedState
from trizone.storagenode.storage.compact_size import compact_bytes
from trizone.storagenode.storage.file_pieces import as_broken, encode_piece
from trizone.storagenode.storage.integrity.page_table import PageTable
from trizone.storagenode.storage.range_shares import range_shares
from trizone.storagenode.storage.row_form import Convert
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES
from trizone.storagenode.storage.store_folder import StoreFolder
from trizone.storagenode.storage.write_batch import Applied

READ_ERRORS_MAX: Final = 10
"""So many reads may fail in a row before the file counts as damaged."""


class PinnedFile:
    """A pinned state. `close` it on the store's writer thread. The other methods block, in one thread at a time.

    They raise StoreBroken for damage, ReadInterrupted once the pin has ended, and OSError if they may be repeated.
    """

    def __init__(self, folder: StoreFolder, table: PageTable, applied: Applied, pin: PinnedState) -> None:
        """`pin` is a read transaction on the file's newest state, which has `applied` so much."""
        self.applied = applied
        self._table, page_bytes = table, table.page_bytes
        self._read = folder.open_data(lambda path: _open_for_reads(path, page_bytes))
        with as_broken(), closing(folder.open_data(LocalDisk().open)) as file:
            pages = meta_pages(read_meta(file, page_bytes, pin.id()))
            metas = pages[0] + pages[1]
            self.state = newest_state(lambda offset, size: metas[offset : offset + size])
        self.size = self.state.pages * self.state.page_bytes
        self.pieces = -(-self.size // CHUNK_BYTES)
        self.id = 1 << 32 | crc32(metas)
        """Tells this state from another of the same replica and position. It is never 0."""
        self.closed = False
        self._reason = "it was closed"
        self._metas, self._pin = metas, pin
        self._free: FreeList | None = None
        self._run_ends = array("Q", [META_PAGES])  # before each piece that has been reached
        self._read_errors = 0

    @property
    def next_piece(self) -> int:
        """The first piece that has not been read. No later one can be."""
        return len(self._run_ends) - 1

    def free_list(self) -> FreeList:
        """Return the state's free list, which the first call reads."""
        if self._free is None:
            with self._reading() as read:
                self._free = FreeList(partial(self._table.read_checked, read), self.state)
        return self._free

    def piece(self, number: int) -> bytes:
        """Return a piece in the form of `file_pieces`, whose pages have passed the page table."""
        is_free, page_bytes = self.free_list().is_free, self.state.page_bytes
        count = CHUNK_BYTES // page_bytes
        with self._reading() as read:
            pages = used_pages(read, page_bytes, is_free, number * count, count)
            self._table.require_used(number * count, pages, is_free)
        if not number:
            pages[: len(self._metas)] = self._metas
        piece = encode_piece(number, pages, page_bytes, is_free, number * count, self._run_ends[number])
        if number == self.next_piece:
            self._run_ends.append(piece.run_end)
        return piece.data

    def compact_bytes(self, convert: Convert | None) -> int:
        """Estimate the size of a compact copy of this state."""
        with self._reading() as read:
            return compact_bytes(read, self.state, convert)

    def range_shares(self, bounds: Sequence[bytes]) -> list[float]:
        """Estimate the shares of the pages in use before the first of these keys, and from each of them on."""
        with self._reading() as read:
            return range_shares(read, self.state, bounds)

    def close(self) -> None:
        """End the pin, and let go of the file once no read is running."""
        if not self.closed:
            self.closed = True  # first, so that no reader trusts a page that may have been reused
            self._pin.abort()
            self._read = lambda _offset, _size: b""

    def interrupt(self, reason: str) -> None:
        """End the pin on the store's behalf."""
        self._reason = reason
        self.close()

    @contextmanager
    def _reading(self) -> Iterator[Read]:
        """Translate the block's errors. Whatever it has read counts only if the pin has lasted until its end."""
        try:
            with as_broken():
                yield self._read
            self._read_errors = 0
        except OSError as error:
            self._read_errors += error.errno == errno.EIO
            if self._read_errors > READ_ERRORS_MAX:
                raise StoreBroken(f"its file cannot be read ({error})") from None
            raise
        finally:
            if self.closed:
                raise ReadInterrupted(f"the file's pin has ended because {self._reason}")


def _open_for_reads(path: str, page_bytes: int) -> Read:
    """Return a function that reads the file, also after a rename. The file is closed with its last reference."""
    if (file_class := cached_file_class(path.rpartition("/")[0])) is not None:
        return file_class(path, page_bytes).read_once
    file = LocalDisk().open(path)
    read = partial(file.read_at)
    weakref.finalize(read, file.close)
    return read
