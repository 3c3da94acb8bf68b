"""Fills stores, and makes stores from their copies."""

from tests.support.old_snapshots import data_of, unpack
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import SCHEMA, Applied, OperationIdRow, WriteBatch

PIECE = 10_000


def fill(store: LmdbStore, first: int, count: int, size: int = 900) -> None:
    items: dict[bytes, bytes | None] = {b"%06d" % n: b"%d." % n * (size // 8) for n in range(first, first + count)}
    position = store.applied().position + 1
    ids = OperationIdRow(5, (position * 7,), (position,))
    store.write(WriteBatch(Applied(position, 2, 3, count, 5), items, meta={b"schema": b"s"}, operation_ids=ids))


def rows(store: LmdbStore) -> tuple[object, ...]:
    return list(store.scan(b"", b"")), store.meta(SCHEMA), list(store.operation_ids()), store.applied()


def copy_of(store: LmdbStore, *, packed: bool = False) -> bytes:
    return data_of(store, packed=packed)[0]


def restored(stores: LmdbStores, data: bytes, partition: int = 1, replica: int = 3) -> LmdbStore:
    generation = stores.stage(partition, replica)
    unpack(generation, data, PIECE)
    store = stores.open(partition, replica)
    generation.swap(store)
    generation.discard()
    store.checkpoints.begin(store.applied())()
    return store
