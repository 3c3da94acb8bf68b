"""Gives access to the memory in which LMDB has mapped its file, and tells where a row lies in it.

A second map would double the page tables and the page faults. py-lmdb does not tell the address of its own, but it can
return a row as a buffer inside that map.
"""

from typing import Any, Final

from _cffi_backend import FFI  # `cffi.FFI` would import a parser for C

from trizone.cluster.lmdb.meta import FileState, PageFault, Read
from trizone.cluster.lmdb.pages import BRANCH, LEAF, key_offset, read_nodes

_ffi: Final = FFI()
_cast, _from_buffer = _ffi.cast, _ffi.from_buffer
_ADDRESS, _BYTES = _ffi.typeof("uintptr_t"), _ffi.typeof("char[]")


def first_key_offset(read: Read, state: FileState) -> int:
    """Return the place in the file of the first row's key. The state must have a row. Raises PageFault."""
    number = state.rows.root
    for _ in range(state.rows.depth - 1):
        number = read_nodes(read, number, BRANCH, state)[1].children[0]
    return number * state.page_bytes + key_offset(read_nodes(read, number, LEAF, state)[0], 0)


class FileMap:
    """LMDB's map of one file. `close` it before LMDB closes or resizes the map."""

    def __init__(self, reading: Any, first_key_at: int, map_bytes: int) -> None:
        """Find the map by the `first_key_offset` of the state that `reading` sees, which must return buffers."""
        if not (cursor := reading.cursor()).first() or not (key := cursor.key()):
            raise PageFault("the first row is missing")
        self._start = int(_cast(_ADDRESS, _from_buffer(_BYTES, key))) - first_key_at
        self._bytes = _ffi.buffer(_cast("char *", self._start), map_bytes)

    def read(self, offset: int, size: int) -> bytes:
        """Return a part of the file, which must exist. A closed map returns nothing."""
        part: bytes = self._bytes[offset : offset + size]
        return part

    def offset_of(self, buffer: memoryview) -> int:
        """Return the place in the file of a key or value that LMDB has returned."""
        return int(_cast(_ADDRESS, _from_buffer(_BYTES, buffer))) - self._start

    def close(self) -> None:
        """Read the memory no more, also in other threads."""
        self._bytes = b""
