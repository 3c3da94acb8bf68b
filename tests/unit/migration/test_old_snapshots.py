"""The packed snapshots of release 0.7.0 and older, which hold only a store's rows."""

import struct
from base64 import b64encode
from compression import zstd
from dataclasses import replace
from random import Random

import msgspec
import pytest

from tests.support.stored_rows import stored_rows
from tests.unit.storagenode.storage.copies import copy_of, restored, rows
from tests.unit.storagenode.storage.stores import make_stores
from trizone.migration.old_snapshots import Unpacker
from trizone.storagenode.storage.snapshot_manifest import Manifest, decode_manifest, encode_manifest
from trizone.storagenode.storage.store import Applied, StoreBroken, WriteBatch


@pytest.fixture
def stores(tmp_path):
    return make_stores(tmp_path)


def filled(stores, value, count=600):
    random, store = Random(1), stores.open(1, 2)
    for position in range(1, count + 1):
        store.write(WriteBatch(Applied(position), {random.randbytes(20): value(random)}))
    return store


def test_compressed_blocks_restore_to_the_same_rows_in_a_smaller_store(stores):
    store = filled(stores, lambda random: b'{"B":"%s"}' % b64encode(random.randbytes(300) + bytes(700)))
    block = msgspec.msgpack.encode(sorted(stored_rows(store).items()))
    frame = zstd.compress(block).ljust(len(block) // 2 + 1, b"\0")
    copied = restored(stores, b"TzR\x01" + struct.pack("<II", len(frame), len(block)) + frame + bytes(8))
    assert (rows(copied), copied.row_sum()) == (rows(store), store.row_sum())
    assert copied.space().live < 0.8 * store.space().live


@pytest.mark.parametrize("size", [1, 7, 5000])
def test_pieces_may_end_anywhere(stores, size):
    data = copy_of(filled(stores, lambda random: random.randbytes(9), 70), packed=True)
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
    data = copy_of(filled(stores, lambda random: random.randbytes(9), 70), packed=True)
    with pytest.raises(StoreBroken, match=cause):
        restored(stores, harm(data))


def test_a_manifest_with_any_changed_byte_is_refused():
    data = encode_manifest(Manifest(1, 2, 3, 4, 5, b"members", 10, (7,), row_bytes=20))
    for at in range(4, len(data)):
        assert decode_manifest(data[:at] + bytes([data[at] ^ 16]) + data[at + 1 :]) is None
        assert decode_manifest(data[:at]) is None


@pytest.mark.parametrize("encrypted", [False, True])
def test_the_manifest_of_a_packed_copy_has_a_version_of_its_own(encrypted):
    paged = Manifest(1, 2, 3, 4, 5, b"members", 10, (7,), encrypted=encrypted)
    packed = replace(paged, row_bytes=20)
    assert [decode_manifest(encode_manifest(each)) for each in (paged, packed)] == [paged, packed]
    assert [encode_manifest(each)[3] for each in (paged, packed)] == [1 + encrypted, 3 + encrypted]
