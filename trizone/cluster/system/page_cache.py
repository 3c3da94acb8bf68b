"""Asks Linux which pages of a file are in memory, loads the others, and counts page faults."""

from __future__ import annotations

import ctypes
import mmap
import os
import resource
from collections.abc import Sequence
from typing import Final

# These calls keep the interpreter's lock. None waits for the disk, and getting the lock back could take milliseconds.
_libc: Final = ctypes.PyDLL(None, use_errno=True)
_PROT_NONE: Final = 0
_MAP_FAILED: Final = ctypes.c_void_p(-1).value

SEES_PAGE_CACHE: Final = hasattr(os, "posix_fadvise") and hasattr(_libc, "mincore")
"""Whether `CachedFile` works on this system. macOS cannot be asked to load pages."""

if SEES_PAGE_CACHE:
    _libc.mmap.restype = ctypes.c_void_p
    _libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_int64]
    _libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
    _libc.mincore.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_void_p]
    _libc.pread.argtypes = [ctypes.c_int, ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int64]


def process_page_faults() -> int:
    """Return how often any thread of this process has waited for a mapped page from the disk."""
    return resource.getrusage(resource.RUSAGE_SELF).ru_majflt


def thread_page_faults() -> int:
    """Return the same for the calling thread, or for the process where threads are not counted."""
    return resource.getrusage(getattr(resource, "RUSAGE_THREAD", resource.RUSAGE_SELF)).ru_majflt


class CachedFile:
    """A file, seen as pages of `page_bytes`. It is closed with its last reference. All methods raise OSError.

    `mincore` needs a memory map, but nothing is read through that. So a file that is cut short causes no signal.
    Only `load` may run in other threads.
    """

    _descriptor = -1
    _address = _mapped_bytes = 0

    def __init__(self, path: str, page_bytes: int) -> None:
        self.page_bytes = page_bytes
        self._buffer = ctypes.create_string_buffer(page_bytes)
        self._descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        os.posix_fadvise(self._descriptor, 0, 0, os.POSIX_FADV_RANDOM)

    def __del__(self) -> None:
        self._unmap()
        if self._descriptor >= 0:
            os.close(self._descriptor)

    def page(self, number: int) -> bytes | None:
        """Return a page, or None if it is not in memory."""
        offset = number * self.page_bytes
        if not self._has(offset):
            return None
        is_whole = _libc.pread(self._descriptor, self._buffer, self.page_bytes, offset) == self.page_bytes
        return self._buffer.raw if is_whole else None

    def absent(self, first: int, count: int) -> list[int]:
        """Return those of some consecutive pages that are not in memory."""
        return [number for number in range(first, first + count) if not self._has(number * self.page_bytes)]

    def load(self, extents: Sequence[range]) -> None:
        """Read runs of pages, all at once, and wait for them."""
        size = self.page_bytes
        for extent in extents[:-1]:
            os.posix_fadvise(self._descriptor, extent.start * size, len(extent) * size, os.POSIX_FADV_WILLNEED)
        flag = ctypes.create_string_buffer(1)
        for extent in reversed(extents):
            # Once the last has come, most others have too. Asking is cheaper than passing the interpreter's lock on.
            at = extent.start * size
            is_known = len(extent) == 1 and at < self._mapped_bytes and not _libc.mincore(self._address + at, 1, flag)
            if not (is_known and flag.raw[0] & 1):
                os.pread(self._descriptor, len(extent) * size, extent.start * size)

    def _has(self, offset: int) -> bool:
        if offset >= self._mapped_bytes:
            self._map(max(offset + self.page_bytes, os.fstat(self._descriptor).st_size))
        if _libc.mincore(self._address + offset - offset % mmap.PAGESIZE, 1, self._buffer):
            raise OSError(ctypes.get_errno(), "mincore has failed")
        return bool(self._buffer[0][0] & 1)

    def _map(self, size: int) -> None:
        self._unmap()
        address = _libc.mmap(None, size, _PROT_NONE, mmap.MAP_SHARED, self._descriptor, 0)
        if address == _MAP_FAILED:
            raise OSError(ctypes.get_errno(), "mmap has failed")
        self._address, self._mapped_bytes = address, size

    def _unmap(self) -> None:
        if self._mapped_bytes:
            _libc.munmap(self._address, self._mapped_bytes)
            self._mapped_bytes = 0
