"""Slices of a partition's items and changes, in the form of the archive's rows. The slices raise CorruptItem."""

from __future__ import annotations

from contextlib import closing
from typing import Final

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.change import Change
from trizone.dynamo.checksum import crc32
from trizone.storagenode.state.changes.slices import has_change, read_changes
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows

SLICE_ITEMS = 512
SLICE_BYTES: Final = 384 << 10
"""A slice becomes one block of the archive, which a restore unpacks in one turn."""


def item_slice(store: StoreRows, start: bytes, size_max: int) -> storage_pb2.ArchiveRows:
    """Return the items from a row key on, until they reach `size_max` bytes."""
    rows, size, more = [], 0, False
    with closing(store.scan(start, b"")) as found:
        for key, stored in found:
            codec.verify(key, stored)
            rows.append((key, stored))
            size += len(stored)
            if more := len(rows) >= SLICE_ITEMS or size >= size_max:
                break
    data = msgspec.msgpack.encode(rows)
    return storage_pb2.ArchiveRows(rows=data, crc=crc32(data), more=more, last_key=rows[-1][0] if rows else b"")


def change_slice(store: StoreRows, after: int) -> storage_pb2.ArchiveRows:
    """The next changes above a log position."""
    found = read_changes(store, after)
    changes = (change for _, change in found.rows if isinstance(change, Change))
    rows = [(each.key, codec.stamp_milliseconds(each.clock), each.before, each.after) for each in changes]
    data = msgspec.msgpack.encode(rows)
    reply = storage_pb2.ArchiveRows(rows=data, crc=crc32(data), more=found.more, position=found.through)
    if found.rows:
        reply.mark = found.rows[-1][0]
        reply.mark_crc = _mark_crc(store, reply.mark)
    return reply


def continues(store: StoreRows, cursor: storage_pb2.ArchiveRead, kept_after: int) -> bool:
    """Whether the cursor's last change is also this log's last one up to that position.

    A change row has its write's time, so two copies of a cluster agree on it only if their logs agree up to it. The
    rows up to `kept_after` may be gone, but this log has their confirmation.
    """
    if cursor.mark > kept_after and cursor.mark_crc and cursor.mark_crc != _mark_crc(store, cursor.mark):
        return False
    return not (cursor.mark and has_change(store, max(cursor.mark, kept_after), cursor.after))


def _mark_crc(store: StoreRows, position: int) -> int:
    """Of the first change row at a position; 0 only if there is none."""
    with closing(store.rows(layout.change_key(position), layout.change_key(position + 1))) as rows:
        return next((crc32(row) or 1 for _, row in rows), 0)
