"""What a state machine needs of a replica's store, which `lmdb_store.py` implements. Pure.

The log provides durability; a store only has to be consistent. It is one sorted map. An item is addressed by its *row
key*; a *whole key* has a byte for the kind of row in front (`layout`).
"""

from collections.abc import Generator
from typing import Final, NamedTuple, Protocol

from trizone.storagenode.core.store_errors import ReadInterrupted, StoreBroken, StoreError, StoreFull
from trizone.storagenode.storage.encrypted_rows import ItemPage, ReplicaKeys
from trizone.storagenode.storage.write_batch import EMPTY, SCHEMA, Applied, IndexCount, OperationIdRow, WriteBatch

__all__ = [
    "EMPTY",
    "SCHEMA",
    "Applied",
    "IndexCount",
    "OperationIdRow",
    "ReadInterrupted",
    "Space",
    "StoreBroken",
    "StoreError",
    "StoreFull",
    "WriteBatch",
]

SYNC_BYTES: Final = 1 << 20
"""How much of a copy is written between two syncs. This bounds how long it can delay a log flush."""


class Space(NamedTuple):
    """A store's size in bytes."""

    file: int
    live: int
    """The bytes that hold rows. The rest is free for reuse."""


class StoreRows(Protocol):
    """The part of a store that a state machine uses. Reads see whole writes only.

    Errors are StoreErrors. Any read, and closing a scan, also raises CorruptItem if a damaged row may hide another.
    """

    @property
    def keys(self) -> ReplicaKeys: ...

    @property
    def encrypted(self) -> bool: ...

    def get(self, key: bytes) -> bytes | None:
        """An item's stored bytes, header included, by its row key."""
        ...

    def item_size(self, key: bytes) -> int:
        """An item's size in DynamoDB's bytes, or 0, for less work than its `get`. Raises CorruptItem."""
        ...

    def collection_size(self, hash_: bytes) -> int:
        """The size of an item collection and its index entries in DynamoDB's bytes, or 0."""
        ...

    def scan(
        self, start: bytes, end: bytes, *, reverse: bool = False, index: int = 0
    ) -> Generator[tuple[bytes, bytes]]:
        """Rows with start <= key < end in order of key, or in reverse; an empty `end` is the end of the partition.

        Rows of the table, or of the local index with this number, from 1: index row keys → entries.
        One view, as of the first row. To be used for a slice of a few milliseconds and then closed (exhausted, or by
        `contextlib.closing`): while it is open the store cannot reuse space, and a write may end it (ReadInterrupted).
        """
        ...

    def read_page(self, low: bytes, high: bytes, rows_max: int, size_max: int, *, reverse: bool) -> ItemPage:
        """The verified items or local index entries with low <= whole key < high, faster than by `scan`.

        The page ends after `rows_max` rows, or with the one that brings it to `size_max`. Raises CorruptItem.
        """
        ...

    def row(self, key: bytes) -> bytes | None:
        """The value of a row, by its full store key."""
        ...

    def rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        """Rows of any kind with low <= whole key < high, in order. One view, to be closed soon, as `scan`'s."""
        ...

    def meta(self, name: bytes) -> bytes | None:
        """The value of a named metadata row."""
        ...

    def applied(self) -> Applied:
        """How far the log is applied; from memory."""
        ...

    def write(self, batch: WriteBatch) -> None:
        """Do all of `batch` or, on any error, nothing. Raises ValueError if it would move the applied position back."""
        ...

    def row_sum(self) -> int:
        """The sum of the rows' hashes (`row_sums`): equal on all replicas that have applied equally much; from
        memory."""
        ...

    def operation_ids(self, first_position: int = 0) -> Generator[OperationIdRow]:
        """Yield the operation id rows that begin at `first_position` or later, in order of position."""
        ...
