"""Real LMDB stores on a disk that loses unsynced writes in a power cut."""

from __future__ import annotations

from contextlib import closing
from itertools import islice

from tests.support.simulated.loop_guard import note_disk_wait
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.checkpoints.schedule import Schedule
from trizone.storagenode.storage.integrity.verified_reads import rows_from
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores

OFTEN = Schedule(idle_s=0.6, age_max_s=2.0, pause_s=0.4, budget_bytes_min=128 << 10)
"""Small stores and short runs meet every rule."""
LARGE_STORE_BYTES = 40 << 10
"""The default of `large_store_bytes`, which some stores reach during a run."""


class WatchedStores(LmdbStores):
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
        """A broken tree fails the start, before LMDB can end the test's process on it."""
        is_kept = super().roll_back(partition, replica)
        if is_kept and not self.may_be_damaged():
            damage = self.structural_damage(partition, replica)
            assert not damage, damage
        return is_kept

    def _watched(self, store: LmdbStore, partition: int, replica: int) -> LmdbStore:
        sync, path = store.sync, f"{self._path(partition, replica)}/data.mdb"

        def watched() -> None:
            note_disk_wait("sync", path)
            sync()
            if self._disk.exists(path):
                self._disk.note_synced(path)

        store.sync = watched  # type: ignore[method-assign]
        return store


def first_item_keys(store: LmdbStore, count: int) -> list[bytes]:
    """Whole keys, read without the store's checks and its cipher."""
    with closing(store._environment.scan(lambda reading: rows_from(reading, layout.ITEM))) as rows:
        return [key for key, _ in islice(rows, count) if key.startswith(layout.ITEM)]
