"""A walk in the order of the file finds what one by key does, whatever is written meanwhile, and in few reads."""

import os
import struct
import tracemalloc
from bisect import bisect_right
from collections import Counter
from contextlib import closing
from random import Random
from types import SimpleNamespace

import pytest

from tests.support.damage.pages import Pages, put_back
from tests.support.walks import verified
from trizone.dynamo import codec
from trizone.dynamo.change import encode_change
from trizone.storagenode.core.store_errors import DAMAGE, StoreBroken
from trizone.storagenode.storage import layout, lmdb_walks
from trizone.storagenode.storage.integrity import file_walk, page_sweep
from trizone.storagenode.storage.integrity.file_walk import WalkStage
from trizone.storagenode.storage.integrity.packed_keys import PackedKeys
from trizone.storagenode.storage.integrity.verification import require_intact
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.row_sums import ALL, sum_of
from trizone.storagenode.storage.store import Applied, WriteBatch

KEYS = sorted(Random(number).randbytes(8) + b"k" * 120 for number in range(600))
ITEMS = [layout.ITEM + key for key in KEYS]


def write(store, random, keys, *, deletes=0.0, sizes=(30, 300, 900, 5000)):
    position = store.applied().position + 1
    batch = WriteBatch(Applied(position, 1))
    for number, key in enumerate(keys):
        body = random.randbytes(random.choice(sizes))
        stored = codec.encode(key, body, (0, 0, len(body), position, position))
        batch.items[key] = None if random.random() < deletes else stored
        if number < 2:
            batch.changes.append((position, number, encode_change(key, b"", stored, 0)))
    batch.rows[layout.token_key(random.choice(KEYS)[:16])] = random.choice((None, layout.checked(b"%d" % position)))
    batch.set_operation_ids(position, [position], [position])
    batch.forget_changes_to = batch.forget_operation_ids_before = max(0, position - 40)
    store.write(batch)


@pytest.fixture
def store(tmp_path):
    random = Random(1)
    with closing(LmdbStore(str(tmp_path), 1, 1)) as opened:
        for _ in range(60):
            write(opened, random, random.sample(KEYS, 20))
        yield opened


def walk_among(store, rows, write_some):
    """Return a whole walk, and how many rows each stage has checked. Writes come within the slices, and between."""
    walk, by_stage = store.begin_walk(), Counter()
    while not walk.whole:
        stage, before, check = walk.stage, walk.found.rows, store.walk_slice(walk, rows)
        write_some()
        check()
        write_some()
        walk.end()
        by_stage[stage] += walk.found.rows - before
    return walk, by_stage


@pytest.mark.parametrize("seed", range(6))
def test_a_walk_follows_writes_that_split_merge_and_reuse_pages(store, monkeypatch, seed):
    random = Random(seed)
    monkeypatch.setattr(page_sweep, "WINDOW_BYTES", random.choice((8 << 10, 256 << 10)))
    monkeypatch.setattr(file_walk, "MEMORY_BYTES_MAX", (3_000, 10_000, 1 << 30)[seed % 3])

    def write_some():
        if random.random() < 0.25:
            first = random.randrange(len(KEYS))
            write(store, random, KEYS[first : first + random.choice((1, 1, 25))], deletes=random.choice((0, 0.9)))

    for rows in (3, 50, 768):
        walk, by_stage = walk_among(store, rows, write_some)
        require_intact(walk, store)
        assert walk.found.sum == sum_of(store.rows(*ALL))
        assert by_stage[WalkStage.SWEEP]


def test_a_store_at_rest_is_read_without_lmdb_and_in_large_pieces(store, monkeypatch):
    reads, pread = [], os.pread
    monkeypatch.setattr(lmdb_walks.os, "pread", lambda *call: reads.append(call[1]) or pread(*call))
    walk, by_stage = walk_among(store, 100_000, lambda: None)
    require_intact(walk, store)
    assert (by_stage[WalkStage.SWEEP], by_stage[WalkStage.GAPS]) == (len(list(store.rows(*ALL))), 0)
    windows = -(-store.space().file // page_sweep.WINDOW_BYTES)
    assert len([size for size in reads if size > 4096]) <= 2 * windows  # for the leaves, and for the large values


@pytest.mark.parametrize("count", [1, 32, 33, 200])
def test_packed_keys_answer_as_a_list_does(count):
    random = Random(count)
    keys = sorted(b"b" + bytes(random.choices(b"ab", k=random.randrange(8))) for _ in range(count))  # some are equal
    packed = PackedKeys(keys[0])
    for key in keys[1:]:
        packed.append(key)
    assert ([packed[number] for number in range(len(packed))], packed.last) == (keys, keys[-1])
    for key in (b"", b"c", *keys, *(key + b"\0" for key in keys)):
        assert packed.floor(key) == bisect_right(keys, key) - 1


def test_a_plan_keeps_its_bound_and_divides_the_leaves_evenly(monkeypatch):
    monkeypatch.setattr(file_walk, "MEMORY_BYTES_MAX", bound := 1 << 20)
    random, state = Random(1), SimpleNamespace(rows=SimpleNamespace(leaves=20_000))
    pages, planned = random.sample(range(state.rows.leaves), state.rows.leaves), 0
    tracemalloc.start()
    try:
        plan = file_walk._Pass(b"", SimpleNamespace(page_bytes=4096))
        while not plan.is_planned:
            plan.add_leaf(pages[planned], planned.to_bytes(40, "big"), state)
            planned += 1
        used, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert planned == state.rows.leaves // 2 + 1
    assert used < 0.7 * bound


def test_no_page_is_reused_while_a_slice_may_be_reading_it(store, tmp_path):
    walk, random = store.begin_walk(), Random(5)
    while walk.stage is WalkStage.PLAN:
        store.walk_slice(walk, 100)()
        walk.end()
    before, check = Pages((tmp_path / "data.mdb").read_bytes()), store.walk_slice(walk, 100)
    for _ in range(10):
        write(store, random, KEYS[::10])
    after = (tmp_path / "data.mdb").read_bytes()
    assert all(after[at : at + before.size] == before.data[at : at + before.size] for at in before.pages["leaf"])
    check()


def test_a_slow_walk_does_not_make_the_file_grow(store):
    random, before = Random(2), store.space().file
    walk, _ = walk_among(store, 8, lambda: write(store, random, random.sample(KEYS[:20], 1), sizes=(30,)))
    assert store.applied().position > 200
    assert walk.found.sum == store.row_sum()
    assert store.space().file <= 1.1 * before


def _hide_a_change_row(pages, data):
    data[next(page for key, (page, _) in pages.rows.items() if key >= layout.change_key(40)) + 20] -= 2


def _hide_an_item(pages, data):
    data[next(page for key, (page, _) in pages.rows.items() if key > layout.ITEM + KEYS[300]) + 20] -= 2


def _flip_a_large_value(pages, data):
    data[pages.fields["overflow value"][3][0] + 1000] ^= 1


@pytest.mark.parametrize("damage", [_hide_a_change_row, _hide_an_item, _flip_a_large_value])
def test_damage_is_found_beside_writes_and_in_any_pass(store, tmp_path, monkeypatch, damage):
    monkeypatch.setattr(file_walk, "MEMORY_BYTES_MAX", 3_000)
    pages, random = Pages((tmp_path / "data.mdb").read_bytes()), Random(3)
    damage(pages, data := bytearray(pages.data))
    put_back(tmp_path / "data.mdb", data)

    def write_new_item():
        key, position = random.randbytes(8), store.applied().position + 1
        store.write(WriteBatch(Applied(position), {key: codec.encode(key, b"{}", (0, 0, 2, position, position))}))

    with pytest.raises(DAMAGE):
        require_intact(walk_among(store, 200, write_new_item)[0], store)


def test_a_leaf_that_ends_with_a_copy_of_its_neighbours_row_is_found(tmp_path):
    """A split leaves such rows in the gap of a page, where a count that is too high reveals them."""
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store:
        write(store, Random(4), KEYS, sizes=(300,))
        write(store, Random(4), KEYS, sizes=(30,))  # makes room in each leaf
    pages = Pages((tmp_path / "data.mdb").read_bytes())
    first = next(at for at in range(300, 400) if pages.rows[ITEMS[at]][0] != pages.rows[ITEMS[at - 1]][0])
    leaf, node, data = pages.rows[ITEMS[first - 1]][0], pages.rows[ITEMS[first]][1] - 8, bytearray(pages.data)
    lower, upper = struct.unpack_from("=HH", data, leaf + 20)
    size = 8 + len(ITEMS[first]) + 1 + codec.HEADER_SIZE + 30
    assert upper - size >= lower + 2
    data[leaf + 24 + upper - size : leaf + 24 + upper] = data[node : node + size]
    struct.pack_into("=H", data, leaf + 24 + lower, upper - size)
    struct.pack_into("=HH", data, leaf + 20, lower + 2, upper - size)
    put_back(tmp_path / "data.mdb", data)
    with closing(LmdbStore(str(tmp_path), 1, 1)) as store, pytest.raises(StoreBroken, match="out of order"):
        verified(store)


def test_a_file_that_cannot_be_opened_again_is_walked_by_key(store, tmp_path):
    (tmp_path / "data.mdb").rename(tmp_path / "elsewhere")
    walk, by_stage = walk_among(store, 100, lambda: None)
    require_intact(walk, store)
    assert by_stage[WalkStage.GAPS] == len(list(store.rows(*ALL)))
