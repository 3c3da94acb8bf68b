"""Writes a store as the snapshots of release 0.7.0 had it."""

import struct
from itertools import batched
from pathlib import Path

import msgspec

from tests.support.stored_rows import stored_rows
from trizone.dynamo.checksum import crc32
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES, Manifest


def packed_rows(rows):
    """Return the packed form of rows in key order, and their size in it."""
    blocks = [msgspec.msgpack.encode(block) for block in batched(rows, 32, strict=False)]
    framed = b"".join(struct.pack("<II", len(block), len(block)) + block for block in blocks)
    return b"TzR\x01" + framed + bytes(8), sum(map(len, blocks))


def snapshot_of(hosted, *, packed=True):
    """Return the manifest and the chunks of a snapshot of the replica's present state."""
    store, applied = hosted.store, hosted.store.applied()
    if packed:
        data, row_bytes = packed_rows(sorted(stored_rows(store).items()))
    else:
        data, row_bytes = Path(store.folder.path, "data.mdb").read_bytes()[: store.space().file], 0
    chunks = [data[at : at + CHUNK_BYTES] for at in range(0, len(data), CHUNK_BYTES)]
    members = hosted.replica.membership_at(applied.position)
    state = hosted.partition_id, hosted.replica.replica, applied.position, applied.epoch, members.version
    checksums = tuple(map(crc32, chunks))
    return Manifest(*state, members.encode(), len(data), checksums, CHUNK_BYTES, store.encrypted, row_bytes), chunks
