"""The interfaces of a node's stores (`lmdb_stores.py`) and of their replacements (`lmdb_generation.py`).

A *checkpoint* is the synced state to which a start returns a store. A *generation* is a folder with one store.
"""

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from trizone.storagenode.storage.checkpoints.record import CheckpointKind
from trizone.storagenode.storage.generations import Judge
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.lmdb_store import LmdbStore


class Swap(Protocol):
    """Owns an open store that is to take the place of a replica's present one (`generations.py`)."""

    def choose(self) -> None:
        """Have a start use the new store from now on, if the log continues it. Blocks. Raises StoreError."""
        ...

    def keep(self) -> None:
        """Let `discard` leave the chosen store on the disk, because the log is about to record it."""
        ...

    def swap(self, into: LmdbStore) -> None:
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

    def open(self) -> LmdbStore:
        """Open the fully written store. Raises StoreBroken if it is no copy of the partition."""
        ...

    def open_empty(self) -> LmdbStore:
        """Instead of writing and `open`: a store that has applied nothing yet."""
        ...


class Staged(NamedTuple):
    """A new store, and the means to put it in place."""

    generation: Swap
    store: LmdbStore


class Stores(Protocol):
    """The stores of a node's replicas. Only `custody.py` may call the methods that destroy or roll back a state."""

    large: LargeStores
    """Which stores are large. The node sets it before it opens any."""

    def open(self, partition: int, replica: int) -> LmdbStore:
        """The store of a replica, empty if there was none. Raises StoreBroken, StoreFull, OSError."""
        ...

    def begin(self, partition: int, replica: int) -> LmdbStore:
        """An empty store for a new replica whose first log record is durable. It is only in memory until it grows or
        is persisted or copied. Waits for no sync. Raises OSError."""
        ...

    def stand_in(self, partition: int, replica: int) -> LmdbStore:
        """An empty store that stays in memory, for a replica whose own store is closed."""
        ...

    def reopen(self, partition: int, replica: int, *, trusts_cache: bool = False) -> LmdbStore:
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
