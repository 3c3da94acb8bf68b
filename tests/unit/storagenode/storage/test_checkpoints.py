"""What checkpoints cost, when they are due, and when their records are refused."""

import errno
import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing
from pathlib import Path
from random import Random
from unittest.mock import Mock, patch

import pytest

from tests.support.cold_files import evict
from tests.support.power_cuts import PowerCutDisk, WatchedFile
from tests.support.simulated.disk import SimulatedDisk
from tests.support.simulated.machine import SeededRandom
from tests.unit.storagenode.storage.stores import put
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.migration.old_stores import forget_checkpoints
from trizone.storagenode.core.identity import accept_loss, start_identity
from trizone.storagenode.core.store_errors import MapFull
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.checkpoints.schedule import Schedule, Unsaved
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import Applied, StoreBroken, WriteBatch

MIB = 1 << 20
PAGE = os.sysconf("SC_PAGE_SIZE")


@pytest.fixture
def disk(tmp_path):
    return PowerCutDisk(tmp_path / "partitions")


@pytest.fixture
def stores(disk, tmp_path):
    return LmdbStores(disk, f"{tmp_path}/partitions", f"{tmp_path}/trash", lambda: 0.0)


@pytest.fixture
def store(stores):
    with closing(stores.open(1, 1)) as opened:
        put(opened, **{f"{number:03}": bytes(900) for number in range(300)})
        opened.checkpoints.begin()()
        yield opened


def overwrite(store, times, seed=1):
    random = Random(seed)
    for _ in range(times):
        put(store, **{f"{random.randrange(300):03}": random.randbytes(900)})


def test_pinned_bytes_are_what_the_file_grows_by(store):
    before = store.space().file
    for seed in range(3):  # the free list gets a branch page
        overwrite(store, 200, seed)
        assert store.checkpoints.pinned_bytes() == pytest.approx(store.space().file - before, rel=0.02)
    finish = store.checkpoints.begin()
    overwrite(store, 1)
    finish()
    assert 0 < store.checkpoints.pinned_bytes() < 20 * PAGE


def test_a_file_stops_growing_while_its_checkpoints_advance(store):
    sizes = []
    for seed in range(30):
        finish = store.checkpoints.begin()
        overwrite(store, 5, seed)
        finish()
        overwrite(store, 20, seed)
        sizes.append(store.space().file)
    assert sizes[-1] < 1.1 * sizes[3]


def test_no_write_syncs_for_a_resize_which_waits_for_a_current_checkpoint_instead(disk, store):
    environment, checkpoints = store._environment, store.checkpoints
    wanted = 2 * environment.map_bytes
    finish = checkpoints.begin()
    overwrite(store, 1)
    finish()
    with patch("trizone.storagenode.storage.lmdb_environment.wanted_map_bytes", return_value=wanted):
        with patch.object(disk, "before", side_effect=AssertionError):
            overwrite(store, 2)
        assert (checkpoints.delays_resize, environment.map_bytes < wanted) == (True, True)
        checkpoints.begin()()
        with patch.object(disk, "before", side_effect=AssertionError):
            overwrite(store, 1)
    assert (checkpoints.delays_resize, environment.map_bytes) == (False, wanted)


def test_a_full_map_grows_only_once_the_caller_has_replaced_an_older_checkpoint(disk, store):
    store._environment._resize(8 * store.space().file)
    overwrite(store, 1)
    value = bytes(store._environment.map_bytes)
    with patch.object(disk, "before", side_effect=AssertionError), pytest.raises(MapFull):
        put(store, large=value)
    assert (store.checkpoints.is_pinning, store.checkpoints.delays_resize) == (True, True)
    store.checkpoints.begin()()
    with patch.object(disk, "before", side_effect=AssertionError):
        put(store, large=value)
    assert store.get(b"large") == value


@pytest.mark.parametrize("method", ["write_back_load", "write_back_commits"])
def test_a_failed_write_back_counts_as_a_failed_sync(store, method):
    with patch.object(WatchedFile, "write_back", side_effect=OSError(errno.ENOSPC, "full")), pytest.raises(StoreBroken):
        getattr(store.checkpoints, method)()
    with pytest.raises(StoreBroken):
        store.checkpoints.begin()()


def test_no_checkpoint_overtakes_a_write_back_that_fails(store):
    def fail_during_a_checkpoint(*_, at_once=False):
        if at_once:
            finishing.append(pool.submit(store.checkpoints.begin()))
            wait(finishing, 0.2)
            raise OSError(errno.EIO, "the disk fails")

    finishing = []
    with ThreadPoolExecutor(1) as pool, patch.object(WatchedFile, "write_back", fail_during_a_checkpoint):
        with pytest.raises(StoreBroken):
            store.checkpoints.write_back_commits()
        assert isinstance(finishing[0].exception(), StoreBroken)


@pytest.mark.parametrize("name", ["data.mdb", "checkpoint"])
def test_after_a_failed_sync_no_later_one_counts(disk, store, name):
    def fail(operation, path):
        if (operation, path.name) == ("sync", name):
            raise OSError(errno.EIO, "the disk fails")

    overwrite(store, 1)
    with patch.object(disk, "before", fail), pytest.raises(StoreBroken):
        store.checkpoints.begin()()
    for again in (store.checkpoints.begin(), store.sync):
        with pytest.raises(StoreBroken):
            again()


def test_an_idle_store_is_opened_without_a_sync_of_its_file(disk, stores, store):
    store.close()
    disk.before = Mock()
    with closing(stores.open(1, 1)) as again:
        assert again.checkpoints.is_current
    assert "data.mdb" not in {call.args[1].name for call in disk.before.call_args_list if call.args[0] == "sync"}


@pytest.mark.parametrize("damage", ["none", "older record", "older file", "flipped", "empty", "short file", "no file"])
def test_a_record_that_does_not_fit_its_file_is_refused(stores, store, damage):
    data, record = (Path(store._environment.path) / name for name in ("data.mdb", "checkpoint"))
    older = data.read_bytes(), record.read_bytes()
    for seed in range(3):
        overwrite(store, 30, seed)
        store.checkpoints.begin()()
    store_size = store.space().file
    store.close()
    {
        "none": lambda: None,
        "older file": lambda: data.write_bytes(older[0].ljust(data.stat().st_size, b"\0")),
        "older record": lambda: record.write_bytes(older[1]),
        "flipped": lambda: record.write_bytes(record.read_bytes()[:-1] + b"\1"),
        "empty": lambda: record.write_bytes(b""),
        "short file": lambda: os.truncate(data, store_size - PAGE),
        "no file": data.unlink,
    }[damage]()
    assert stores.roll_back(1, 1) == (damage == "none")


def test_the_last_applied_entry_is_told_only_beyond_the_checkpoint_and_to_its_owner(stores, store):
    assert stores.last_applied(1, 1) == (0, 0)
    store.write(WriteBatch(Applied(7, epoch=3)))
    store.close()
    assert stores.last_applied(1, 1) == (3, 7)
    shutil.copytree(folder := store.folder.path, f"{folder[:-1]}2")
    assert stores.last_applied(1, 2) == stores.last_applied(1, 3) == (0, 0)
    assert stores.roll_back(1, 1)
    assert stores.last_applied(1, 1) == (0, 0)


def test_damage_never_changes_the_last_applied_entry(stores, store):
    saved = store.space().file
    store.write(WriteBatch(Applied(7, epoch=3)))
    written = range(saved, store.space().file, PAGE)
    store.close()
    random, told = Random(1), set()
    with open(f"{store.folder.path}/data.mdb", "r+b", buffering=0) as data:
        content = data.read()
        row = content.rindex(layout.encode_applied(store.applied()))
        headers = [page + at for page in (0, PAGE, *written) for at in range(160)]
        for offset in (*range(row - 20, row + 50), *headers):
            os.pwrite(data.fileno(), bytes([content[offset] ^ random.randrange(1, 256)]), offset)
            told.add(stores.last_applied(1, 1))
            os.pwrite(data.fileno(), content[offset : offset + 1], offset)
    assert told - {(0, 1)} == {(0, 0), (3, 7)}  # the first is the state before


def test_checkpoints_are_forgotten_once_an_older_release_has_run(stores, store):
    store.close()
    disk = SimulatedDisk()

    def start():
        start_identity(disk, "node", "c", SeededRandom(1), lambda: forget_checkpoints(stores))
        return stores.roll_back(1, 1)

    def run_older_release():
        with closing(disk.open("node/identity.json")) as file:
            found = json.loads(file.read_at(0, file.size()))
            file.truncate(0)
            file.write_at(0, json.dumps({key: found[key] for key in ("cluster_id", "node", "incarnation")}).encode())

    assert start()
    assert start()
    run_older_release()
    accept_loss(disk, "node", "c")
    assert not start()


@pytest.mark.parametrize(
    ("store", "short", "is_due"),
    [
        (Unsaved(MIB, 0, 10, 10), False, True),
        (Unsaved(MIB, 0, 30, 0), False, False),
        (Unsaved(MIB, 0, 60, 0), False, True),
        (Unsaved(MIB, 0, 0, 0, is_wanted=True), False, True),
        (Unsaved(MIB, MIB // 2, 5, 0), False, False),
        (Unsaved(MIB, MIB // 2, 5, 0), True, True),
        (Unsaved(MIB, 2 * MIB, 5, 0), False, True),
        (Unsaved(16 * MIB, 5 * MIB, 1, 0), False, True),
        (Unsaved(256 * MIB, 7 * MIB, 30, 0), False, False),
        (Unsaved(256 * MIB, 9 * MIB, 1, 0), False, True),
        (Unsaved(1024 * MIB, MIB, 1, 0), True, True),
        (Unsaved(10240 * MIB, 15 * MIB, 30, 0), False, False),
        (Unsaved(10240 * MIB, 17 * MIB, 1, 0), False, True),
    ],
)
def test_what_is_due(store, short, is_due):
    assert (Schedule().urgency(store, short_of_space=short) is not None) == is_due


def test_a_resting_store_overtakes_busy_ones_in_the_end():
    def urgency(*store):
        return Schedule().urgency(Unsaved(*store), short_of_space=False)

    assert urgency(MIB, 0, 10, 10) < urgency(MIB, 4 * MIB, 5, 0) < urgency(MIB, 0, 300, 300)


def test_a_record_whose_file_is_gone_is_removed(stores, store):
    store.close()
    (Path(store._environment.path) / "data.mdb").unlink()
    with closing(stores.open(1, 1)) as again:
        put(again, new=bytes(40))
        assert again.checkpoints.pinned_bytes() == 0
    assert not stores.roll_back(1, 1)


def _bytes_read_from_disk():
    return int(dict(line.split(": ") for line in Path("/proc/self/io").read_text().splitlines())["read_bytes"])


@pytest.mark.skipif(not Path("/proc/self/io").exists(), reason="needs Linux's counters")
def test_a_doubted_store_is_read_from_the_disk_although_it_is_in_the_page_cache(tmp_path):
    stores = LmdbStores(LocalDisk(), f"{tmp_path}/partitions", f"{tmp_path}/trash", lambda: 0.0)
    with closing(stores.open(1, 1)) as store:
        put(store, **{f"{number:04}": bytes(900) for number in range(2000)})
        store.checkpoints.begin()()
        position, live, path = store.applied().position, store.space().live, f"{store.folder.path}/data.mdb"
        put(store, later=b"x" * 40)
    evict([path])
    before = _bytes_read_from_disk()
    Path(path).read_bytes()
    if (cached := _bytes_read_from_disk()) == before:
        pytest.skip("the temporary folder is not on a disk")
    with closing(stores.reopen(1, 1)) as store:
        assert store.applied().position == position
    assert _bytes_read_from_disk() - cached >= live
