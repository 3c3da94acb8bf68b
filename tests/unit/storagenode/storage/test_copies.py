"""Stores that are made from the copy of another."""

import threading
from functools import partial
from pathlib import Path

import pytest

from tests.support.old_snapshots import unpack
from tests.unit.storagenode.storage.copies import copy_of, fill, restored, rows
from tests.unit.storagenode.storage.stores import make_stores
from trizone.cluster.runtime.imports import without_garbage_collection
from trizone.migration.old_snapshots import Unpacker
from trizone.storagenode.storage import lmdb_generation
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import Applied, StoreBroken, StoreError, WriteBatch


@pytest.fixture
def stores(tmp_path: Path) -> LmdbStores:
    return make_stores(tmp_path)


def test_a_copy_restores_to_the_same_rows_as_another_replica(stores: LmdbStores) -> None:
    store = stores.open(1, 2)
    fill(store, 0, 500)
    data = copy_of(store)
    copied = restored(stores, data)
    assert rows(copied) == rows(store)
    copied.close()
    again = stores.open(1, 3)
    assert rows(again) == rows(store)
    fill(again, 500, 1)
    assert again.get(b"000500") is not None
    assert store.get(b"000500") is None


def test_a_restored_store_takes_the_place_of_one_in_use(stores: LmdbStores) -> None:
    store = stores.open(1, 2)
    fill(store, 0, 10)
    data = copy_of(store)
    fill(store, 10, 10)
    generation = stores.stage(1, 2)
    other = unpack(generation, data)
    fill(other, 20, 10)
    generation.swap(store)
    generation.discard()
    fill(store, 30, 10)
    assert [store.get(b"%06d" % n) is not None for n in (0, 10, 20, 30)] == [True, False, True, True]
    expected = rows(store)
    store.checkpoints.begin(store.applied())()
    store.close()
    assert rows(stores.open(1, 2)) == expected


def test_abandoned_pins_free_their_reader_slots_without_a_garbage_collection(tmp_path: Path) -> None:
    store = make_stores(tmp_path).open(1, 2)
    fill(store, 0, 3000)
    with without_garbage_collection():
        for _ in range(200):  # LMDB has 126 slots
            store.pin().close()
        assert store.get(b"000001") is not None
    store.close()


def test_a_copy_that_is_cut_short_is_refused(stores: LmdbStores) -> None:
    store = stores.open(1, 2)
    fill(store, 0, 100)
    data = copy_of(store)
    generation = stores.stage(1, 9)
    generation.write_at(0, data[: len(data) // 2 + 3])
    with pytest.raises(StoreBroken):
        generation.open()
    generation.discard()
    assert stores.open(1, 9).applied() == Applied()


def test_a_store_is_no_copy_of_another_partition(tmp_path: Path) -> None:
    stores = make_stores(tmp_path)
    store = stores.open(1, 2)
    fill(store, 0, 10)
    generation = stores.stage(7, 9)
    generation.write_at(0, copy_of(store))
    with pytest.raises(StoreBroken, match="partition 7"):
        generation.open()
    generation.discard()
    assert stores.open(7, 9).applied() == Applied()


def test_space_tells_what_is_free_in_the_file(tmp_path: Path) -> None:
    stores = make_stores(tmp_path)
    store = stores.open(1, 2)
    fill(store, 0, 2000)
    full = store.space()
    assert full.live <= full.file
    store.write(WriteBatch(Applied(2), {b"%06d" % n: None for n in range(1900)}))
    thinned = store.space()
    assert thinned.file >= full.file
    assert thinned.live < full.live / 5
    data = copy_of(store, packed=True)
    store.close()
    assert restored(stores, data, 1, 2).space().file < thinned.file / 5


def test_a_pinned_file_learns_that_its_store_was_closed(tmp_path: Path) -> None:
    store = make_stores(tmp_path).open(1, 2)
    fill(store, 0, 3000)
    pinned = store.pin()
    pinned.piece(0)
    store.close()
    with pytest.raises(StoreError, match="closed"):
        pinned.piece(1)


def test_a_generation_that_is_discarded_during_a_write_leaves_nothing(tmp_path, monkeypatch):
    stores = make_stores(tmp_path)
    fill(store := stores.open(1, 2), 0, 10)
    data, generation = copy_of(store, packed=True), stores.stage(1, 3)
    discarding, allocate = threading.Thread(target=generation.discard), lmdb_generation.allocate_lock_file

    def allocate_after_discard(*arguments, **options):
        discarding.start()
        discarding.join(0.1)
        allocate(*arguments, **options)

    monkeypatch.setattr(lmdb_generation, "allocate_lock_file", allocate_after_discard)
    (write := partial(generation.append_rows, Unpacker().rows(data)))()
    discarding.join()
    monkeypatch.undo()
    for late in (write, generation.open):
        with pytest.raises(StoreBroken, match="discarded"):
            late()
    assert not list(tmp_path.glob("*.staged/*"))
    assert rows(restored(stores, data)) == rows(store)
