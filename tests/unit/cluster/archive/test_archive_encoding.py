"""Damage to any byte of the archive's objects is either found or harmless."""

from __future__ import annotations

import os

import msgspec
import pytest

from trizone.cluster.archive.encoding import (
    ArchiveDamagedError,
    RunBuilder,
    decode_document,
    encode_document,
    verify_run,
)
from trizone.cluster.objects.folder import FolderStore


def flipped(data, at):
    return data[:at] + bytes([data[at] ^ 4]) + data[at + 1 :]


def test_every_flipped_bit_and_truncation_of_a_run_is_found():
    builder = RunBuilder()
    for key in (b"a", b"b"):
        builder.add(msgspec.msgpack.encode([(key, b"item")]), key, key)
    run, data = builder.finish("name")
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
