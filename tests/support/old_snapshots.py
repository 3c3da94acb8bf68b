"""Writes a store as the snapshots of release 0.7.0 had it."""

import struct
from itertools import batched
from pathlib import Path

import msgspec

from tests.support.stored_rows import stored_rows
from trizone.cluster.runtime.files import replace_file
from trizone.dynamo.checksum import crc32
from trizone.migration.old_snapshots import SnapshotUnpacker
from trizone.replication.membership import UNKNOWN
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES, Manifest, encode_manifest


def packed_rows(rows):
    """Return the packed form of rows in key order, and their size in it."""
    blocks = [msgspec.msgpack.encode(block) for block in batched(rows, 32, strict=False)]
    framed = b"".join(struct.pack("<II", len(block), len(block)) + block for block in blocks)
    return b"TzR\x01" + framed + bytes(8), sum(map(len, blocks))


def data_of(store, *, packed=True):
    """Return the data of a snapshot of the store's present state, and the size of its rows if it is packed."""
    if packed:
        return packed_rows(sorted(stored_rows(store).items()))
    store.persist()
    return Path(store.folder.path, "data.mdb").read_bytes()[: store.space().file], 0


def snapshot_of(hosted, *, packed=True):
    """Return the manifest and the chunks of a snapshot of the replica's present state."""
    members = hosted.replica.membership_at(hosted.store.applied().position)
    return store_snapshot(hosted.store, hosted.partition_id, hosted.replica.replica, members, packed=packed)


def store_snapshot(store, partition, replica, members=UNKNOWN, *, packed=True):
    """Return the same for a store without a replica."""
    applied, (data, row_bytes) = store.applied(), data_of(store, packed=packed)
    chunks = [data[at : at + CHUNK_BYTES] for at in range(0, len(data), CHUNK_BYTES)]
    state = partition, replica, applied.position, applied.epoch, members.version
    checksums = tuple(map(crc32, chunks))
    return Manifest(*state, members.encode(), len(data), checksums, CHUNK_BYTES, store.encrypted, row_bytes), chunks


def keep_snapshot(disk, data, replica, manifest, chunks):
    """Durably give the node's folder `data` a snapshot that this replica keeps, and return the path of its data."""
    folder, name = f"{data}/snapshots", f"{manifest.partition:016x}-{replica:016x}-{manifest.position:016x}"
    name += "-e" * manifest.encrypted
    disk.make_directory(folder)
    disk.sync_directory(data)
    replace_file(disk, folder, f"{name}.data", b"".join(chunks))
    replace_file(disk, folder, f"{name}.manifest", encode_manifest(manifest))
    return f"{folder}/{name}.data"


def as_former_record(record):
    """Return a checkpoint's record in version 1, behind which 0.7.0 did not trim the log."""
    return layout.checked(b"\1" + layout.unchecked(record)[1:])


def unpack(generation, data, piece_bytes=CHUNK_BYTES):
    """Fill a generation from a snapshot's data, and open it."""
    unpacker = SnapshotUnpacker(generation, None)
    for at in range(0, len(data), piece_bytes):
        unpacker.write(data[at : at + piece_bytes])
    list(unpacker.finish())
    return generation.open()
