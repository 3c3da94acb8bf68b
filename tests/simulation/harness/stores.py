"""Real LMDB stores on a disk that loses unsynced writes in a power cut."""

from contextlib import AbstractContextManager, closing, nullcontext
from itertools import islice
from math import inf
from pathlib import Path
from unittest.mock import patch

from tests.support.builders.stores import ScratchStores
from tests.support.damage.pages import Pages, put_back
from tests.support.power_cuts import PowerCutDisk
from tests.support.simulated.loop_guard import note_disk_wait
from tests.support.stored_rows import overwrite
from trizone.dynamo import codec
from trizone.storagenode.storage import deflated_rows, layout
from trizone.storagenode.storage.checkpoints.schedule import Schedule
from trizone.storagenode.storage.lmdb_store import LmdbStore

OFTEN = Schedule(idle_s=0.6, age_max_s=2.0, budget_bytes_min=128 << 10)
"""Small stores and short runs meet every rule."""


def has_large_stores(seed: object) -> bool:
    """Return whether all stores of a seed's run are large from their first row on, as for even seeds."""
    return isinstance(seed, int) and seed % 2 == 0


def large_store_bytes(seed: object) -> int:
    """Return the default of that setting. In the other runs, some stores become large on the way."""
    return 1 if has_large_stores(seed) else 40 << 10


def deflating_small_rows(seed: object) -> AbstractContextManager[object]:
    """Let a seed with large stores deflate every row, since most workloads' items are too small to shrink."""
    if not has_large_stores(seed):
        return nullcontext()
    return patch.multiple(deflated_rows, PLAIN_BYTES_MIN=codec.HEADER_SIZE, SHARE_MAX=inf)


class WatchedStores(ScratchStores):
    """Tells its `PowerCutDisk` of the syncs that LMDB makes itself."""

    def may_be_damaged(self) -> bool:
        """Whether a fault, and not a wrong checkpoint, may have broken a tree."""
        return False

    def open(self, partition: int, replica: int) -> LmdbStore:
        """As always."""
        return self._watched(super().open(partition, replica), partition, replica)

    def begin(self, partition: int, replica: int) -> LmdbStore:
        """As always."""
        return self._watched(super().begin(partition, replica), partition, replica)

    def roll_back(self, partition: int, replica: int) -> bool:
        """As always, and check the result."""
        is_kept = super().roll_back(partition, replica)
        if is_kept and not self.may_be_damaged():
            self.check_tree(partition, replica)
        return is_kept

    def check_tree(self, partition: int, replica: int) -> None:
        """Fail the start on a broken tree, before LMDB can end the test's process on it."""
        damage = self.structural_damage(partition, replica)
        assert not damage, f"the store of partition {partition} has a broken tree: {damage}"

    def _watched(self, store: LmdbStore, partition: int, replica: int) -> LmdbStore:
        sync = store.sync

        def watched() -> None:
            note_disk_wait("sync", self._path(partition, replica))
            sync()
            if self._disk.exists(path := file_of(store)) and not store.is_stand_in:
                self._disk.note_synced(path)

        store.sync = watched  # type: ignore[method-assign]
        return store


def file_of(store: LmdbStore) -> str:
    """Return the present path of a store's LMDB file."""
    return f"{store._environment.path}/data.mdb"


def note_damage(store: LmdbStore) -> None:
    """Tell the store's disk that a test damages its file, so that the replica need not keep a base."""
    if isinstance(store._disk, PowerCutDisk):
        store._disk.note_damage(Path(store._on_disk().path, "data.mdb"))


def damage_row(store: LmdbStore, key: bytes, value: bytes | None) -> None:
    """Change or delete a row in the store's file, behind the back of its row sum."""
    note_damage(store)
    overwrite(store, key, value)


def drop_from_leaf(store: LmdbStore, key: bytes) -> None:
    """Damage the page with this row in the store's file, so that it no longer lists the row."""
    path = Path(store._on_disk().path, "data.mdb")
    note_damage(store)
    put_back(path, Pages(path.read_bytes()).without_row(key))


def first_item_keys(store: LmdbStore, count: int) -> list[bytes]:
    """Whole keys, read without the store's checks and its cipher."""
    with closing(store._environment.scan(lambda reading: reading.rows_between(layout.ITEM, b"\xff"))) as rows:
        return [key for key, _ in islice(rows, count) if key.startswith(layout.ITEM)]
