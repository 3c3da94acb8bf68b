"""Writes a peer's pinned file into a new generation, once, and checks its pages before LMDB sees any.

Free pages stay holes, so the generation takes only the space of the pages in use.
"""

from array import array
from collections.abc import Iterator
from itertools import takewhile
from mmap import PAGESIZE
from typing import Final

from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.storagenode.storage.file_pieces import FileCheck, is_piece
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES

IDLE_WRITE_BACK_BYTES: Final = 16 << 20
"""So much may be unwritten while no client waits for the log's syncs. Small portions halve a disk's speed."""
_BLANK: Final = bytes(PAGESIZE)


class ReceivedFile:
    """A file of `size` bytes that is arriving. Its methods block, and raise OSError, or StoreBroken for damage."""

    def __init__(self, generation: LmdbGeneration, size: int) -> None:
        self._generation = generation
        self._size = size
        self._check = FileCheck(size)
        self._written_back = 0

    @property
    def checksums(self) -> array[int]:
        """Those of the pages as they have arrived."""
        return self._check.checksums

    def intact_parts(self, reply: SnapshotReply, first: int) -> list[bytes]:
        """Return the reply's pieces from number `first` on, as far as they are in order and intact. It is quick."""
        numbered = takewhile(lambda each: is_piece(each[1], each[0]), enumerate(reply.pieces, first))
        return [piece for _, piece in numbered]

    def write(self, part: bytes, *, is_busy: bool) -> None:
        """Check and write the next piece. If `is_busy`, it goes to the disk now, so that no log sync waits for more."""
        start, pages = self._check.taken_bytes, self._check.take(part)
        end = start + len(pages)
        for at in range(0, len(pages), PAGESIZE):
            if not pages.startswith(_BLANK, at) or start + at + PAGESIZE >= self._size:  # the last sets the file's size
                self._generation.write_at(start + at, pages[at : at + PAGESIZE])
        # The verification and the clients will need the branches, and each would cost a read of its own.
        self._generation.keep_cached(self._check.branches(start, end))
        if end - self._written_back >= (CHUNK_BYTES if is_busy else IDLE_WRITE_BACK_BYTES):
            self._generation.write_back(self._written_back, end)
            self._written_back = end

    def finish(self) -> Iterator[bool]:
        """Account for every page of the complete file, and yield True after each short step."""
        yield from self._check.finish(self._check.read_free_list(self._generation.read_at))
