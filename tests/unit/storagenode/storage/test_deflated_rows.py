"""Deflated rows: which are, what callers see of them, their damage, and their copies."""

import struct
import tracemalloc
import zlib
from base64 import b64encode
from contextlib import ExitStack, closing, suppress
from random import Random

import pytest

from tests.support.stored_rows import (
    TEXT,
    damaged_rows,
    deflated_keys,
    item,
    keys,
    plain_rows,
    stored_rows,
)
from tests.support.walks import verified
from tests.unit.storagenode.storage.stores import make_stores
from trizone.cluster.key_range import ALL_KEYS
from trizone.dynamo import codec
from trizone.dynamo.change import encode_change
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.storage import deflated_rows, layout
from trizone.storagenode.storage.deflated_rows import PLAIN_BYTES_MAX, deflate, inflate, is_intact_deflated
from trizone.storagenode.storage.formats import StoreUnknown
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.range_copy import RangeCopy, SourceDamaged, Target
from trizone.storagenode.storage.row_sums import verify_row
from trizone.storagenode.storage.store import Applied, IndexCount, WriteBatch

ENTRY = layout.index_key(1, b"a")
ITEMS = {layout.ITEM + b"a", layout.ITEM + b"b", layout.LOCAL_INDEX + ENTRY}
HALF = ALL_KEYS.cut(b"\xff" * 16)[0]
"""Has all the keys. Unlike a copy of the whole range, one into this counts its items."""
SHRINKING = {*ITEMS, layout.change_key(1)}


def batch(*, encrypts=False):
    return WriteBatch(
        Applied(1),
        items={b"a": item(b"a"), b"b": item(b"b"), b"noise": item(b"noise", Random(1).randbytes(1000))},
        index_entries={ENTRY: item(ENTRY)},
        changes=[(1, 0, encode_change(b"a", b"", item(b"a")))],
        rows={layout.pending_key(b"a"): layout.checked(b"\x01" * 1000)},
        encrypts=encrypts,
    )


def overwrite(store, key, value):
    store._environment.write(lambda writing: writing.put(key, value) if value else writing.delete(key), list)


class Node:
    """Stores that are all large, and deflate while `deflates` is set."""

    def __init__(self, folder, closed):
        self.stores, self._closed, self.deflates = make_stores(folder), closed, True
        self.stores.large = LargeStores(1, lambda: self.deflates)

    def open(self, partition=1):
        store = self._closed.enter_context(closing(self.stores.open(partition, 1)))
        store.keys = keys()
        return store

    def restored(self, store):
        """Return a store that is built from the rows in the form by which a compact size is estimated."""
        restoration = self.stores.stage(1, 2)
        self._closed.callback(restoration.discard)
        restoration.append_rows((store.conversion() or list)(sorted(stored_rows(store).items())))
        built = restoration.open()
        built.keys = store.keys
        return built


@pytest.fixture
def node(tmp_path):
    with ExitStack() as closed:
        yield Node(tmp_path, closed)


@pytest.fixture(params=[False, True], ids=["plain", "encrypted"])
def written(request):
    return batch(encrypts=request.param)


def expected(written):
    return {key: value for key, value in layout.rows(written) if key >= layout.ITEM}


def test_items_index_entries_and_change_rows_are_deflated_if_they_shrink(node, written):
    store = node.open()
    store.write(written)
    assert deflated_keys(store) == SHRINKING
    assert all(len(stored_rows(store)[key]) < len(TEXT) / 4 for key in SHRINKING)
    assert plain_rows(store) == expected(written)


def test_the_stream_is_standard_deflate_behind_the_head():
    stored = deflate(layout.ITEM + b"a", plain := item(b"a"))
    assert (stored[:28], zlib.decompress(stored[32:], -15)) == (b"\x81" + plain[1:28], TEXT)
    assert stored[28:32] == struct.pack("<I", zlib.crc32(layout.ITEM + b"a" + stored[:28] + stored[32:]))
    stored = deflate(layout.change_key(1), plain := encode_change(b"a", b"", item(b"a")))
    assert (stored[:5], zlib.decompress(stored[9:], -15)) == (plain[:4] + b"\x81", plain[5:])


def test_base64_shrinks_by_a_fifth():
    plain = item(b"a", b'{"v":{"B":"%s"}}' % b64encode(Random(1).randbytes(1500)))
    assert len(deflate(layout.ITEM + b"a", plain)) < 0.8 * len(plain)


def test_an_items_size_is_known_without_inflating_it_and_is_never_a_damaged_one(node, monkeypatch):
    store = node.open()
    store.write(batch())
    with monkeypatch.context() as patched:
        patched.setattr(deflated_rows, "decompress", None)
        assert [store.item_size(key) for key in (b"a", b"noise")] == [len(TEXT), 1000]
    assert store.item_size(b"absent") == 0
    stored = stored_rows(store)[layout.ITEM + b"a"]
    for at in (*range(codec.HEADER_SIZE), len(stored) - 9):
        overwrite(store, layout.ITEM + b"a", stored[:at] + bytes([stored[at] ^ 1]) + stored[at + 1 :])
        with pytest.raises(DAMAGE):
            store.item_size(b"a")


def test_a_plain_change_row_whose_checksum_begins_like_a_deflated_item_stays_itself():
    rows = (encode_change(b"%d" % number, b"", item(b"a")) for number in range(10_000))
    row, key = next(row for row in rows if row[0] == 0x81), layout.change_key(1)
    assert inflate(key, row) == inflate(key, deflate(key, row)) == row


@pytest.mark.parametrize(
    "rule",
    [LargeStores(1 << 20, lambda: True), LargeStores(1, lambda: False), LargeStores(1, lambda: True, lambda: False)],
    ids=["small", "off", "unmarked folder"],
)
def test_a_small_store_and_one_that_may_not_deflate_keep_the_former_format(node, rule):
    node.stores.large = rule
    store = node.open()
    store.write(batch())
    assert stored_rows(store).items() >= expected(batch()).items()
    assert stored_rows(node.restored(store))[layout.FORMAT_KEY] == layout.format_row(1, 2)


def test_a_release_that_does_not_know_deflated_rows_refuses_the_store_and_its_copy(node, monkeypatch):
    store = node.open()
    store.write(batch())
    monkeypatch.setattr(layout, "VERSIONS_IF_DEFLATED", layout.VERSIONS)
    node.deflates = False
    with pytest.raises(StoreUnknown):
        node.restored(store)
    store.close()
    with pytest.raises(StoreUnknown):
        node.open()


def test_deflated_rows_stay_readable_once_deflating_is_off(node, written):
    with closing(node.open()) as store:
        store.write(written)
    node.deflates, store = False, node.open()
    store.write(WriteBatch(Applied(2), {b"a": item(b"a")}))
    assert deflated_keys(store) == SHRINKING - {layout.ITEM + b"a"}
    assert (plain_rows(store), damaged_rows(store)) == (expected(written), 0)


def test_a_scan_that_was_made_before_the_first_deflated_row_inflates_it(node):
    store = node.open()
    items, rows = store.scan(b"a", b"b"), store.rows(layout.ITEM, layout.ITEM + b"b")
    store.write(batch())
    assert [value for _, value in (*items, *rows)] == [item(b"a")] * 2


def test_a_store_does_not_become_small_by_being_deflated(node):
    node.stores.large = LargeStores(200_000, lambda: node.deflates)
    node.deflates, store, random = False, node.open(), Random(1)
    bodies = [random.randbytes(100).hex().encode() * 5 for _ in range(250)]
    changes = [(1, number, encode_change(b"a", b"", item(b"a", body))) for number, body in enumerate(bodies)]
    store.write(WriteBatch(Applied(1), changes=changes))
    node.deflates = True
    built = node.restored(store)
    assert built.space().live < 100_000
    assert built.is_large


def test_the_estimate_counts_older_rows_as_deflated(node, written):
    node.deflates, store = False, node.open()
    store.write(written)
    node.deflates = True
    built = node.restored(store)
    assert (deflated_keys(store), deflated_keys(built)) == (set(), SHRINKING)
    assert (plain_rows(built), built.row_sum(), damaged_rows(built)) == (expected(written), store.row_sum(), 0)


@pytest.mark.parametrize("encrypts", [False, True])
def test_a_range_copy_of_a_large_store_deflates_from_its_first_row(node, encrypts):
    node.deflates, source = False, node.open()
    source.write(batch())
    node.stores.large = LargeStores(1 << 30, lambda: True)
    target = node.open(2)
    target.is_large = True
    target.write(WriteBatch(encrypts=encrypts))
    copy = RangeCopy(source, [Target(target, HALF)], [layout.ITEM, layout.CHANGE])
    while not copy.complete:
        copy.step()
    assert deflated_keys(target) == SHRINKING - {layout.LOCAL_INDEX + ENTRY}
    assert target.applied().size == 2 * len(TEXT) + 1000


def range_copy(source, target):
    copy = RangeCopy(source, [Target(target, HALF)], layout.VERSIONS)
    while not copy.complete:
        copy.step()
    copy.verify()
    return copy


@pytest.mark.parametrize("encrypts", [False, True])
def test_a_range_copy_takes_deflated_rows_as_they_are(node, written, encrypts, monkeypatch):
    source, target = node.open(), node.open(2)
    written.applied = Applied(1, indexes=(IndexCount(),))
    source.write(written)
    target.write(WriteBatch(encrypts=encrypts or written.encrypts))
    with monkeypatch.context() as patched:
        patched.delattr(deflated_rows, "_inflated")
        copy = range_copy(source, target)
    assert deflated_keys(target) == SHRINKING
    assert plain_rows(target) == expected(written)
    assert (target.applied().size, target.applied().indexes) == (2 * len(TEXT) + 1000, (IndexCount(1, len(TEXT)),))
    assert copy.copied_bytes < sum(map(len, expected(written).values())) - 3 * len(TEXT)
    assert damaged_rows(target) == 0


def test_a_range_copy_inflates_the_rows_for_a_store_that_may_not_deflate(node, written):
    source, target = node.open(), node.open(2)
    written.applied = Applied(1, indexes=(IndexCount(),))
    source.write(written)
    node.deflates = False
    target.write(WriteBatch(encrypts=written.encrypts))
    assert range_copy(source, target).copied_bytes >= sum(map(len, expected(written).values()))
    assert not deflated_keys(target)
    assert plain_rows(target) == expected(written)
    assert damaged_rows(target) == 0


@pytest.mark.parametrize("target_deflates", [False, True])
def test_a_range_copy_counts_the_growth_of_its_source_as_it_counts_its_steps(node, target_deflates):
    source, target = node.open(), node.open(2)
    copy = RangeCopy(source, [Target(target, ALL_KEYS)], layout.VERSIONS)
    assert copy.grown_bytes() == 0
    items = {b"%d" % number: item(b"%d" % number) for number in range(2000)}
    source.write(WriteBatch(Applied(1, items=len(items), size=len(items) * len(TEXT)), items))
    node.deflates = target_deflates
    while not copy.complete:
        copy.step()
    assert 0.5 < copy.grown_bytes() / copy.copied_bytes < 2


def test_a_range_copy_never_passes_on_a_damaged_byte_of_a_deflated_row(node):
    source, key = node.open(), layout.ITEM + b"b"
    source.write(WriteBatch(Applied(1), {name: item(name) for name in (b"a", b"b", b"c")}))
    stored, refused = stored_rows(source)[key], 0
    for at in range(len(stored)):
        overwrite(source, key, stored[:at] + bytes([stored[at] ^ 1]) + stored[at + 1 :])
        with closing(node.stores.open(2 + at, 1)) as target:
            try:
                range_copy(source, target)
            except SourceDamaged:
                refused += 1
            else:  # the damage was in the stream's own checksum or padding, and the plain value proved right
                assert stored_rows(target)[key] == stored
    assert refused > 0.8 * len(stored)


@pytest.mark.parametrize("key", [layout.ITEM + b"a", layout.change_key(1)])
def test_no_flipped_bit_or_cut_gives_another_row_that_passes(key):
    plain = expected(batch())[key]
    stored = deflate(key, plain)
    flipped = [(int.from_bytes(stored) ^ 1 << bit).to_bytes(len(stored)) for bit in range(8 * len(stored))]
    found = 0
    for damaged in (*flipped, *(stored[:size] for size in range(len(stored)))):
        assert not is_intact_deflated(key, damaged)
        if (value := inflate(key, damaged)) != plain:
            with pytest.raises(DAMAGE):
                verify_row(key, value)
            found += 1
    assert found > 8 * len(stored)


def test_a_row_that_does_not_inflate_is_found_by_every_read(node):
    store, key = node.open(), layout.ITEM + b"b"
    store.write(batch())
    overwrite(store, key, stored_rows(store)[key][:32] + b"\xff" * 20)
    for read in (
        lambda: codec.verify(b"b", store.get(b"b")),
        lambda: [codec.verify(*row) for row in store.scan(b"", b"")],
        lambda: store.read_page(*layout.row_range(b"", b""), 10, 1 << 20, reverse=False),
    ):
        with pytest.raises(DAMAGE):
            read()
    assert damaged_rows(store) == 1
    store.write(WriteBatch(Applied(2), {b"b": item(b"b")}))
    assert damaged_rows(store) == 0


def test_a_job_verifies_items_without_inflating_them_and_misses_no_damaged_byte(node, written, monkeypatch):
    store, key = node.open(), layout.ITEM + b"b"
    store.write(WriteBatch(Applied(1), written.items, encrypts=written.encrypts))
    with monkeypatch.context() as patched:
        patched.delattr(deflated_rows, "_inflated")
        assert verified(store).damaged_rows == 0
    stored = stored_rows(store)[key]
    for at in range(len(stored)):
        overwrite(store, key, stored[:at] + bytes([stored[at] ^ 1]) + stored[at + 1 :])
        with suppress(*DAMAGE):
            verified(store)
            assert store.get(b"b") == item(b"b"), at  # as after damage to the second checksum alone


def test_the_scrub_finds_an_item_that_was_deflated_wrongly(node):
    store, key = node.open(), layout.ITEM + b"b"
    store.write(batch())
    overwrite(store, key, deflate(key, item(b"b")[:-1] + b"!"))
    assert damaged_rows(store) == 1


@pytest.mark.extended
def test_a_stream_is_inflated_only_to_the_bound():
    key, bomb = layout.ITEM + b"a", zlib.compress(bytes(8 * PLAIN_BYTES_MAX), 1, -15)
    tracemalloc.start()
    try:
        size, peak = len(inflate(key, b"\x81" + bytes(31) + bomb)), tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert size <= codec.HEADER_SIZE + PLAIN_BYTES_MAX
    assert peak < 4 * PLAIN_BYTES_MAX


def test_the_largest_items_come_back():
    plain = item(b"a", Random(1).randbytes(400_000).hex().encode())
    stored = deflate(layout.ITEM + b"a", plain)
    assert len(stored) < len(plain)
    assert inflate(layout.ITEM + b"a", stored) == plain
