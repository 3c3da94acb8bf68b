"""The form in which a store's file travels to a peer: in *pieces* of `CHUNK_BYTES`, without their unused bytes.

    CRC-32 u32 of the rest | the piece's number u32 | count u32 | so many spans | their bytes
    span: offset u32 | length u32

Integers are little-endian. All bytes outside the spans are zeros: free pages, and the gap in each branch and leaf. Both
keep the bytes of deleted rows. The tail of an overflow run does not, since LMDB clears it.
"""

import struct
from array import array
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from trizone.cluster.lmdb.free_list import FreeList
from trizone.cluster.lmdb.meta import HEADER_BYTES, PageFault, Read, newest_state
from trizone.cluster.lmdb.pages import BRANCH, LEAF, OVERFLOW, header, run_length
from trizone.cluster.lmdb.structure import StructureCheck
from trizone.dynamo.checksum import crc32
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES

_CHECKSUM: Final = struct.Struct("<I")
_FIXED: Final = struct.Struct("<II")
_SPAN: Final = struct.Struct("<II")


class Piece(NamedTuple):
    """An encoded piece."""

    data: bytes
    run_end: int
    """The page after the last overflow run that has begun so far. The next piece needs it."""


def encode_piece(number: int, pages: bytearray, page_bytes: int, is_free: bytearray, first: int, run_end: int) -> Piece:
    """Encode the pages from number `first` on. Those before `run_end` have no header, and are sent whole."""
    spans: list[int] = []
    start = 0  # of the span that is open

    def leave_out(low: int, high: int) -> None:
        nonlocal start
        if low > start:
            spans.extend((start, low - start))
        start = high

    for page, at in enumerate(range(0, len(pages), page_bytes), first):
        if is_free[page]:
            leave_out(at, at + page_bytes)
        elif page >= run_end:
            _, _, kind, lower, upper = header(pages, at)
            if kind == OVERFLOW:
                run_end = page + run_length(pages, at)[0]
            elif kind in (BRANCH, LEAF) and lower < upper <= page_bytes - HEADER_BYTES:
                leave_out(at + HEADER_BYTES + lower, at + HEADER_BYTES + upper)
    leave_out(len(pages), len(pages))
    view = memoryview(pages)
    parts = [view[offset : offset + length] for offset, length in zip(spans[::2], spans[1::2], strict=True)]
    rest = b"".join([_FIXED.pack(number, len(parts)), struct.pack(f"<{len(spans)}I", *spans), *parts])
    return Piece(_CHECKSUM.pack(crc32(rest)) + rest, run_end)


def is_piece(data: bytes, number: int) -> bool:
    """Return whether this is the piece of that number, as it was encoded."""
    rest = memoryview(data)[_CHECKSUM.size :]
    is_intact = len(rest) >= _FIXED.size and _CHECKSUM.unpack_from(data)[0] == crc32(rest)
    return is_intact and _FIXED.unpack_from(rest)[0] == number


def _decode_piece(data: bytes, size: int) -> bytes:
    """Return the `size` bytes of the file for which an intact piece stands."""
    start = _CHECKSUM.size + _FIXED.size
    at = start + _FIXED.unpack_from(data, _CHECKSUM.size)[1] * _SPAN.size
    view, pages = memoryview(data), bytearray(size)
    for offset, length in _SPAN.iter_unpack(view[start:at]):
        pages[offset : offset + length] = view[at : at + length]
        at += length
    return bytes(pages)


class FileCheck:
    """Decodes the pieces of a file of `size` bytes in turn, and checks its pages. The methods raise StoreBroken.

    The order of keys from leaf to leaf is left to the verification of the rows.
    """

    def __init__(self, size: int) -> None:
        self.taken_bytes = 0
        self.checksums = array("I")
        """Of each page that was taken."""
        self._size = size
        self._check: StructureCheck | None = None

    def take(self, piece: bytes) -> bytes:
        """Check the next piece, which `is_piece` has accepted, and return its part of the file."""
        pages = _decode_piece(piece, min(self._size - self.taken_bytes, CHUNK_BYTES))
        with as_broken():
            if self._check is None:
                state = newest_state(lambda offset, size: pages[offset : offset + size])
                if state.pages * state.page_bytes != self._size:
                    raise PageFault("the file does not have the size that its meta page records")
                self._check = StructureCheck(state)
            self._check.take(pages)
        self.taken_bytes += len(pages)
        size = self._check.state.page_bytes
        self.checksums.extend(crc32(pages[at : at + size]) for at in range(0, len(pages), size))
        return pages

    def branches(self, start: int, end: int) -> list[int]:
        """Return the offsets of the branch pages in a part of the file that was taken."""
        assert self._check is not None
        size = self._check.state.page_bytes
        return [offset for offset in range(start, end, size) if self._check.is_branch(offset // size)]

    def read_free_list(self, read: Read) -> FreeList:
        """Return the free list of the whole file, which `read` reads."""
        assert self._check is not None
        with as_broken():
            return FreeList(read, self._check.state)

    def finish(self, free: FreeList) -> Iterator[bool]:
        """Account for all pages, and yield True after each short step."""
        assert self._check is not None
        with as_broken():
            yield from self._check.finish(free)


@contextmanager
def as_broken() -> Iterator[None]:
    """Raise StoreBroken for a damaged page that the block finds."""
    try:
        yield
    except PageFault as fault:
        raise StoreBroken(str(fault)) from fault
