"""Temporary files for sorting. They have no name, so they vanish with their process, however it ends."""

import errno
import logging
import os
import threading
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from trizone.cluster.encryption.envelope import KEY_BYTES, EnvelopeError, TableCipher
from trizone.cluster.runtime.disk import Disk, File
from trizone.cluster.runtime.executor import BlockingExecutor, LoopThreads
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.runtime.random_source import RandomSource, SystemRandom
from trizone.dynamo.checksum import crc32

FREE_SHARE: Final = 0.25
"""A file grows only while it is below this share of the free space, since its rows will soon need space in stores."""
WRITE_BACK_BYTES: Final = 2 << 20
"""A file is sent to the disk in such pieces. The kernel would send all of it at once, ahead of the log's syncs."""

_log = logging.getLogger(__name__)


@dataclass
class Scratch:
    """Where a process may keep temporary files, leaving `reserve_bytes` free."""

    disk: Disk
    folder: str
    executor: BlockingExecutor
    random: RandomSource
    reserve_bytes: int
    _has_warned: bool = False

    def note_failure(self, error: OSError) -> None:
        """Log why a file could not be written, but only once, since a load tries again every few megabytes."""
        if not self._has_warned:
            self._has_warned = True
            _log.warning("large loads are slower, because they cannot sort their rows in %s: %s", self.folder, error)


def local_scratch(reserve_bytes: int) -> Scratch:
    """Return the scratch space of a process without a data directory: the folder that TMPDIR names, or /tmp."""
    return Scratch(LocalDisk(), os.environ.get("TMPDIR") or "/tmp", LoopThreads(), SystemRandom(), reserve_bytes)


class Extent(NamedTuple):
    """The place and the checksum of one piece of a `ScratchFile`."""

    offset: int
    length: int
    crc: int


class ScratchFile:
    """Pieces of data in a file that is created with the first of them. Every method but `close` raises OSError.

    If it is `encrypted`, its key exists only in this object.
    """

    def __init__(self, scratch: Scratch, *, encrypted: bool) -> None:
        self._scratch = scratch
        self._cipher = TableCipher({1: scratch.random.bytes(KEY_BYTES)}, scratch.random) if encrypted else None
        self._path = f"{scratch.folder}/trizone-sort-{scratch.random.bytes(16).hex()}"
        self._file: File | None = None
        self._size = 0
        self._sent_bytes = 0  # how much of the file was written back
        self._is_closed = False
        self._lock = threading.Lock()  # the thread of a cancelled call must not use a closed descriptor's number

    async def append(self, pieces: Sequence[bytes]) -> list[Extent]:
        """Write the pieces, unless that would take too much of the disk, and return where each is."""
        offset, stored, extents = self._size, [], []
        for piece in pieces:
            data = piece if self._cipher is None else self._cipher.seal(piece, b"")
            stored.append(data)
            extents.append(Extent(offset, len(data), crc32(data)))
            offset += len(data)
        await self._scratch.executor.run(partial(self._write, b"".join(stored)))
        self._size = offset
        return extents

    async def read(self, extents: Sequence[Extent]) -> list[bytes]:
        """Return the pieces at these places, verified."""
        found = await self._scratch.executor.run(partial(self._read, extents))
        return [self._opened(data, extent) for data, extent in zip(found, extents, strict=True)]

    async def discard(self) -> None:
        """Close the file in a thread, because freeing a large one takes long."""
        if self._file is not None:
            await self._scratch.executor.run(self.close)

    def close(self) -> None:
        """Close the file, which frees its space."""
        with self._lock:
            self._is_closed = True
            file, self._file = self._file, None
        if file is not None:
            with suppress(OSError):
                file.close()

    def _write(self, data: bytes) -> None:
        scratch = self._scratch
        room = scratch.disk.free(scratch.folder) - scratch.reserve_bytes
        if self._size + len(data) > room * FREE_SHARE:
            raise OSError(errno.ENOSPC, f"{scratch.folder} has too little free space for sorting")
        with self._lock:
            file, end = self._open(), self._size + len(data)
            file.write_at(self._size, data)
            if end - self._sent_bytes >= WRITE_BACK_BYTES:
                file.write_back(self._sent_bytes, end)
                self._sent_bytes = end

    def _read(self, extents: Sequence[Extent]) -> list[bytes]:
        with self._lock:
            return [self._open().read_at(extent.offset, extent.length) for extent in extents]

    def _open(self) -> File:
        if self._is_closed:
            raise OSError(errno.EBADF, "the temporary file is closed")
        if self._file is None:
            self._file = self._scratch.disk.open(self._path, create=True)
            self._scratch.disk.remove(self._path)  # the open file lives on without a name
        return self._file

    def _opened(self, data: bytes, extent: Extent) -> bytes:
        """Verify a stored piece, and return it decrypted."""
        if crc32(data) == extent.crc:
            with suppress(EnvelopeError):
                return data if self._cipher is None else self._cipher.open(data, b"")
        raise OSError(errno.EIO, f"a temporary file in {self._scratch.folder} is damaged")
