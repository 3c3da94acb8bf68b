"""LMDB on a machine that loses its power: what was not synced since it was last written is worth nothing.

The files themselves are on a tmpfs that forgets nothing, so this spoils them: it removes stores, or rows from them.
"""

from __future__ import annotations

import shutil
from contextlib import closing
from itertools import islice
from pathlib import Path
from random import Random

from trizone.storagenode.storage import layout
from trizone.storagenode.storage.integrity.verified_reads import rows_from
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import StoreError

SPOILT_ROWS_MAX = 40


class WatchedStores(LmdbStores):
    """Notes in `synced` how far each store, by the name of its folder, was applied when it was last synced."""

    synced: dict[str, int]

    def open(self, partition: int, replica: int) -> LmdbStore:
        """As always."""
        return self._watched(super().open(partition, replica), partition, replica)

    def begin(self, partition: int, replica: int) -> LmdbStore:
        """As always."""
        return self._watched(super().begin(partition, replica), partition, replica)

    def _watched(self, store: LmdbStore, partition: int, replica: int) -> LmdbStore:
        sync, name, synced = store.sync, Path(self._path(partition, replica)).name, self.synced

        def watched() -> None:
            sync()
            synced[name] = store.applied().position

        store.sync = watched  # type: ignore[method-assign]
        return store


def spoil(stores: WatchedStores, folder: Path, random: Random) -> None:
    """Power is lost: spoil every store that has something that was not synced. All of them are closed."""
    for partition, replica in sorted(stores.existing()):
        name = Path(stores._path(partition, replica)).name
        fate = random.choice(("lost", "spoilt", "untouched"))
        try:
            store = LmdbStores.open(stores, partition, replica)
        except StoreError:
            continue  # it is not of use, or the life that ended was just about to give it away
        try:
            if fate != "untouched" and stores.synced.get(name) != store.applied().position:
                _spoil(store, random)
            else:
                fate = "untouched"
        finally:
            store.close()
        if fate == "lost":
            shutil.rmtree(folder / name)


def first_item_keys(store: LmdbStore, count: int) -> list[bytes]:
    """Whole keys, read without the store's checks and its cipher."""
    with closing(store._environment.scan(lambda reading: rows_from(reading, layout.ITEM))) as rows:
        return [key for key, _ in islice(rows, count) if key.startswith(layout.ITEM)]


def _spoil(store: LmdbStore, random: Random) -> None:
    """Some rows are gone, and nothing says so."""
    keys = first_item_keys(store, SPOILT_ROWS_MAX)
    with store._on_disk()._lmdb.begin(write=True) as writing:
        for key in keys:
            if random.random() < 0.5:
                writing.delete(key)
