"""Slices of a partition's items and changes, in the form of the archive's rows. Both functions raise CorruptItem."""

from __future__ import annotations

from contextlib import closing
from typing import Final

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.change import Change
from trizone.dynamo.checksum import crc32
from trizone.storagenode.state.change_slices import read_changes
from trizone.storagenode.storage.store import Store

SLICE_ITEMS = 512
SLICE_BYTES: Final = 128 << 10


def item_slice(store: Store, start: bytes) -> storage_pb2.ArchiveRows:
    """The next items from a row key on."""
    rows, size, more = [], 0, False
    with closing(store.scan(start, b"")) as found:
        for key, stored in found:
            codec.verify(key, stored)
            rows.append((key, stored))
            size += len(stored)
            if more := len(rows) >= SLICE_ITEMS or size >= SLICE_BYTES:
                break
    data = msgspec.msgpack.encode(rows)
    return storage_pb2.ArchiveRows(rows=data, crc=crc32(data), more=more, last_key=rows[-1][0] if rows else b"")


def change_slice(store: Store, after: int) -> storage_pb2.ArchiveRows:
    """The next changes above a log position."""
    found = read_changes(store, after)
    changes = (change for _, change in found.rows if isinstance(change, Change))
    rows = [(each.key, codec.stamp_milliseconds(each.clock), each.before, each.after) for each in changes]
    data = msgspec.msgpack.encode(rows)
    return storage_pb2.ArchiveRows(rows=data, crc=crc32(data), more=found.more, position=found.through)
