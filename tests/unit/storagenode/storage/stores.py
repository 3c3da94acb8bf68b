"""Makes stores, and writes and reads their items."""

from pathlib import Path

from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import Applied, WriteBatch


def make_stores(path: Path) -> LmdbStores:
    return LmdbStores(LocalDisk(), str(path / "partitions"), str(path / "trash"), lambda: 0.0)


def put(store: LmdbStore, **items: bytes | None) -> None:
    position = store.applied().position + 1
    store.write(WriteBatch(Applied(position), {key.encode(): value for key, value in items.items()}))


def keys(store: LmdbStore, start: bytes = b"", end: bytes = b"", *, reverse: bool = False) -> list[bytes]:
    return [key for key, _ in store.scan(start, end, reverse=reverse)]
