"""Fills stores, reads their copies, and makes stores from those."""

from trizone.storagenode.storage.store import SCHEMA, Applied, OperationIdRow, Store, StoreCopy, Stores, WriteBatch

PIECE = 10_000


def fill(store: Store, first: int, count: int, size: int = 900) -> None:
    items: dict[bytes, bytes | None] = {b"%06d" % n: b"%d." % n * (size // 8) for n in range(first, first + count)}
    position = store.applied().position + 1
    ids = OperationIdRow(5, (position * 7,), (position,))
    store.write(WriteBatch(Applied(position, 2, 3, count, 5), items, meta={b"schema": b"s"}, operation_ids=ids))


def rows(store: Store) -> tuple[object, ...]:
    return list(store.scan(b"", b"")), store.meta(SCHEMA), list(store.operation_ids()), store.applied()


def read_all(copy: StoreCopy) -> bytes:
    parts = []
    while piece := copy.read(PIECE):
        assert len(piece) <= PIECE
        parts.append(piece)
    copy.close()
    return b"".join(parts)


def restored(stores: Stores, data: bytes, partition: int = 1, replica: int = 3) -> Store:
    generation = stores.stage(partition, replica)
    for at in range(0, len(data), PIECE):
        generation.decode(data[at : at + PIECE])()
    store = stores.open(partition, replica)
    generation.open()
    generation.swap(store)
    generation.discard()
    store.checkpoints.begin(store.applied())()
    return store
