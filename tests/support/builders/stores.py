"""Builds real stores in a scratch folder."""

from tests.support.scratch import closed_with_scratch, scratch_folder
from tests.support.stored_rows import stored_rows
from trizone.cluster.runtime.local_disk import UnsyncedDisk
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores


class ScratchStores(LmdbStores):
    """A node's stores, which the end of the test closes."""

    def open(self, partition: int, replica: int) -> LmdbStore:
        return closed_with_scratch(super().open(partition, replica))

    def begin(self, partition: int, replica: int) -> LmdbStore:
        return closed_with_scratch(super().begin(partition, replica))


def scratch_stores() -> ScratchStores:
    """Return the stores of a new node."""
    folder = scratch_folder()
    return ScratchStores(UnsyncedDisk(), f"{folder}/partitions", f"{folder}/trash", lambda: 0.0)


def move_in(store: LmdbStore, stores: LmdbStores, partition: int, replica: int) -> None:
    """Turn a `memory_store` into this replica's store on the disk, with the same rows."""
    rows = [row for row in stored_rows(store).items() if row[0] != layout.FORMAT_KEY]
    filled = stores.open(partition, replica)
    filled._environment.write(lambda writing: writing.cursor().putmulti(rows), list)
    filled.close()
    opened = stores.open(partition, replica)
    opened.prove()
    store._owner, store._disk, store._large = opened._owner, opened._disk, opened._large
    store.take_over(opened)
    closed_with_scratch(store)
