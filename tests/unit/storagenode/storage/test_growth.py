"""The real store: its map grows with its data, and a failed write never waits for a copy."""

import errno
import os
import resource
import shutil
import threading
from contextlib import closing, contextmanager
from pathlib import Path

import lmdb
import pytest

from trizone.storagenode.storage.lmdb_environment import translated
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.store import Applied, ReadInterrupted, StoreBroken, StoreFull, WriteBatch

MIB = 1 << 20
VALUE = b"v" * MIB


@pytest.fixture
def store(tmp_path):
    with closing(LmdbStore(str(tmp_path), 1, 2, map_bytes=64 * MIB)) as store:
        yield store
    shutil.rmtree(tmp_path)


def write(store, items):
    store.write(WriteBatch(Applied(store.applied().position + 1), items))


def add_mebibytes(store, count):
    for _ in range(count):
        write(store, {b"%08d" % store.applied().position: VALUE})


def count_intact(rows):
    return sum(value == VALUE for _, value in rows)


def read_all(copy):
    return b"".join(map(copy.piece, range(copy.pieces)))


@contextmanager
def without_deadlock(copy):
    """Fails, instead of hanging, if the block waits for the copy."""
    rescued = []
    rescue = threading.Timer(40, lambda: (rescued.append(True), copy.close()))
    rescue.start()
    try:
        yield
    finally:
        rescue.cancel()
        assert not rescued, "the write waited for the copy"


@pytest.mark.rotating
def test_the_map_grows_tenfold_with_a_copy_a_scan_and_a_walk_open(store):
    add_mebibytes(store, 8)
    copy, scan, walk = store.pin(), store.scan(b"", b""), store.begin_walk()
    copy.piece(0)
    next(scan)
    walk_slice = store.walk_slice(walk, 2)
    with without_deadlock(copy):
        add_mebibytes(store, 64)
    add_mebibytes(store, 568)
    assert count_intact(store.scan(b"", b"")) == 640
    with pytest.raises(ReadInterrupted):
        read_all(copy)
    with pytest.raises(ReadInterrupted):
        list(scan)
    walk_slice()
    assert walk.void
    assert not walk.found.damaged


def test_growth_waits_for_a_scan_while_the_map_has_room(store):
    add_mebibytes(store, 8)
    scan = store.scan(b"", b"")
    next(scan)
    add_mebibytes(store, 40)
    assert count_intact(scan) == 7


def test_a_copy_survives_while_the_file_triples(store):
    add_mebibytes(store, 30)
    copy = store.pin()
    before = read_all(copy)
    with without_deadlock(copy):
        add_mebibytes(store, 60)
    assert read_all(copy) == before


def test_one_write_may_be_larger_than_the_map(tmp_path):
    with closing(LmdbStore(str(tmp_path), 1, 2, map_bytes=MIB)) as store:
        write(store, {b"%d" % number: VALUE for number in range(9)})
        assert count_intact(store.scan(b"", b"")) == 9


@pytest.mark.parametrize(("items", "error"), [({b"k" * 5000: b"v"}, ValueError), ({b"k": "text"}, TypeError)])
def test_a_failed_write_does_not_wait_for_a_copy(store, items, error):
    add_mebibytes(store, 8)
    copy = store.pin()
    copy.piece(0)
    with without_deadlock(copy), pytest.raises(error):
        write(store, {b"first": b"1", **items})
    assert (store.get(b"first"), store.applied().position) == (None, 8)
    assert len(read_all(store.pin())) > 8 * MIB


def test_a_store_without_address_space_refuses_writes_and_recovers(store):
    limits = resource.getrlimit(resource.RLIMIT_AS)
    mapped = int(Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
    resource.setrlimit(resource.RLIMIT_AS, (mapped + 100 * MIB, limits[1]))
    try:
        with pytest.raises(StoreFull, match="address space"):
            add_mebibytes(store, 200)
    finally:
        resource.setrlimit(resource.RLIMIT_AS, limits)
    kept = store.applied().position
    add_mebibytes(store, 5)
    assert count_intact(store.scan(b"", b"")) == kept + 5


@pytest.mark.parametrize(
    ("code", "kind"),
    [(errno.ENOSPC, StoreFull), (errno.EDQUOT, StoreFull), (errno.ENOMEM, StoreFull), (errno.EIO, StoreBroken)],
)
def test_a_lack_of_room_is_not_damage(code, kind):
    error = lmdb.Error(f"mdb_txn_commit: {os.strerror(code)}")
    error.code = code
    assert type(translated(error)) is kind


@pytest.mark.soak(minutes=10)
@pytest.mark.timeout(1800)
def test_a_store_grows_past_32_gibibytes(store, tmp_path):
    if shutil.disk_usage(tmp_path).free < 45 << 30:
        pytest.skip("needs 45 GiB of free disk space")
    add_mebibytes(store, 33 << 10)
    store.close()
    with closing(LmdbStore(str(tmp_path), 1, 2)) as reopened:
        add_mebibytes(reopened, 1)
        assert count_intact(reopened.scan(b"", b"")) == (33 << 10) + 1
