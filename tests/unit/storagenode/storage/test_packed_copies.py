"""Copies that hold only a store's rows."""

from base64 import b64encode
from dataclasses import replace
from random import Random

import pytest

from tests.support.opaque_rows import opaque_rows  # noqa: F401
from tests.unit.storagenode.storage.copies import fill, read_all, restored, rows
from tests.unit.storagenode.storage.stores import make_stores
from trizone.migration.old_snapshots import Unpacker
from trizone.storagenode.storage.snapshot_manifest import Manifest, decode_manifest, encode_manifest
from trizone.storagenode.storage.store import Applied, ReadInterrupted, StoreBroken, WriteBatch


@pytest.fixture
def stores(tmp_path):
    return make_stores(tmp_path)


def filled(stores, value, count=600):
    random, store = Random(1), stores.open(1, 2)
    for position in range(1, count + 1):
        store.write(WriteBatch(Applied(position), {random.randbytes(20): value(random)}))
    return store


VALUES = {
    "text": (lambda random: random.randbytes(500).hex().encode(), 1.0, 1.05),
    "binary": (lambda random: b'{"B":"%s"}' % b64encode(random.randbytes(1000)), 1.0, 1.1),
    "zeros": (lambda _: b'{"B":"%s"}' % b64encode(bytes(1000)), 0.66, 0.72),
    "seemingly binary": (lambda random: b'{"B' + random.randbytes(997), 1.0, 1.05),
}


@pytest.mark.parametrize("kind", VALUES)
def test_a_copy_is_about_as_large_as_its_items_and_restores_to_a_smaller_store(stores, kind):
    value, least, most = VALUES[kind]
    store = filled(stores, value)
    copy = store.copy(packed=True)
    data = read_all(copy)
    assert least < len(data) / 600_000 < most
    assert 0.99 * len(data) < copy.row_bytes < 2 * len(data)
    copied = restored(stores, data)
    assert (rows(copied), copied.row_sum()) == (rows(store), store.row_sum())
    assert copied.space().live < 0.8 * store.space().live


def test_a_copy_is_of_one_moment_and_ends_with_its_store(stores):
    store = stores.open(1, 2)
    fill(store, 0, 3000)
    before, copy, unfinished = rows(store), store.copy(packed=True), store.copy(packed=True)
    fill(store, 1000, 3000)
    assert rows(restored(stores, read_all(copy))) == before
    store.close()
    with pytest.raises(ReadInterrupted):
        unfinished.read(1)


@pytest.mark.parametrize("size", [1, 7, 5000])
def test_pieces_may_end_anywhere(stores, size):
    data = read_all(filled(stores, lambda random: random.randbytes(9), 70).copy(packed=True))
    unpacker = Unpacker()
    found = [row for at in range(0, len(data), size) for row in unpacker.rows(data[at : at + size])]
    assert unpacker.is_complete
    assert found == Unpacker().rows(data)
    assert len(found) > 70


def twice(data):
    return data[:-8] + data[4:]


@pytest.mark.parametrize(
    ("harm", "cause"),
    [
        (lambda data: data[:-8], "cut short"),
        (lambda data: data[: len(data) // 2], "cut short"),
        (lambda data: data + b"x", "after its end"),
        (lambda data: data[:12] + b"\xc1" + data[13:], "holds no rows"),
        (lambda data: data[:8] + b"\xff" * 8 + data[16:], "holds no rows"),
        (lambda data: data[:4] + b"\6\0\0\0" * 2 + b"\x91\x92\xc4\0\xc4\0" + data[4:], "or empty"),
        (twice, "out of order"),
    ],
)
def test_a_malformed_copy_is_refused(stores, harm, cause):
    data = read_all(filled(stores, lambda random: random.randbytes(9), 70).copy(packed=True))
    with pytest.raises(StoreBroken, match=cause):
        restored(stores, harm(data))


@pytest.mark.parametrize("encrypted", [False, True])
def test_the_manifest_of_a_packed_copy_has_a_version_of_its_own(encrypted):
    paged = Manifest(1, 2, 3, 4, 5, b"members", 10, (7,), encrypted=encrypted)
    packed = replace(paged, row_bytes=20)
    assert [decode_manifest(encode_manifest(each)) for each in (paged, packed)] == [paged, packed]
    assert [encode_manifest(each)[3] for each in (paged, packed)] == [1 + encrypted, 3 + encrypted]
