"""Forecasts on real files that are out of the page cache: the work that follows must bring in no further page."""

import os
from contextlib import closing
from functools import partial
from itertools import islice
from operator import mul
from random import Random
from unittest.mock import Mock

import pytest

from tests.support.walks import take_step
from trizone.cluster.blocks.rows import encode_rows
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.lmdb.meta import decode_meta
from trizone.cluster.system import page_cache
from trizone.cluster.system.page_cache import SEES_PAGE_CACHE, MincoreFile
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.change import encode_change
from trizone.storagenode.state.blocks import BlockWrites, expect_block
from trizone.storagenode.state.changes.archive_reads import item_slice
from trizone.storagenode.state.changes.slices import expect_changes, read_changes
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store
from trizone.storagenode.storage.paging.lookups import CHECKS_AFTER_MISS, RowAccess, RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.paging.tree import TreeSearch
from trizone.storagenode.storage.range_copy import RangeCopy, Target
from trizone.storagenode.storage.store import Applied, WriteBatch

pytestmark = pytest.mark.skipif(not SEES_PAGE_CACHE, reason="the system does not show its page cache")
PAGE_BYTES = os.sysconf("SC_PAGESIZE")
KEYS = [Random(number).randbytes(16) + b"k" * 100 for number in range(1500)]
SORTED = sorted(KEYS)


def item(key):
    body = b"x" * (9000 if key[-101] < 20 else 700)
    return codec.encode(key, body, (0, 0, len(body), 1, 1))


class ColdStore:
    """A store of three levels, written in one transaction, so that a later write reuses none of its cold pages."""

    def __init__(self, folder, keys=KEYS):
        self.folder, self.path = str(folder), str(folder / "data.mdb")
        rows = {layout.ITEM + key: item(key) for key in keys}
        changes = [(at, 0, encode_change(key, b"", item(key), 0)) for at, key in enumerate(KEYS[:400], 1)]
        rows |= {layout.token_key(key[:16]): layout.checked(key) for key in KEYS}
        self.store = LmdbStore(self.folder, 1, 1)
        self.store.write(WriteBatch(Applied(400, 1), rows=rows, changes=changes))
        self.pages = self.store.space().file // PAGE_BYTES
        self.evict()

    def evict(self):
        self.store.close()
        with open(self.path, "rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        if len(self.absent()) < self.pages // 2:
            pytest.skip("this file system keeps its files in memory")
        self.store = LmdbStore(self.folder, 1, 1)
        self.store.pages.read([range(12)])  # the list of free pages, and those in it
        self.store.pages.read([range(self.pages - 2, self.pages)])

    def absent(self):
        return set(MincoreFile(self.path, PAGE_BYTES).absent(0, self.pages))

    def fetch(self, forecast):
        self.store.pages.suspect()
        probe, extents = RowProbe(self.store, forecast), []
        while not probe.is_done:
            self.store.pages.read(found := probe.next_extents())
            extents += found
        return extents

    def check(self, forecast, work, pages_max):
        assert sum(map(len, self.fetch(forecast))) <= pages_max
        before = self.absent()
        result = work()
        assert not before - self.absent()
        return result


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    made = ColdStore(tmp_path_factory.mktemp("cold"))
    yield made
    made.store.close()


@pytest.fixture
def cold(shared):
    shared.evict()
    return shared


def test_without_mincore_the_same_pages_are_fetched(shared, monkeypatch):
    monkeypatch.setattr(page_cache, "allows_mincore", lambda: False)
    if page_cache.needs_mincore(shared.folder):
        pytest.skip("reads cannot be kept from waiting on this file system")
    shared.evict()
    monkeypatch.delattr(MincoreFile, "page")
    for key in KEYS[:40]:
        shared.fetch(partial(RowProbe.expect_rows, kind=layout.ITEM, keys=[key]))
        faults = page_cache.thread_page_faults()
        assert shared.store.get(key) == item(key)
        assert page_cache.thread_page_faults() == faults
    assert len(shared.absent()) > shared.pages // 2


@pytest.mark.parametrize("suffix", [b"", b"absent"])
@pytest.mark.parametrize(("kind", "length"), [(layout.ITEM, None), (layout.TOKEN, 16)])
def test_a_row_and_the_proof_of_its_absence(cold, kind, length, suffix):
    for key in [each[:length] + suffix for each in (SORTED[0], SORTED[-1], *KEYS[:12])]:
        found = cold.check(
            partial(RowProbe.expect_rows, kind=kind, keys=[key]), partial(cold.store.row, kind + key), 12
        )
        assert (found is None) == bool(suffix)


@pytest.mark.parametrize("reverse", [False, True])
@pytest.mark.parametrize(("width", "limit"), [(0, 64), (20, 64), (140, 1), (140, 30)])
def test_a_range_reads_little_more_than_its_rows(cold, reverse, width, limit):
    for first in range(0, 1350, 150):
        low, high = layout.row_range(SORTED[first], SORTED[first + width])
        rows = min(width, limit)
        forecast = partial(RowProbe.expect_range, rows=RowRange(low, high, limit, 1 << 20, reverse, goes_on=False))
        work = partial(cold.store.read_page, low, high, limit, 1 << 20, reverse=reverse)
        assert len(cold.check(forecast, work, rows + 12)[1]) == rows


def test_the_pages_of_changes_are_fetched(cold):
    for after in (7, 201, 399):
        found = cold.check(partial(expect_changes, after), partial(read_changes, cold.store, after), 150)
        assert found.rows[0][0] == after + 1


def test_a_rehearsal_finds_rows_that_depend_on_other_rows(cold):
    def follow(rows):
        key, passed = KEYS[0], []
        for _ in range(4):
            with closing(rows.scan(key, b"")) as found:
                passed += islice(found, 3)
            key = passed[-1][0][1:]
        return passed

    assert len(cold.check(lambda probe: follow(probe.rehearsal), partial(follow, cold.store), 250)) == 12


def test_each_step_of_a_copy_through_several_kinds_of_rows(cold):
    copy = RangeCopy(cold.store, [Target(memory_store(), ALL_KEYS)], [layout.META, layout.ITEM, layout.CHANGE])
    copy.step(lambda _: 1)  # the forecast of the first step would fetch every kind
    scaled = partial(mul, 5)  # so that the last step of the items has room for many changes
    while not copy.complete:
        cold.check(partial(copy.expect_step, scaled=scaled), partial(copy.step, scaled), cold.pages)


def test_a_block_among_existing_rows(cold):
    keys = [*SORTED[:200], SORTED[390]]  # dense enough that the whole range is read
    block = storage_pb2.Block(rows=encode_rows([(key, 2, b"{}") for key in keys]), first_key=keys[0], last_key=keys[-1])
    blocks = BlockWrites(cold.store, Mock(has_any_in_flight=lambda _: False))
    assert all(cold.check(partial(expect_block, block), partial(blocks._old_sizes, keys), 400))


def test_a_long_forecast_is_checked_to_its_end_although_it_begins_in_memory(cold):
    cold.store.get(SORTED[0])
    forecast = partial(RowProbe.expect_rows, kind=layout.ITEM, keys=SORTED[:1] * 200 + SORTED[700:701])
    cold.check(forecast, partial(cold.store.get, SORTED[700]), 12)


def test_a_write_with_deletes_and_forgotten_changes(tmp_path):
    cold = ColdStore(tmp_path)
    items = {key: item(key) for key in SORTED[::50]} | dict.fromkeys(SORTED[10::50] + SORTED[111:118])
    items |= {key + b"new": item(key + b"new") for key in SORTED[30::50]}
    batch = WriteBatch(Applied(401, 1), items, rows={layout.token_key(KEYS[5][:16]): None}, forget_changes_to=40)
    with closing(cold.store):
        cold.check(partial(RowProbe.expect_batch, batch=batch), partial(cold.store.write, batch), 250)


def test_a_walk_fetches_all_its_pages_and_needs_few_reads_for_scattered_ones(tmp_path):
    cold, reads, has_passed = ColdStore(tmp_path), 0, [False]
    with closing(cold.store), open(cold.path, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # ends the readahead that opening it has begun
        walk = cold.store.begin_walk()
        while not has_passed[-1]:
            reads += len(cold.fetch(forecast := partial(RowProbe.expect_walk, walk=walk, rows=256)))
            cold.check(forecast, lambda: has_passed.append(take_step(cold.store, walk, 256)), 0)
    assert 0 < reads < cold.pages / 5  # the branches of such long keys take most of them


def test_a_copy_of_a_store_that_fits_into_memory_needs_under_half_the_reads(tmp_path):
    cold, reads = ColdStore(tmp_path), {}
    for reads_around in (False, True):
        cold.evict()
        reads[reads_around] = 0
        for first in range(0, len(SORTED), 50):
            start = SORTED[first]
            forecast = partial(RowProbe.expect_items, start=start, rows=50, size=1 << 20, reads_around=reads_around)
            reads[reads_around] += len(cold.fetch(forecast))
            found = cold.check(forecast, partial(item_slice, cold.store, start, 50), 0)
            assert found.last_key == SORTED[first + 49]
    cold.store.close()
    assert reads[True] < reads[False] / 2


def test_a_walk_that_waits_for_the_disk_has_its_next_pages_fetched(tmp_path):
    cold = ColdStore(tmp_path)
    with closing(cold.store):
        walk, cold.store.pages.checks_due = cold.store.begin_walk(), 0
        take_step(cold.store, walk)
        assert cold.store.pages.checks_due


@pytest.mark.parametrize("evicted", [0, 1])
def test_either_meta_page_is_fetched_again_after_its_eviction(cold, monkeypatch, evicted):
    forecast, has = partial(RowProbe.expect_rows, kind=layout.ITEM, keys=KEYS[:1]), MincoreFile._has
    cold.fetch(forecast)
    monkeypatch.setattr(MincoreFile, "_has", lambda file, offset: offset != evicted * PAGE_BYTES and has(file, offset))
    assert any(evicted in extent for extent in cold.fetch(forecast))


def test_the_size_of_an_unchanged_store_is_known_without_its_pages(tmp_path, monkeypatch):
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        empty = store.space()
        with monkeypatch.context() as patch:
            patch.delattr(store._environment, "_lmdb")
            assert store.space() == empty
        store.write(WriteBatch(Applied(1, 1), {key: item(key) for key in KEYS[:20]}))
        assert store.space().live > empty.live


def test_checks_end_once_the_pages_stay_in_memory(cold):
    cold.fetch(partial(RowProbe.expect_rows, kind=layout.ITEM, keys=KEYS[:1]))
    assert cold.store.pages.checks_due
    cold.fetch(partial(RowProbe.expect_rows, kind=layout.ITEM, keys=KEYS[:1] * CHECKS_AFTER_MISS))
    assert not cold.store.pages.checks_due


@pytest.mark.parametrize("failing", ["__init__", "_has", "load"])
def test_a_failing_system_call_only_ends_the_fetch(cold, monkeypatch, failing):
    def fail(*_):
        raise OSError("refused")

    monkeypatch.setattr(MincoreFile, failing, fail)
    assert len(cold.fetch(partial(RowProbe.expect_rows, kind=layout.ITEM, keys=KEYS[:1]))) <= 2
    assert cold.store.get(KEYS[0]) == item(KEYS[0])


class ScrambledFile:
    """Every page is in memory, and some are damaged, or are other pages."""

    page_bytes = PAGE_BYTES

    def __init__(self, content, random):
        self._content, self._random, self.pages_read = content, random, 0

    def page(self, number):
        random = self._random
        self.pages_read += 1
        if random.random() < 0.1:
            number = random.randrange(len(self._content) // PAGE_BYTES)
        page = bytearray(self._content[number * PAGE_BYTES : (number + 1) * PAGE_BYTES])
        for _ in range(random.choice((0, 0, 1, 20))):
            page[random.randrange(random.choice((60, PAGE_BYTES)))] = random.randrange(256)
        return bytes(page)

    def absent(self, first, count):
        assert (first + count) * PAGE_BYTES <= len(self._content)
        return []


def test_a_search_of_damaged_pages_ends_and_stays_within_the_file(cold):
    with open(cold.path, "rb") as file:
        content = file.read()
    state = decode_meta(content[cold.store.pages.transaction % 2 * PAGE_BYTES :])
    for seed in range(300):
        random = Random(seed)
        key, file = layout.ITEM + random.choice(KEYS), ScrambledFile(content, random)
        ranges = [RowRange(key, b"\xff", 100, 1 << 20), RowRange(b"", key, 100, 1 << 20, reverse=True)]
        TreeSearch(file, state, {}).unfinished([(key + b"x", RowAccess.READ), (key, RowAccess.DELETE), *ranges])
        assert 0 < file.pages_read < 500
