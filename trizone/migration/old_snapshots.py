"""Unpacks a snapshot of release 0.7.0 or older into a new generation of a store.

Such a release keeps and sends a small store in this way. The *paged* form is LMDB's own compact file, which begins
with zeros. The *packed* form holds only the rows, as they are stored and in order of key:

    magic 4 | blocks | a block of no bytes
    block: its bytes u32 | the bytes of its rows u32 | rows, as a MessagePack array of [key, value]

Integers are little-endian. If the two sizes differ, the rows are one Zstandard frame, padded with zeros to half of
their size. Neither form has checksums; the manifest has one for each chunk.
"""

import struct
from collections.abc import Iterator
from compression import zstd
from typing import Final

import msgspec

from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.storagenode.storage.integrity.checked_reads import Row
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.snapshot_manifest import Manifest
from trizone.storagenode.storage.store import SYNC_BYTES, StoreBroken

PACKED_MAGIC: Final = b"TzR\x01"
"""Ends in the version of the format."""

_SIZES: Final = struct.Struct("<II")
_decode_block: Final = msgspec.msgpack.Decoder(list[Row]).decode


class SnapshotUnpacker:
    """Pass each chunk to `write`, run `finish`, and then open the generation. Both raise OSError, StoreError."""

    def __init__(self, generation: LmdbGeneration, manifest: Manifest) -> None:
        self._generation = generation
        self._manifest = manifest
        self._packed: Unpacker | None = None
        self._size = self._synced = 0

    def intact_parts(self, reply: SnapshotReply, first: int) -> list[bytes]:
        """Return the reply's chunk, if it is the one of this number and intact."""
        is_next = reply.chunk == first < self._manifest.chunks
        return [reply.data] if is_next and self._manifest.is_chunk(first, reply.data) else []

    def write(self, part: bytes, *, is_busy: bool = False) -> None:
        """Write the next chunk. If `is_busy`, the file is synced often, so that no sync of the log waits for much."""
        if not self._size and part.startswith(PACKED_MAGIC):
            self._packed = Unpacker()
        if self._packed is None:
            self._generation.write_at(self._size, part)
        else:
            self._generation.append_rows(self._packed.rows(part))
        self._size += len(part)
        if is_busy and self._size - self._synced >= SYNC_BYTES:
            self._generation.sync()
            self._synced = self._size

    def finish(self) -> Iterator[bool]:
        """Check that nothing is missing, in one step."""
        if self._packed is not None and not self._packed.is_complete:
            raise StoreBroken("a copy is cut short")
        yield True


def _unpacked(block: memoryview, size: int) -> list[Row]:
    """Return the rows of a block, which take `size` bytes. Raises StoreBroken."""
    try:
        if size == len(block):
            return _decode_block(block)
        return _decode_block(zstd.ZstdDecompressor().decompress(block, 2 * len(block)))
    except (msgspec.DecodeError, zstd.ZstdError) as error:
        raise StoreBroken(f"a copy has a block that holds no rows ({error})") from error


class Unpacker:
    """Reads the packed form from pieces of any size."""

    def __init__(self) -> None:
        self.is_complete = False
        self._pending = bytearray()
        self._skipped = len(PACKED_MAGIC)  # the bytes of the magic that are still to be skipped

    def rows(self, data: bytes) -> list[Row]:
        """Return the rows of the blocks that `data` completes. Raises StoreBroken."""
        self._pending += data
        rows: list[Row] = []
        at = self._skipped
        with memoryview(self._pending) as pending:
            while not self.is_complete and (start := at + _SIZES.size) <= len(pending):
                length, size = _SIZES.unpack_from(pending, at)
                if start + length > len(pending):
                    break
                self.is_complete, at = not length, start + length  # an empty block ends the copy
                rows += _unpacked(pending[start:at], size) if length else ()
        self._skipped = max(0, at - len(self._pending))
        del self._pending[:at]
        if self.is_complete and self._pending:
            raise StoreBroken("a copy goes on after its end")
        return rows
