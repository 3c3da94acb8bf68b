"""Damage to a store's files gives no wrong answer, and costs no other store."""

import errno
import struct
from contextlib import closing, suppress
from unittest.mock import Mock

import lmdb
import pytest

from tests.support.builders.custody import start_on
from tests.support.damage.pages import WRONG_TRANSACTIONS, Pages, change_last_transaction, put_back
from tests.support.damage.stores import KEYS, READS, WRITES, batch_at
from tests.support.walks import verified
from trizone.cluster.runtime.local_disk import UnsyncedDisk
from trizone.storagenode.core.store_errors import DAMAGE, PagesAltered, StoreBroken, StoreFull
from trizone.storagenode.storage import layout, lmdb_store, lmdb_walks
from trizone.storagenode.storage.integrity.checked_file import CheckedFile
from trizone.storagenode.storage.integrity.page_table import PageTable
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.row_sums import RowWalk
from trizone.storagenode.storage.stop_files import LastStop
from trizone.storagenode.storage.store import Applied, WriteBatch


def filled(store):
    for position in range(1, WRITES + 1):
        store.write(batch_at(position))
    return closing(store)


@pytest.fixture
def store(tmp_path):
    with filled(LmdbStore(str(tmp_path), 1, 1)) as opened:
        yield opened


def flip_an_items_key(pages, data):
    data[next(at for key, (_, at) in pages.rows.items() if key > layout.ITEM + KEYS[100]) + 1] ^= 0x80


def flip_a_marks_key(pages, data):
    data[pages.rows[layout.pending_key(KEYS[5])][1] + 100] ^= 1


def drop_change_rows(pages, data):
    data[pages.rows[layout.change_key(50)][0] + 20] -= 2


def raise_a_separator(pages, data):
    data[pages.fields["branch key"][5][0] + 19] += 1


def point_to_a_later_leaf(pages, data):
    nodes = {struct.unpack_from("<I", data, at)[0] * pages.size: at for at, _ in pages.fields["branch child"]}
    leaves = list(dict.fromkeys(page for key, (page, _) in pages.rows.items() if key.startswith(layout.ITEM)))
    struct.pack_into("<I", data, nodes[leaves[3]], leaves[-3] // pages.size)


def lose_the_last_commit(pages, data):
    (newest,) = pages.pages["meta"]
    other = pages.size - newest
    data[newest + 24 : newest + 160] = data[other + 24 : other + 160]


def damage(folder, how):
    pages = Pages((folder / "data.mdb").read_bytes())
    how(pages, data := bytearray(pages.data))
    put_back(folder / "data.mdb", data)


def gives_a_wrong_answer(store, answers):
    store._environment._end_reading()
    for read, answer in zip(READS, answers, strict=True):
        with suppress(*DAMAGE):
            if read(store) != answer:
                return True
    return False


@pytest.mark.parametrize(
    "how", [flip_an_items_key, raise_a_separator, flip_a_marks_key, drop_change_rows, point_to_a_later_leaf]
)
def test_answers_are_wrong_only_without_the_page_table(store, tmp_path, monkeypatch, how):
    answers = [read(store) for read in READS]
    damage(tmp_path, how)
    assert not gives_a_wrong_answer(store, answers)
    monkeypatch.setattr(PageTable, "require", lambda _self, _number, page: page)
    assert gives_a_wrong_answer(store, answers)


def test_an_older_meta_page_is_noticed(store, tmp_path, monkeypatch):
    answers = [read(store) for read in READS]
    damage(tmp_path, lose_the_last_commit)
    assert not gives_a_wrong_answer(store, answers)
    monkeypatch.setattr(CheckedFile, "require_newest", lambda *_: None)
    assert gives_a_wrong_answer(store, answers)


def test_a_flaw_in_a_batch_is_not_taken_for_damage(store):
    with pytest.raises(struct.error):
        store.write(WriteBatch(Applied(5 * WRITES, items=-1)))
    store.write(batch_at(WRITES + 1))


@pytest.mark.parametrize(("quota", "error"), [(None, StoreBroken), (OSError(errno.EDQUOT, "quota"), StoreFull)])
def test_a_short_write_is_damage_only_if_the_file_can_grow(store, monkeypatch, quota, error):
    disk = Mock(**{"free.return_value": 1 << 40, "open.return_value.write_at.side_effect": quota})
    monkeypatch.setattr("trizone.storagenode.storage.single_pages.LocalDisk", lambda: disk)
    with pytest.raises(error):
        store._environment.write(Mock(side_effect=lmdb.Error("MDB_SHORT_WRITE")), list)


def test_without_a_page_table_a_walk_finds_a_damaged_branch_only_by_its_lookups(store, tmp_path, monkeypatch):
    store.close()
    damage(tmp_path, raise_a_separator)
    with closing(LmdbStore(str(tmp_path), 1, 1)) as unproved:
        with pytest.raises(StoreBroken):
            verified(unproved)
        monkeypatch.setattr(lmdb_store, "new_walk", lambda _: RowWalk())
        with pytest.raises(StoreBroken, match="hides rows"):
            verified(unproved)
        monkeypatch.setattr(lmdb_walks, "_reachable_rows", lambda reading, *bounds: reading.rows_between(*bounds))
        assert verified(unproved).rows


@pytest.mark.parametrize("key", [layout.FORMAT_KEY, layout.APPLIED_KEY])
def test_a_store_without_one_of_its_own_rows_does_not_open(store, tmp_path, key):
    store.close()
    with lmdb.open(str(tmp_path), lib_version=1) as environment, environment.begin(write=True) as writing:
        writing.delete(key)
    with pytest.raises(StoreBroken):
        LmdbStore(str(tmp_path), 1, 1)


@pytest.mark.parametrize("is_unreadable", [False, True])
def test_a_crash_costs_only_the_damaged_store(tmp_path, monkeypatch, is_unreadable):
    stores = LmdbStores(UnsyncedDisk(), f"{tmp_path}/partitions", f"{tmp_path}/trash", lambda: 0.0)
    for partition in (1, 2):
        filled(stores.open(partition, partition)).thing.close()
    if is_unreadable:
        checks = Mock(side_effect=[OSError(errno.EIO, "a bad sector"), None])
        monkeypatch.setattr("trizone.cluster.lmdb.structure._check_file", checks)
    else:
        damage(min((tmp_path / "partitions").iterdir()), point_to_a_later_leaf)
    for tracebacks, left in (("", [(1, 1), (2, 2)]), ("Fatal Python error: Aborted", [(2, 2)])):
        (tmp_path / "crash").write_text(tracebacks)
        start_on(stores, LastStop.PROCESS_CRASHED, UnsyncedDisk(), tmp_path)
        assert (stores.existing(), (tmp_path / "crash").read_text()) == (left, "")


def test_only_a_page_that_was_read_can_condemn_a_checkpoint(tmp_path, monkeypatch):
    stores = LmdbStores(UnsyncedDisk(), f"{tmp_path}/partitions", f"{tmp_path}/trash", lambda: 0.0)
    with filled(stores.open(1, 1)) as store:
        store.checkpoints.begin(store.applied())()
    with monkeypatch.context() as patched:
        patched.setattr(PageTable, "require_file", Mock(side_effect=OSError(errno.EIO, "a bad sector")))
        with pytest.raises(StoreBroken, check=lambda error: not isinstance(error, PagesAltered)):
            stores.reopen(1, 1)
    stores.reopen(1, 1).close()
    damage(min((tmp_path / "partitions").iterdir()), drop_change_rows)
    with pytest.raises(PagesAltered):
        stores.reopen(1, 1)


def test_repeated_kills_cost_only_the_damaged_store(tmp_path):
    stores = LmdbStores(UnsyncedDisk(), f"{tmp_path}/partitions", f"{tmp_path}/trash", lambda: 0.0)
    for partition in (1, 2):
        filled(stores.open(partition, partition)).thing.close()
    damage(min((tmp_path / "partitions").iterdir()), point_to_a_later_leaf)
    (tmp_path / "crash").touch()
    start_on(stores, LastStop.KEEPS_BEING_KILLED, UnsyncedDisk(), tmp_path)
    assert stores.existing() == [(2, 2)]


@pytest.mark.parametrize("change", WRONG_TRANSACTIONS)
def test_a_damaged_lock_file_leads_no_transaction_to_a_stale_tree(store, tmp_path, change):
    change_last_transaction(tmp_path / "lock.mdb", change)
    for use in (READS[0], READS[-1], LmdbStore.pin, lambda store: store.write(batch_at(WRITES + 1))):
        with pytest.raises(StoreBroken, match="last transactions"):
            use(store)
