"""Keeps store files out of large page cache folios.

Linux caches one large write as one folio (on ext4 since 6.16), and every later write into it visits all its pages. LMDB
writes new pages together and later rewrites single ones, which nearly doubles commit time in a large table. The space
that a file grows into is therefore first put into the cache as single pages.
"""

import mmap
import os
from contextlib import closing, suppress
from typing import Final

from trizone.cluster.runtime.disk import File
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.system.files import cache_single_pages
from trizone.storagenode.storage.store_folder import StoreFolder

ROOM_BYTES: Final = 2 << 20
"""How far ahead pages are prepared. That starts once a file has half this size, and repeats when half is left."""
PLENTY_BYTES: Final = 256 << 20


def write_pages(file: File, offset: int, data: bytes) -> None:
    """Write `data` at `offset`, with a separate call for each page."""
    at, end = offset, offset + len(data)
    while at < end:
        until = min(end, at - at % mmap.PAGESIZE + mmap.PAGESIZE)
        file.write_at(at, data[at - offset : until - offset])
        at = until


class RoomAhead:
    """Caches empty pages after the last one that an LMDB environment uses.

    They are a hole in the file. Allocating them could wait for the disk, and would hold up the file's writer even from
    another thread.
    """

    def __init__(self, folder: StoreFolder) -> None:
        self._folder = folder
        self._descriptor: int | None = None
        self._end = 0  # the offset up to which pages are prepared

    def keep(self, used: int) -> None:
        """Ensure cached pages after the first `used` bytes, a multiple of the page size."""
        if used < ROOM_BYTES // 2 or used + ROOM_BYTES // 2 <= self._end:
            return
        with suppress(OSError):  # LMDB will report it, if it matters
            if self._descriptor is None:
                self._descriptor = self._folder.open_data(lambda path: os.open(path, os.O_RDWR | os.O_CLOEXEC))
            cache_single_pages(self._descriptor, max(used, self._end), used + ROOM_BYTES)
            self._end = used + ROOM_BYTES

    def can_grow(self) -> bool:
        """Whether the disk has plenty of space, and no quota keeps the file from taking some."""
        with suppress(OSError), closing(self._folder.open_data(LocalDisk().open)) as file:
            if self._folder.open_data(LocalDisk().free) > PLENTY_BYTES:
                # Only a trial write reveals a quota.
                size = file.size()
                try:
                    file.write_at(size, bytes(ROOM_BYTES))
                finally:
                    file.truncate(size)
                return True
        return False

    def close(self) -> None:
        """Close the file, if it was opened."""
        if (descriptor := self._descriptor) is not None:
            self._descriptor = None
            os.close(descriptor)
