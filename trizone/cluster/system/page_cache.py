"""Asks Linux which pages of a file are in memory, loads the others, and counts page faults.

It asks with `mincore`. Where a filter of system calls forbids that, it uses reads that must not wait instead.
"""

import ctypes
import errno
import mmap
import os
import resource
from abc import ABC, abstractmethod
from collections.abc import Sequence
from itertools import groupby
from typing import Final

from trizone.cluster.system.call_filter import allows_mincore
from trizone.cluster.system.files import uncache

# These calls keep the interpreter's lock. None waits for the disk, and getting the lock back could take milliseconds.
_libc: Final = ctypes.PyDLL(None, use_errno=True)
_PROT_NONE: Final = 0
_MAP_FAILED: Final = ctypes.c_void_p(-1).value
_RWF_NOWAIT: Final = 8
_IoVector: Final = ctypes.c_size_t * 2
"""A buffer's address and size."""

SEES_PAGE_CACHE: Final = hasattr(os, "posix_fadvise") and hasattr(_libc, "mincore")
"""Whether this system has the calls for a `CachedFile`. macOS cannot be asked to load pages."""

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


def thread_disk_reads() -> int:
    """Return a count that rises whenever the calling thread reads from a disk, and not from the page cache."""
    return resource.getrusage(getattr(resource, "RUSAGE_THREAD", resource.RUSAGE_SELF)).ru_inblock


def stop_readahead(descriptor: int) -> None:
    """Have reads through a descriptor bring only the pages that they ask for, where that can be set. Raises OSError."""
    if SEES_PAGE_CACHE:
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_RANDOM)


class CachedFile(ABC):
    """A file, seen as pages of `page_bytes`. It is closed with its last reference. All methods raise OSError.

    Only `load` and `evict_unmapped` may run in several threads at once.
    """

    _descriptor = -1

    def __init__(self, path: str, page_bytes: int) -> None:
        self.page_bytes = page_bytes
        self._buffer = ctypes.create_string_buffer(page_bytes)
        self._descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        stop_readahead(self._descriptor)

    def __del__(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)

    @abstractmethod
    def page(self, number: int) -> bytes | None:
        """Return a page, or None if it is not in memory."""

    @abstractmethod
    def absent(self, first: int, count: int) -> list[int]:
        """Return those of some consecutive pages that may not be in memory."""

    def evict_unmapped(self, extent: range) -> None:
        """Drop those clean pages of a run that no process has touched through a map, so that one read brings it all.

        Each page in memory would split that read in two. It may also carry the mark at which the kernel reads ahead,
        in smaller pieces, and marks again.
        """
        size = self.page_bytes
        os.posix_fadvise(self._descriptor, extent.start * size, len(extent) * size, os.POSIX_FADV_DONTNEED)

    def load(self, extents: Sequence[range]) -> None:
        """Read runs of pages, all at once, and wait for them."""
        size = self.page_bytes
        for extent in extents[:-1]:
            os.posix_fadvise(self._descriptor, extent.start * size, len(extent) * size, os.POSIX_FADV_WILLNEED)
        for extent in reversed(extents):
            # Once the last has come, most others have too. Asking is cheaper than passing the interpreter's lock on.
            if len(extent) > 1 or not self._has_come(extent.start * size):
                os.pread(self._descriptor, len(extent) * size, extent.start * size)

    def read_once(self, offset: int, size: int) -> bytes:
        """Read some bytes. The pages that come from the disk for that do not stay in memory, to displace no others."""
        page_bytes = self.page_bytes
        pages = range(offset // page_bytes, -(-(offset + size) // page_bytes))
        if 1 < len(absent := self.absent(pages.start, len(pages))) < len(pages):
            self.evict_unmapped(pages)
        data = os.pread(self._descriptor, size, offset)
        for _, run in groupby(enumerate(absent), lambda each: each[1] - each[0]):
            first, *others = (number for _, number in run)
            uncache(self._descriptor, first * page_bytes, (first + 1 + len(others)) * page_bytes)
        return data

    @abstractmethod
    def _has_come(self, offset: int) -> bool:
        """Return whether the page at this offset is known to be in memory. Any thread may call it."""


class MincoreFile(CachedFile):
    """Asks `mincore`. That needs a memory map, but nothing is read through it: a shortened file causes no signal."""

    _address = _mapped_bytes = 0

    def __del__(self) -> None:
        self._unmap()
        super().__del__()

    def page(self, number: int) -> bytes | None:
        """Return a page, or None if it is not in memory."""
        offset = number * self.page_bytes
        if not self._has(offset):
            return None
        is_whole = _libc.pread(self._descriptor, self._buffer, self.page_bytes, offset) == self.page_bytes
        return self._buffer.raw if is_whole else None

    def absent(self, first: int, count: int) -> list[int]:
        """Return those of some consecutive pages that are not in memory."""
        size = self.page_bytes
        if count == 1 or size != mmap.PAGESIZE or count > size:
            return [number for number in range(first, first + count) if not self._has(number * size)]
        self._ask(first * size, count * size)
        flags = ctypes.string_at(self._buffer, count)
        return [number for number, flag in enumerate(flags, first) if not flag & 1]

    def _has_come(self, offset: int) -> bool:
        flag = ctypes.create_string_buffer(1)
        is_known = offset < self._mapped_bytes and not _libc.mincore(self._address + offset, 1, flag)
        return is_known and bool(flag.raw[0] & 1)

    def _has(self, offset: int) -> bool:
        self._ask(offset, 1)
        return bool(self._buffer[0][0] & 1)

    def _ask(self, offset: int, size: int) -> None:
        """Fill the buffer with a byte for each of the system's pages in a range. Its lowest bit says: in memory."""
        if offset + size > self._mapped_bytes:
            self._map(max(offset + max(size, self.page_bytes), os.fstat(self._descriptor).st_size))
        if _libc.mincore(self._address + offset - offset % mmap.PAGESIZE, size, self._buffer):
            raise OSError(ctypes.get_errno(), "mincore has failed")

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


class NoWaitFile(CachedFile):
    """Asks by reads that end at the first missing page. Most kernels then begin to read it, without waiting."""

    def page(self, number: int) -> bytes | None:
        """Return a page, or None if it is not in memory."""
        is_whole = _read_cached(self._descriptor, self._buffer, number * self.page_bytes) == self.page_bytes
        return self._buffer.raw if is_whole else None

    def absent(self, first: int, count: int) -> list[int]:
        """Return some consecutive pages from the first one on that is not in memory."""
        buffer = ctypes.create_string_buffer(count * self.page_bytes)
        cached = _read_cached(self._descriptor, buffer, first * self.page_bytes) // self.page_bytes
        return list(range(first + cached, first + count))

    def _has_come(self, offset: int) -> bool:
        return bool(_read_cached(self._descriptor, ctypes.create_string_buffer(1), offset))


def _read_cached(descriptor: int, buffer: ctypes.Array[ctypes.c_char], offset: int) -> int:
    """Fill a buffer as far as the file is in memory, and return the number of bytes. Raises OSError."""
    vector = _IoVector(ctypes.addressof(buffer), len(buffer))
    size: int = _libc.preadv2(descriptor, vector, 1, ctypes.c_int64(offset), _RWF_NOWAIT)
    if size < 0 and (number := ctypes.get_errno()) != errno.EAGAIN:
        raise OSError(number, "preadv2 has failed")
    return max(size, 0)


def cached_file_class(folder: str) -> type[CachedFile] | None:
    """Return the class that works for the files in a folder, or None if their pages cannot be seen. It may block."""
    if not SEES_PAGE_CACHE:
        return None
    if allows_mincore():
        return MincoreFile
    return NoWaitFile if _reads_without_waiting(folder) else None


def needs_mincore(folder: str) -> bool:
    """Return whether only a filter of system calls keeps the pages of a folder's files from being seen."""
    return SEES_PAGE_CACHE and cached_file_class(folder) is None


def _reads_without_waiting(folder: str) -> bool:
    """Return whether a folder's file system has such reads, as ext4, XFS and btrfs do, but not overlayfs."""
    if not hasattr(_libc, "preadv2"):
        return False
    try:
        with open(os.open(folder, os.O_TMPFILE | os.O_RDWR | os.O_CLOEXEC), "rb", buffering=0) as file:
            _read_cached(file.fileno(), ctypes.create_string_buffer(1), 0)
    except OSError as error:
        return error.errno not in (errno.EOPNOTSUPP, errno.ENOSYS, errno.EPERM)  # a full disk says nothing about it
    return True
