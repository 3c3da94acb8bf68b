"""Damage to any byte of the archive's objects is either found or harmless."""

from __future__ import annotations

import msgspec
import pytest

from trizone.cluster.archive.encoding import (
    ArchiveDamagedError,
    RunBuilder,
    decode_document,
    encode_document,
    verify_run,
)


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
