"""The interface of a replica's store. The log provides durability; a store only has to be consistent. Pure.

`lmdb_store` implements it, on the disk or in memory.

A store is one sorted map. An item is addressed by its *row key*; a *whole key* has a byte for the kind of row in front
(`layout`). A *walk* verifies all rows in slices. A *checkpoint* is the synced state to which a store returns after a
power cut. An *operation id* identifies a write across retries. An *envelope* is an authenticated ciphertext.
"""

from collections.abc import Callable, Generator, Sequence
from typing import Final, NamedTuple, Protocol

from trizone.storagenode.core.store_errors import ReadInterrupted, StoreBroken, StoreError, StoreFull
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.checkpoints.record import CheckpointKind
from trizone.storagenode.storage.encrypted_rows import ItemPage, ReplicaKeys
from trizone.storagenode.storage.generations import Judge
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.paging.lookups import StorePages
from trizone.storagenode.storage.row_sums import RowWalk
from trizone.storagenode.storage.write_batch import EMPTY, SCHEMA, Applied, IndexCount, OperationIdRow, WriteBatch

__all__ = [
    "EMPTY",
    "SCHEMA",
    "Applied",
    "Generation",
    "IndexCount",
    "OperationIdRow",
    "ReadInterrupted",
    "Space",
    "Staged",
    "Store",
    "StoreBroken",
    "StoreError",
    "StoreFull",
    "Stores",
    "Swap",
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
    """The part of a `Store` that a state machine uses. Reads see whole writes only.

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


class Store(StoreRows, Protocol):
    """The applied state of one partition replica: its rows, and the files that hold them."""

    keys: ReplicaKeys
    """The encryption keys, which the store's user sets.

    While they are unavailable, whatever needs an item or the sum of an encrypted store raises StoreLocked.
    """
    encrypted: bool
    """Whether its files hold items only in envelopes. Callers always see plain rows."""
    pages: StorePages
    """Tells which pages of its present file are not in memory."""
    checkpoints: Checkpoints | None
    """The checkpoints of its present file; None in memory."""
    is_stand_in: bool
    """Whether it is empty, and only holds the place of a store that is closed until it has been verified."""
    is_large: bool
    """Whether it has reached `large_store_bytes`. It then stays large until it is reopened or replaced.

    Set it for an empty store that a large one is about to fill. Reading it is cheap, and raises nothing.
    """

    @property
    def is_known_large(self) -> bool:
        """What `is_large` has last found, for the path of requests. Writes keep it nearly current."""
        ...

    def uninflated_rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        """As `rows`, but deflated values stay so. They may be written to any store that `deflates`."""
        ...

    def deflates(self) -> bool:
        """Return whether the rows that are written now are deflated."""
        ...

    def begin_walk(self) -> RowWalk:
        """Start a sliced walk over all rows. Replacing or closing the store voids it."""
        ...

    def walk_slice(self, walk: RowWalk, rows_max: int) -> Callable[[], None]:
        """Return a function that checks the walk's next slice, and that may run in any thread.

        Call this method, and later `walk.end`, on the thread that calls `write`.
        """
        ...

    def persist(self) -> None:
        """Move a store from `Stores.begin` to the disk, without a sync. After an error it is still in memory."""
        ...

    def sync(self) -> None:
        """Make everything on the disk durable. Raises StoreBroken: then it is not to be trusted after a restart."""
        ...

    def space(self) -> Space:
        """The store's size."""
        ...

    def take_over(self, other: Store) -> None:
        """Take the contents and checkpoints of the same replica's other store, which then only needs closing."""
        ...

    def close(self) -> None:
        """Close without syncing. No scan may be open."""
        ...


class Swap(Protocol):
    """Owns an open store that is to take the place of a replica's present one (`generations.py`)."""

    def choose(self) -> None:
        """Have a start use the new store from now on, if the log continues it. Blocks. Raises StoreError."""
        ...

    def keep(self) -> None:
        """Let `discard` leave the chosen store on the disk, because the log is about to record it."""
        ...

    def swap(self, into: Store) -> None:
        """Let `into`, the replica's store, take over the new contents. It touches no file, and cannot fail.

        Call it on the store's writer thread. The next checkpoint chooses the new store if that is still to do, and
        moves it into the replica's folder.
        """
        ...

    def discard(self) -> None:
        """Delete the new store, or after `swap` close the former one. Any thread may call it, also repeatedly."""
        ...


class Generation(Swap, Protocol):
    """Builds a store in a folder of its own: empty, or from a copy of any replica of the same partition.

    These calls block, and raise OSError or StoreError.
    """

    def write_at(self, offset: int, pages: bytes) -> None:
        """Write pages of the LMDB file. Those that are never written stay holes."""
        ...

    def append_rows(self, rows: list[tuple[bytes, bytes]]) -> None:
        """Instead of pages, write rows as they are stored, in the order of their keys."""
        ...

    def read_at(self, offset: int, size: int) -> bytes:
        """Read what was written."""
        ...

    def sync(self) -> None:
        """Make the written pages durable."""
        ...

    def write_back(self, start: int, end: int) -> None:
        """Send the written pages in this range to the disk."""
        ...

    def keep_cached(self, offsets: Sequence[int]) -> None:
        """Have the written pages at these offsets outlast the others in memory."""
        ...

    def open(self) -> Store:
        """Open the fully written store. Raises StoreBroken if it is no copy of the partition."""
        ...

    def open_empty(self) -> Store:
        """Instead of writing and `open`: a store that has applied nothing yet."""
        ...


class Staged(NamedTuple):
    """A new store, and the means to put it in place."""

    generation: Swap
    store: Store


class Stores(Protocol):
    """The stores of a node's replicas. Only `custody.py` may call the methods that destroy or roll back a state."""

    large: LargeStores
    """Which stores are large. The node sets it before it opens any."""

    def open(self, partition: int, replica: int) -> Store:
        """The store of a replica, empty if there was none. Raises StoreBroken, StoreFull, OSError."""
        ...

    def begin(self, partition: int, replica: int) -> Store:
        """An empty store for a new replica whose first log record is durable. It is only in memory until it grows or
        is persisted or copied. Waits for no sync. Raises OSError."""
        ...

    def stand_in(self, partition: int, replica: int) -> Store:
        """An empty store that stays in memory, for a replica whose own store is closed."""
        ...

    def reopen(self, partition: int, replica: int, *, trusts_cache: bool = False) -> Store:
        """Return a closed store to its checkpoint, check its pages as the disk has them, and open it.

        A generation that was not chosen gives way to the former one. Raises StoreError, OSError.
        """
        ...

    def has_begun(self, partition: int, replica: int) -> bool:
        """Whether this run or an earlier one called `begin` for a store that was not retired since."""
        ...

    def exists(self, partition: int, replica: int) -> bool:
        """Whether the replica has a store on the disk."""
        ...

    def existing(self) -> list[tuple[int, int]]:
        """(partition, replica) of every store that is there, or has begun."""
        ...

    def stage(self, partition: int, replica: int) -> Generation:
        """Begin a new generation for a replica, which need not exist yet and may have others. Raises OSError."""
        ...

    def adopt(self, is_continued: Judge, is_needed: Judge = ...) -> None:
        """Settle the generations that an earlier process has chosen, if the log continues them. Raises OSError.

        One with a damaged checkpoint gives way to the former generation, unless it `is_needed`.
        """
        ...

    @property
    def has_unused(self) -> bool:
        """Whether a former generation is still on the disk, although its successor is settled; from memory."""
        ...

    def delete_unused(self) -> None:
        """Delete those generations. Raises OSError."""
        ...

    def file_bytes(self, partition: int, replica: int) -> int:
        """The size of a store's file, or 0 if that cannot be opened."""
        ...

    def structural_damage(self, partition: int, replica: int) -> str:
        """The first fault in a closed store's pages, which could crash the process; or empty. Raises OSError."""
        ...

    def roll_back(self, partition: int, replica: int) -> bool:
        """Return a closed store to its checkpoint; False if it has none. Raises OSError."""
        ...

    def checkpoint_kind(self, partition: int, replica: int) -> CheckpointKind:
        """What the record of a closed store's checkpoint says. Raises OSError."""
        ...

    def forget_checkpoint(self, partition: int, replica: int) -> None:
        """Durably remove the checkpoint of a closed store. Raises OSError."""
        ...

    def clear_staged(self) -> None:
        """Delete the generations that an earlier process has left unchosen."""
        ...

    def retire(self, partition: int, replica: int) -> None:
        """Move a closed store, which was dropped by order, to the trash; no error if there is none."""
        ...

    def move_out(self, partition: int, replica: int) -> None:
        """Move a closed store to a folder in which it stays until an operator deletes it."""
        ...

    def discard(self, partition: int, replica: int) -> None:
        """Delete a closed store so that it is rebuilt from the log. A missing store is no error."""
        ...

    @property
    def trash_bytes(self) -> int:
        """The size of the trash; from memory."""
        ...

    def empty_trash(self, needed: int = 0, *, by_age: bool = True) -> None:
        """Delete expired stores from the trash, and then the oldest ones until `needed` bytes are freed."""
        ...
