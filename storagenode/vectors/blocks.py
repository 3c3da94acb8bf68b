"""The vectors of one range of row keys, as a matrix.

A search (`search.py`) loads a vector index's rows into such *blocks*, which are then cached. A row's *body* begins with
its vector as 32-bit floats, followed by one hash for each attribute that searches can filter by (the *search schema*).
A write only adds its key to `stale`. The next search calls `discard` for it, and `add` with the new row.

Rows are only appended, and a full matrix is replaced rather than changed. So another thread can read a `BlockView`
without a lock while the block follows writes.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from trizone.dynamo.keys import HASH_SIZE
from trizone.dynamo.table import VectorSpace
from trizone.dynamo.vectors.rows import searched_size

BLOCK_BYTES: Final = 8 << 20
BLOCK_ROWS: Final = 4096
"""A block is loaded up to either limit. Copying it then occupies the event loop for a few milliseconds."""
ROW_OVERHEAD_BYTES: Final = 300
BLOCK_OVERHEAD_BYTES: Final = 8 << 10
"""These two estimate the memory of Python's objects, the keys of stale rows included."""
STALE_ROWS_MIN: Final = 64


class BlockView(NamedTuple):
    """A block at one moment. `squares` are the vectors' squared lengths, and `hashes` those of the search schema."""

    keys: Sequence[bytes]
    vectors: NDArray[np.float32]
    hashes: NDArray[np.bytes_]
    squares: NDArray[np.float64]
    alive: NDArray[np.bool_]


class VectorBlock:
    """All rows with `low` <= key < `high`, up to date except for the `stale` keys. The loader advances `high`."""

    def __init__(self, space: VectorSpace, low: bytes) -> None:
        self.low = self.high = low
        self.stale: dict[bytes, None] = {}
        self._row_size = searched_size(space)
        self._rows_max = min(BLOCK_ROWS, BLOCK_BYTES // self._row_size)
        self._keys: list[bytes] = []
        self._places: dict[bytes, int] = {}  # each live key's index in the arrays
        self._vectors = np.empty((0, space.dimensions), "<f4")
        self._hashes = np.empty((0, len(space.schema)), f"S{HASH_SIZE}")
        self._squares = np.empty(0)
        self._alive = np.empty(0, bool)  # False for discarded rows; its length is the arrays' capacity

    @property
    def size(self) -> int:
        """Its memory in bytes."""
        return BLOCK_OVERHEAD_BYTES + len(self._alive) * (self._row_size + ROW_OVERHEAD_BYTES)

    @property
    def room(self) -> int:
        """How many more rows it should be loaded with."""
        return self._rows_max - len(self._places)

    @property
    def is_outdated(self) -> bool:
        """Whether it should be loaded again: it has more stale keys than rows, or has outgrown its limit by half."""
        return len(self.stale) > max(STALE_ROWS_MIN, len(self._places)) or self.room < -self._rows_max // 2

    def discard(self, key: bytes) -> None:
        """Remove the row, if it is there."""
        if (place := self._places.pop(key, None)) is not None:
            self._alive[place] = False

    def add(self, keys: Sequence[bytes], bodies: Sequence[bytes]) -> int:
        """Append rows that it does not have. Returns the bytes that it copied to make room."""
        if not keys:
            return 0
        copied = 0
        if len(self._keys) + len(keys) > len(self._alive):
            copied = len(self._places) * (self._row_size + ROW_OVERHEAD_BYTES)
            self._reallocate(len(self._places) + len(keys))
        new = slice(len(self._keys), len(self._keys) + len(keys))
        rows = np.frombuffer(b"".join([body[: self._row_size] for body in bodies]), np.uint8).reshape(len(keys), -1)
        vectors, vector_size = self._vectors[new], self._vectors[0].nbytes
        vectors.view(np.uint8)[:] = rows[:, :vector_size]
        if self._hashes.size:
            self._hashes[new].view(np.uint8)[:] = rows[:, vector_size:]
        self._squares[new] = np.einsum("ij,ij->i", vectors, vectors, dtype=np.float64)
        self._alive[new] = True
        self._places.update(zip(keys, range(new.start, new.stop), strict=True))
        self._keys += keys
        return copied

    def view(self, low: bytes, high: bytes) -> BlockView:
        """Its rows with `low` <= key < `high`."""
        count = len(self._keys)
        alive = self._alive[:count].copy()
        if self.low < low or high < self.high:
            alive &= np.array([low <= key < high for key in self._keys], bool)
        return BlockView(self._keys, self._vectors[:count], self._hashes[:count], self._squares[:count], alive)

    def _reallocate(self, needed: int) -> None:
        """Copy the live rows into new arrays: twice the `needed` size or, near the limit, an eighth over full size."""
        capacity = 2 * needed if 2 * needed < self._rows_max * 7 // 8 else max(needed, self._rows_max) * 9 // 8
        kept = np.fromiter(self._places.values(), np.intp, len(self._places))

        def copied[Type: np.generic](old: NDArray[Type]) -> NDArray[Type]:
            new = np.empty((capacity, *old.shape[1:]), old.dtype)
            np.take(old, kept, axis=0, out=new[: len(kept)], mode="clip")  # the default mode copies twice
            return new

        arrays = copied(self._vectors), copied(self._hashes), copied(self._squares), copied(self._alive)
        self._vectors, self._hashes, self._squares, self._alive = arrays
        self._keys = list(self._places)
        self._places = dict(zip(self._keys, range(len(kept)), strict=True))
