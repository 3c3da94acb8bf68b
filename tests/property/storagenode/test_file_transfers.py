"""A pinned file arrives as the state that was pinned and without deleted rows. Its check finds what py-lmdb's does."""

import os
import struct
from contextlib import closing
from itertools import groupby
from random import Random

import lmdb
import pytest
from lmdb.verify import verify

from tests.support.damage import pages
from tests.support.damage.stores import OLDER, WRITES, batch_at
from tests.support.damage.transfers import received
from tests.support.tiers import tiered
from tests.support.walks import take_step
from trizone.cluster.lmdb.structure import READ_BYTES, structural_damage
from trizone.cluster.runtime.local_disk import LocalFile
from trizone.cluster.system.page_cache import cached_file_class
from trizone.dynamo import codec
from trizone.storagenode.core.store_errors import ReadInterrupted
from trizone.storagenode.storage.integrity import file_walk
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.row_sums import ALL
from trizone.storagenode.storage.store import Applied, WriteBatch


def write(store, bodies):
    batch = WriteBatch(Applied(store.applied().position + 1, 1))
    for key, body in bodies.items():
        batch.items[key] = None if body is None else codec.encode(key, body, (0, 0, len(body), 1, 1))
    store.write(batch)


def churn(store, random, commits, keys=600):
    for _ in range(commits):
        sizes = (0, 0, 30, 700, 1900, 2100, 9000)
        chosen = {b"%05d" % random.randrange(keys): random.choice(sizes) for _ in range(random.choice((1, 5, 200)))}
        write(store, {key * (1 + int(key) % 40): random.randbytes(size) or None for key, size in chosen.items()})


def pieces_of(file):
    return [file.piece(number) for number in range(file.pieces)]


@pytest.mark.parametrize("seed", tiered([1], slow=range(2, 40)))
def test_the_pinned_state_arrives_although_the_store_is_written_and_other_pins_end(tmp_path, seed):
    random = Random(seed)
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        earlier = store.pin()
        for number in range(3):
            churn(store, random, random.randrange(1, 25))
            file, rows, pieces = store.pin(), list(store.rows(*ALL)), []
            earlier.close()
            for piece in range(file.pieces):
                pieces.append(file.piece(piece))
                churn(store, random, piece % 4 == 0)
            assert file.piece(file.pieces // 2) == pieces[file.pieces // 2]
            (copy := tmp_path / str(number)).mkdir()
            (copy / "data.mdb").write_bytes(received(file.size, pieces))
            with closing(LmdbStore(str(copy), 1, 1, copied=True)) as arrived:
                assert list(arrived.rows(*ALL)) == rows
                churn(arrived, random, 3)
            earlier = file
            if random.random() < 0.5:
                file.close()
    assert structural_damage(str(tmp_path)) == ""


@pytest.mark.parametrize("size", [40, 900, 3000, 20_000])
def test_deleted_and_overwritten_items_stay_in_the_file_but_do_not_travel(tmp_path, size):
    marker, keys = b"<a secret>", [b"%04d" % number for number in range(120)]
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        for key in keys:
            write(store, {key: marker * (size // 10) if int(key) % 3 else b"." * size})
        write(store, {key: None if int(key) % 3 == 1 else b"-" * (size * 3 // 4) for key in keys if int(key) % 3})
        file = store.pin()
        sent = b"".join(pieces_of(file))
        assert marker in (tmp_path / "data.mdb").read_bytes()
        assert marker[:4] not in sent
        assert len(sent) < store.space().live + 2 * 4096


def test_a_value_that_looks_like_a_page_with_a_gap_arrives_whole(tmp_path):
    """Only the first page of an overflow run has a header, also where the run crosses into the next piece."""
    header = struct.pack("=QQHHHH", 5, 1, 0, 2, 8, 2000)
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        write(store, {b"%d" % shift: b"." * shift + (header + b"value..!") * 10_000 for shift in range(32)})
        file, rows = store.pin(), list(store.rows(*ALL))
        (tmp_path / "copy").mkdir()
        (tmp_path / "copy/data.mdb").write_bytes(received(file.size, pieces_of(file)))
    with closing(LmdbStore(str(tmp_path / "copy"), 1, 1, copied=True)) as arrived:
        assert list(arrived.rows(*ALL)) == rows


def test_free_pieces_cost_no_read_and_next_to_no_bytes(tmp_path):
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        write(store, {b"%d" % number: bytes(300_000) for number in range(10)})
        write(store, {b"%d" % number: None for number in range(10)})
        file, reads = store.pin(), []
        file.free_list()
        file._read = lambda offset, size, read=file._read: (reads.append(size), read(offset, size))[1]
        pieces = pieces_of(file)
        assert len(pieces) > 10
        assert (len(reads), [len(piece) for piece in pieces[1:-1]]) == (2, [12] * (len(pieces) - 2))


def test_a_full_map_or_a_closed_store_ends_the_pin_and_is_no_damage(tmp_path):
    with closing(LmdbStore(str(tmp_path), 1, 1, map_bytes=1 << 20)) as store:
        write(store, {b"first": bytes(10_000)})
        file = store.pin()
        write(store, {b"second": bytes(400_000)})
        assert file.piece(0)
        write(store, {b"%d" % number: bytes(400_000) for number in range(3)})
        with pytest.raises(ReadInterrupted, match="MAP_FULL"):
            file.piece(0)
        file = store.pin()
    with pytest.raises(ReadInterrupted, match="closed"):
        file.piece(0)


def test_sending_leaves_the_page_cache_as_it_was(tmp_path):
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        write(store, {b"%d" % number: bytes(100_000) for number in range(10)})
        store.sync()
        if (file_class := cached_file_class(str(tmp_path))) is None:
            pytest.skip("the system does not show the page cache")
        cached, file = file_class(str(tmp_path / "data.mdb"), 4096), store.pin()
        os.posix_fadvise(cached._descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        cached.load([range(100, 110)])
        if not (before := cached.absent(20, 200)):
            pytest.skip("the file system is in memory")
        pieces_of(file)
        assert cached.absent(20, 200) == before == [each for each in range(20, 220) if cached.absent(each, 1)]


@pytest.fixture(scope="module")
def versions(tmp_path_factory):
    folder = tmp_path_factory.mktemp("store")
    with closing(LmdbStore(str(folder), 1, 1)) as store:
        found = []
        for position in range(1, WRITES + 1):
            store.write(batch_at(position))
            found += [pages.Pages((folder / "data.mdb").read_bytes())] if position in (OLDER, WRITES) else []
    return found[::-1]


@pytest.mark.parametrize("each", tiered(extended=[2], slow=[100]))
def test_the_check_of_pages_finds_all_that_py_lmdb_finds(tmp_path, versions, each):
    found = 0
    for damage, number in ((damage, n) for damage in pages.DAMAGES if damage != "file: missing" for n in range(each)):
        (tmp_path / "data.mdb").write_bytes(pages.damaged(*versions, damage, Random(f"{damage} {number}")) or b"x")
        try:
            theirs = verify(str(tmp_path))
        except Exception as error:
            theirs = [error]
        ours = structural_damage(str(tmp_path))
        assert ours or not theirs, (damage, number)
        found += bool(ours)
    assert found > each * len(pages.DAMAGES) // 2


def test_long_keys_are_compared_from_leaf_to_leaf(tmp_path):
    with lmdb.open(str(tmp_path), lib_version=1) as environment, environment.begin(write=True) as writing:
        for number in range(40):
            writing.put(b"k" * 300 + b"%02d" % number, b"")
    data = (tmp_path / "data.mdb").read_bytes()
    assert structural_damage(str(tmp_path)) == ""
    rows = pages.Pages(data).rows
    page = rows[min(rows)][0]
    last = max(key for key, (at, _) in rows.items() if at == page)
    (tmp_path / "data.mdb").write_bytes(data.replace(last, last[:-2] + b"99"))
    assert "out of order" in structural_damage(str(tmp_path))


def test_a_value_that_has_shrunk_within_its_run_is_no_damage(tmp_path):
    """LMDB does that to its own free list, and py-lmdb's check reports it."""
    with lmdb.open(str(tmp_path), lib_version=1) as environment, environment.begin(write=True) as writing:
        writing.put(b"key", bytes(20_000))
        writing.put(b"key", bytes(5_000))
    assert structural_damage(str(tmp_path)) == ""


def test_the_check_of_a_closed_store_reads_in_large_pieces(tmp_path, monkeypatch):
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        churn(store, Random(1), 20, keys=2000)
        size = store.space().file
    reads, read_at = [], LocalFile.read_at
    monkeypatch.setattr(LocalFile, "read_at", lambda *given: (reads.append(given[1]), read_at(*given))[1])
    assert structural_damage(str(tmp_path)) == ""
    assert len(reads) < size // READ_BYTES + 12


def test_the_rows_of_a_scattered_file_without_free_pages_are_verified_in_one_pass(tmp_path, monkeypatch):
    monkeypatch.setattr(file_walk, "DENSE_LEAVES", 64)
    random, stages = Random(1), []
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        for _ in range(150):
            write(store, {random.randbytes(8): random.randbytes(900) for _ in range(20)})
        walk = store.begin_walk()
        while not take_step(store, walk, 48):
            stages.append(walk.stage.name)
    assert [stage for stage, _ in groupby(stages)] == ["PLAN", "SWEEP", "GAPS"]
