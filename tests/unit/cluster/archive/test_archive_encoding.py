"""Damage to any byte of the archive's objects is either found or harmless."""

import os

import msgspec
import pytest

from tests.support.markers import decoded
from tests.support.simulated.machine import SeededRandom
from trizone.cluster.archive.encoding import (
    INDEX,
    ITEMS,
    ArchiveDamagedError,
    ArchiveKeyError,
    RunBuilder,
    decode_document,
    encode_document,
    last_key_of,
    unpack,
    verify_run,
)
from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.objects.folder import FolderStore


def flipped(data, at):
    return data[:at] + bytes([data[at] ^ 4]) + data[at + 1 :]


def cipher(byte=1):
    return TableCipher({1: bytes([byte]) * 32}, SeededRandom(1))


def test_an_encrypted_run_hides_its_keys_and_another_key_is_no_damage():
    builder = RunBuilder()
    builder.add(msgspec.msgpack.encode([(b"hidden-key", b"hidden-item")]), b"hidden-key", b"hidden-key")
    run, data = builder.finish("name", cipher())
    assert not any(b"hidden" in each for found in (data, encode_document(run)) for each in decoded(found))
    (block,) = unpack(run, None, data[run.index_at :], INDEX, cipher())
    assert unpack(run, block, data[: block.end], ITEMS, cipher()) == [(last_key_of(run, cipher()), b"hidden-item")]
    for other_run, other in ((run, cipher(2)), (run, None), (msgspec.structs.replace(run, name="other"), cipher())):
        with pytest.raises(ArchiveKeyError):
            unpack(other_run, block, data[: block.end], ITEMS, other)


@pytest.mark.parametrize("encrypted", [False, True])
def test_every_flipped_bit_and_truncation_of_a_run_is_found(encrypted):
    builder = RunBuilder()
    for key in (b"a", b"b"):
        builder.add(msgspec.msgpack.encode([(key, b"item")]), key, key)
    run, data = builder.finish("name", cipher() if encrypted else None)
    verify_run(run, data)
    for at in range(len(data)):
        for damaged in (flipped(data, at), data[:at]):
            with pytest.raises(ArchiveDamagedError):
                verify_run(run, damaged)


def test_a_document_survives_damage_to_one_copy():
    data = encode_document([1, 2, 3])
    for at in range(len(data)):
        assert decode_document("name", flipped(data, at), list[int]) == [1, 2, 3]
        with pytest.raises(ArchiveDamagedError):
            decode_document("name", flipped(flipped(data, at), (at + len(data) // 2) % len(data)), list[int])


async def test_a_stray_link_or_name_does_not_hide_the_archives_files(tmp_path):
    store = FolderStore(tmp_path / "archive", create=True)
    await store.put("manifests/one", b"")
    (tmp_path / "archive/manifests/link").symlink_to(tmp_path)
    (tmp_path / "archive/manifests" / os.fsdecode(b"caf\xe9")).touch()
    assert [each.key async for each in store.list("manifests/")] == ["manifests/one"]
