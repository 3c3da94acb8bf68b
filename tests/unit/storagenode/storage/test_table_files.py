"""A checkpoint saves its page table in little space, and does not depend on that."""

import errno
from contextlib import closing
from random import Random
from unittest.mock import patch

import pytest

from tests.support.stored_rows import item
from trizone.cluster.runtime.local_disk import UnsyncedDisk
from trizone.storagenode.storage.checkpoints import keeping
from trizone.storagenode.storage.checkpoints.record import roll_back
from trizone.storagenode.storage.checkpoints.table_files import FILE_NAMES
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.store import Applied, StoreFull, WriteBatch

KEYS = [b"%06d" % number for number in range(3000)]
FULL = OSError(errno.ENOSPC, "No space left on device")


class FullForTables(UnsyncedDisk):
    is_full = False

    def open(self, path, *, create=False):
        if self.is_full and create and path.endswith(FILE_NAMES):
            raise FULL
        return super().open(path, create=create)


def save(store, keys):
    store.write(WriteBatch(Applied(store.applied().position + 1, 1), {key: item(key) for key in keys}))
    store.checkpoints.begin(store.applied())()


def reopened(folder):
    assert roll_back(UnsyncedDisk(), str(folder))
    return closing(LmdbStore(str(folder), 1, 1, disk=UnsyncedDisk()))


@pytest.fixture
def disk():
    return FullForTables()


@pytest.fixture
def store(tmp_path, disk):
    with closing(LmdbStore(str(tmp_path), 1, 1, disk=disk)) as opened:
        save(opened, KEYS)
        yield opened


def test_the_files_stay_below_a_three_hundredth_of_the_store(store, tmp_path):
    random, used = Random(1), set()
    for _ in range(40):
        save(store, random.sample(KEYS, 20))
        sizes = {path.name: path.stat().st_size for path in tmp_path.glob("pages.*")}
        used |= {name for name, size in sizes.items() if size}
        assert sum(sizes.values()) < store.space().file / 300
    assert used == set(FILE_NAMES)


@pytest.mark.parametrize("recovers", [False, True])
def test_a_full_disk_costs_a_checkpoint_only_its_table(store, disk, tmp_path, recovers):
    disk.is_full = True
    save(store, KEYS[:5])
    assert store.checkpoints.is_current
    if recovers:
        disk.is_full = False
        save(store, KEYS[5:10])
    store.close()
    with reopened(tmp_path) as again:
        assert (again.is_proved, again.applied().position) == (recovers, 2 + recovers)


@pytest.mark.parametrize("count", [5, 1000], ids=["changes", "whole tables"])
def test_the_recorded_checkpoint_keeps_its_table_while_later_records_fail(store, tmp_path, count):
    with patch.object(keeping, "write_record", side_effect=FULL):
        for _ in range(3):
            with pytest.raises(StoreFull):
                save(store, KEYS[:count])
    store.close()
    with reopened(tmp_path) as again:
        assert (again.is_proved, again.applied().position) == (True, 1)


def test_a_damaged_table_is_not_used(store, tmp_path):
    save(store, KEYS[:5])
    store.close()
    intact = (path := tmp_path / FILE_NAMES[0]).read_bytes()
    for at in range(0, len(intact), 37):
        path.write_bytes(intact[:at] + bytes([intact[at] ^ 1]) + intact[at + 1 :])
        with reopened(tmp_path) as again:
            assert not again.is_proved
