"""Stores that begin in memory: when they reach the disk, and what a later run knows of them."""

import errno
from unittest.mock import patch

import pytest

from tests.unit.storagenode.storage.stores import keys, make_stores, put
from trizone.storagenode.core.store_errors import StoreBroken, StoreFull
from trizone.storagenode.storage.lmdb_environment import Environment
from trizone.storagenode.storage.memory_environment import BYTES_MAX


@pytest.fixture
def stores(tmp_path):
    return make_stores(tmp_path)


def grow(store):
    put(store, large=bytes(BYTES_MAX))
    put(store, large=None)


@pytest.mark.parametrize("move", [grow, lambda store: store.persist(), lambda store: store.pin().close()])
def test_it_reaches_the_disk_with_all_its_rows(stores, move):
    store = stores.begin(1, 2)
    put(store, a=b"1", b=b"2")
    scan = store.scan(b"", b"")
    assert next(scan) == (b"a", b"1")
    assert not stores.exists(1, 2)
    move(store)
    put(store, c=b"3")
    assert list(scan) == [(b"b", b"2")]
    kept = store.applied(), store.row_sum()
    store.close()
    again = stores.open(1, 2)
    assert (keys(again), (again.applied(), again.row_sum())) == ([b"a", b"b", b"c"], kept)
    again.close()


def test_it_stays_in_memory_while_the_disk_is_full(stores):
    store = stores.begin(1, 2)
    put(store, a=b"1")
    with patch.object(Environment, "write", side_effect=StoreFull("full")), pytest.raises(StoreFull):
        store.persist()
    with patch("os.pwrite", side_effect=OSError(errno.ENOSPC, "full")), pytest.raises(StoreFull):
        store.persist()
    put(store, b=b"2")
    store.persist()
    assert keys(store) == [b"a", b"b"]
    store.close()


def test_a_closed_one_creates_no_files(stores):
    store = stores.begin(1, 2)
    store.close()
    with pytest.raises(StoreBroken):
        store.persist()
    assert not stores.exists(1, 2)


def test_another_store_takes_its_place(stores):
    store, generation = stores.begin(1, 2), stores.stage(1, 2)
    put(store, old=b"1")
    put(generation.open_empty(), new=b"2")
    generation.swap(store)
    generation.discard()
    store.checkpoints.begin()()
    store.close()
    again = stores.open(1, 2)
    assert keys(again) == [b"new"]
    again.close()


def test_the_next_run_knows_which_have_begun(stores, tmp_path):
    for partition in (1, 2, 3):
        stores.begin(partition, 7)
    stores.retire(1, 7)
    stores.discard(2, 7)
    stores.begin(4, 7)
    later = make_stores(tmp_path)
    assert later.existing() == [(2, 7), (3, 7), (4, 7)]
    assert [partition for partition in range(6) if later.has_begun(partition, 7)] == [2, 3, 4]
    assert (tmp_path / "partitions.begun").stat().st_size == 3 * 16, "slots are used again"
