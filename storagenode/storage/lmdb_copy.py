"""A copy of an LMDB environment, read in pieces. It has one of two forms.

The *paged* form is LMDB's own compact file, which begins with zeros. It keeps the free space inside each page, so it
can be twice as large as its rows. The *packed* form holds only the rows, as they are stored and in order of key:

    magic 4 | blocks | a block of no bytes
    block: its bytes u32 | the bytes of its rows u32 | rows, as a MessagePack array of [key, value]

Integers are little-endian. If the two sizes differ, the rows are one Zstandard frame, padded with zeros to half of
their size, so that the bytes of a copy bound the memory and time that it takes to load. Only binary values are
compressed: a store holds them in base64, and compressing all rows would slow every rebuild.

Neither form has checksums; the snapshot's manifest does. Both ends handle whole blocks, so Python code runs
for each row only where a large store deflates those that are still plain.
"""

import struct
from collections.abc import Callable
from compression import zstd
from itertools import islice
from operator import lt
from typing import Final

import msgspec

from trizone.migration.old_snapshots import PACKED_MAGIC
from trizone.storagenode.storage.integrity.verified_reads import Row, Transaction
from trizone.storagenode.storage.piped import Piped
from trizone.storagenode.storage.store import Applied, CopyProgress, ReadInterrupted, StoreBroken, StoreError

BLOCK_ROWS: Final = 32
"""Few enough that a block of the largest items takes little memory."""
BUFFER_BYTES: Final = 256 << 10

type Convert = Callable[[list[Row]], list[Row]]
"""Gives the rows of a block another stored form, in the copy's thread."""

_SIZES: Final = struct.Struct("<II")
_BINARY: Final = b'{"B'
"""How a value of the types B and BS begins."""


def write_packed(reading: Transaction, progress: CopyProgress, convert: Convert | None, descriptor: int) -> int:
    """Write all rows of a transaction in the packed form, and return their bytes before compression.

    Raises StoreBroken if they are out of order, and OSError.
    """
    cursor, last, row_bytes = reading.cursor(), b"", 0
    compressor = zstd.ZstdCompressor(1)
    with open(descriptor, "wb", buffering=BUFFER_BYTES, closefd=False) as out:
        progress.add_block(len(PACKED_MAGIC), 0, last)
        out.write(PACKED_MAGIC)
        rows = iter(cursor)
        while block := list(islice(rows, BLOCK_ROWS)):
            keys, _ = zip(*block, strict=True)
            if not all(map(lt, (last, *keys), keys)):  # each key must exceed the one before it
                raise StoreBroken("a damaged page has rows out of order")
            block = block if convert is None else convert(block)
            last, data = keys[-1], msgspec.msgpack.encode(block)
            row_bytes += (size := len(data))
            if _BINARY in block[0][1]:  # the first row's value serves as a sample of the block
                frame = compressor.compress(data, compressor.FLUSH_FRAME)
                data = min(data, frame.ljust(size // 2 + 1, b"\0"), key=len)
            progress.add_block(_SIZES.size + len(data), len(block), last)
            out.write(_SIZES.pack(len(data), size))
            out.write(data)
        out.write(_SIZES.pack(0, 0))
    return row_bytes


class LmdbCopy:
    """A running copy of an environment. `write` sends it to a descriptor; `translate` converts lmdb's errors.

    For the packed form, `write` returns the bytes of the rows.
    """

    def __init__(
        self,
        applied: Applied,
        progress: CopyProgress,
        write: Callable[[int], int | None],
        finished: Callable[[], object],
        translate: Callable[[Exception], Exception],
    ) -> None:
        self.applied = applied
        self.progress = progress
        self.closed = False
        self._reason = "it was closed"
        self._translate = translate
        self._finished = finished
        self._piped = Piped("lmdb-copy", write)

    @property
    def row_bytes(self) -> int:
        """The uncompressed size of a packed copy that was read to its end; otherwise 0."""
        return self._piped.result or 0

    def read(self, size: int) -> bytes:
        """The next `size` bytes, fewer only at the end."""
        try:
            data = self._piped.read(size)
        except ValueError as error:  # the pipe was closed
            raise ReadInterrupted(f"the copy ended early because {self._reason}") from error
        except OSError, StoreError:
            raise
        except Exception as error:
            raise self._translate(error) from error
        self.progress.take(len(data))
        return data

    def close(self) -> None:
        """End it, and with it its read transaction."""
        self._piped.close()
        self._finished()  # not on its thread, whose timing would decide which pages the next writes get
        self.closed = True

    def interrupt(self, reason: str) -> None:
        """End it on the store's behalf; its next read fails with the reason."""
        self._reason = reason
        self.close()
