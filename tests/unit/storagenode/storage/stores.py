"""Makes each kind of store."""

from pathlib import Path

from tests.support.simulated.stores import MemoryStores
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import Applied, Store, Stores, WriteBatch


def make_stores(kind: str, path: Path) -> Stores:
    if kind == "memory":
        return MemoryStores()
    return LmdbStores(LocalDisk(), str(path / "partitions"), str(path / "trash"), lambda: 0.0)


def put(store: Store, **items: bytes | None) -> None:
    position = store.applied().position + 1
    store.write(WriteBatch(Applied(position), {key.encode(): value for key, value in items.items()}))


def keys(store: Store, start: bytes = b"", end: bytes = b"", *, reverse: bool = False) -> list[bytes]:
    return [key for key, _ in store.scan(start, end, reverse=reverse)]
