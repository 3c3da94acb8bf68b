"""Stores of older versions are brought up to date when they are opened, those of newer ones are left alone."""

import struct
from pathlib import Path

import lmdb
import pytest

from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.dynamo import codec
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.formats import StoreUnknown
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import Applied, OperationIdRow, StoreBroken, WriteBatch

ITEM = codec.encode(b"k", b"{}", codec.ItemHeader(0, 0, 1, 1, 1))


def stores_in(folder: Path) -> LmdbStores:
    return LmdbStores(LocalDisk(), f"{folder}/partitions", f"{folder}/trash", lambda: 0.0)


def written(folder: Path, versions: dict[bytes, int], rows: dict[bytes, bytes]) -> LmdbStores:
    """A store with an item, these rows beside it, and a format row that names these versions besides today's."""
    stores = stores_in(folder)
    store = stores.open(1, 2)
    store.write(WriteBatch(Applied(9), {b"k": ITEM}))
    store.close()
    kinds = b"".join(kind + bytes((version,)) for kind, version in sorted((layout.VERSIONS | versions).items()))
    format_row = layout.checked(struct.pack(">QQ", 1, 2) + kinds)
    path = next((folder / "partitions").iterdir())
    with lmdb.open(str(path), map_size=1 << 30, lib_version=1) as environment, environment.begin(write=True) as writing:
        for key, value in (rows | {layout.FORMAT_KEY: format_row}).items():
            writing.put(key, value)
    return stores


def old_ids(first: int, stamp_ms: int, *ids: int) -> dict[bytes, bytes]:
    """A row of operation ids in version 1."""
    return {layout.operation_ids_key(first): layout.checked(struct.pack(f"<{1 + len(ids)}Q", stamp_ms, *ids))}


OLD = old_ids(3, 50, 0, 7, 0, 8) | old_ids(7, 60, 0) | old_ids(8, 70, 9)
TODAY = [OperationIdRow(50, (7, 8), (4, 6)), OperationIdRow(70, (9,), (8,))]


@pytest.mark.parametrize("newer", [{layout.ITEM: layout.VERSIONS[layout.ITEM] + 1}, {b"\xee": 1}])
def test_a_newer_version_is_left_alone(tmp_path: Path, newer: dict[bytes, int]) -> None:
    stores = written(tmp_path, newer, {b"\xee": b"new"})
    (file,) = (tmp_path / "partitions").rglob("data.mdb")
    before = file.read_bytes()
    with pytest.raises(StoreUnknown, match="newer version"):
        stores.open(1, 2)
    assert file.read_bytes() == before


def test_a_store_of_another_replica_is_not_taken(tmp_path: Path) -> None:
    written(tmp_path, {}, {})
    (folder,) = (tmp_path / "partitions").iterdir()
    folder.rename(folder.with_name(f"{1:016x}-{3:016x}"))
    with pytest.raises(StoreBroken, match="another replica"):
        stores_in(tmp_path).open(1, 3)
