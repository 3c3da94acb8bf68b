"""How a new generation (`lmdb_generation.py`) or a reopened store (`upkeep/reopening.py`) is put in place."""

from typing import NamedTuple, Protocol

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


class Staged(NamedTuple):
    """A new store, and the means to put it in place."""

    generation: Swap
    store: LmdbStore
