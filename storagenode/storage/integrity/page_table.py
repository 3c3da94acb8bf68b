"""The *page table* of a store: the checksum of each page of its LMDB file, and whether that page is free. Pure.

A lost write leaves an older page that is intact in itself, so the evidence must lie outside the page. A checksum is
taken right after the commit that wrote its page, while the page is still in memory. It covers the page's own number and
transaction id. It stays after the page is freed, because older readers still use that page.

A file that comes without a table gets an *unproved* one, which learns each checksum at the first read. Only a
verification of all rows against the row sum shows that those pages were the right ones.
"""

from array import array
from collections.abc import Collection
from typing import Final

from trizone.cluster.lmdb.free_list import FreeList, used_pages
from trizone.cluster.lmdb.meta import META_PAGES, FileState, PageFault, Read
from trizone.cluster.lmdb.structure import READ_BYTES
from trizone.dynamo.checksum import crc32

_UNKNOWN: Final = 0


class PageTable:
    """The table of one file. Only the store's writer thread changes it. Its checks raise PageFault."""

    def __init__(self, read: Read, state: FileState, checksums: array[int] | None) -> None:
        """Begin with the saved `checksums` of this state, or with none. Reads the free list."""
        self.is_proved = checksums is not None or state.pages == META_PAGES
        self.checksums = array("I", [_UNKNOWN]) * state.pages if checksums is None else checksums
        self.page_bytes = state.page_bytes
        self._written: array[int] | None = array("I")
        self.is_free = FreeList(lambda offset, size: self.read_checked(read, offset, size), state).is_free
        """1 for each page that the newest state does not use."""

    def require(self, number: int, page: bytes) -> bytes:
        """Return a page if it is what was last written there."""
        if crc32(page) != self.checksums[number]:
            if self.is_proved or self.checksums[number] != _UNKNOWN or len(page) != self.page_bytes:
                raise PageFault(f"page {number} is not what was written there")
            self.checksums[number] = crc32(page)
        return page

    def require_run(self, first: int, pages: bytes) -> bytes:
        """Do the same for consecutive pages."""
        size = self.page_bytes
        for number, at in enumerate(range(0, len(pages), size), first):
            self.require(number, pages[at : at + size])
        return pages

    def read_checked(self, read: Read, offset: int, size: int) -> bytes:
        """Return a part of the file, after checking all pages that it touches."""
        first, skipped = divmod(offset, self.page_bytes)
        count = -(-(skipped + size) // self.page_bytes)
        if first + count > len(self.checksums):
            raise PageFault(f"page {first + count - 1} is beyond the file's end")
        return self.require_run(first, read(offset - skipped, count * self.page_bytes))[skipped : skipped + size]

    def require_used(self, first: int, pages: bytes | bytearray, is_free: bytearray) -> None:
        """Check consecutive pages, except for the meta pages and those that are free in their state."""
        size, pages = self.page_bytes, bytes(pages)
        for number, at in enumerate(range(0, len(pages), size), first):
            if number >= META_PAGES and not is_free[number]:
                self.require(number, pages[at : at + size])

    def require_file(self, read: Read) -> None:
        """Check all pages of a file that is not being written, in large reads."""
        for window in self._windows():
            self._require_window(read, window)

    def expect(self, received: array[int]) -> None:
        """Take the checksums that the pages of an unproved file had on their way to the disk, before it was opened."""
        if self._written is None:  # opening it has proved or rewritten it all
            return
        checksums, written = self.checksums, set(self._written)
        for number in range(META_PAGES, len(received)):
            if checksums[number] == _UNKNOWN:
                checksums[number] = received[number]
            elif checksums[number] != received[number] and number not in written:
                raise PageFault(f"page {number} is not what was written there")

    def prove(self, read: Read) -> None:
        """Learn the pages that the verification of the rows has not read, and from then on accept no others."""
        for window in self._windows():
            if any(self._is_unknown(number) for number in window):
                self._require_window(read, window)
        self.is_proved, self._written = True, None

    def _is_unknown(self, number: int) -> bool:
        return self.checksums[number] == _UNKNOWN and not self.is_free[number]

    def _windows(self) -> list[range]:
        numbers, count = range(META_PAGES, len(self.is_free)), READ_BYTES // self.page_bytes
        return [numbers[at : at + count] for at in range(0, len(numbers), count)]

    def _require_window(self, read: Read, window: range) -> None:
        pages = used_pages(read, self.page_bytes, self.is_free, window.start, len(window))
        self.require_used(window.start, pages, self.is_free)

    def follow(self, read: Read, pages: int, written: Collection[int], freed: Collection[int]) -> None:
        """Take in a commit that has written and freed these pages, and has left the file with so many."""
        checksums, is_free, size = self.checksums, self.is_free, self.page_bytes
        added = pages - len(is_free)
        checksums.extend([_UNKNOWN] * added)
        is_free.extend([1] * added)
        for number in written:
            if not is_free[number]:
                raise PageFault(f"page {number} was overwritten while it was in use")
            checksums[number], is_free[number] = crc32(read(number * size, size)), 0
        for number in freed:
            if is_free[number]:
                raise PageFault(f"page {number} was used although it is free")
            is_free[number] = 1
        if self._written is not None:
            self._written.extend(written)
            if len(self._written) > pages:
                self._written = None

    def take_written(self) -> array[int] | None:
        """Return the pages whose checksums have changed since the last call, or None if any may have."""
        written, self._written = self._written, array("I")
        return written
