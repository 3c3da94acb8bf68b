"""Makes each kind of store."""

from __future__ import annotations

from pathlib import Path

from tests.support.simulated.stores import MemoryStores
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import Stores


def make_stores(kind: str, path: Path) -> Stores:
    if kind == "memory":
        return MemoryStores()
    return LmdbStores(LocalDisk(), str(path / "partitions"), str(path / "trash"), lambda: 0.0)
