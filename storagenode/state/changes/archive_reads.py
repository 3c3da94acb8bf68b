"""Reads a partition's items and changes for the archive, which holds backups, in small slices.

`feeds/archive_feed.py` calls these functions to answer the archiver. Reading a slice raises CorruptItem if a row is
damaged.

A cluster that was copied or rolled back reuses log positions for other writes. To detect that, each slice of changes
names its *mark*: the position and checksum of its last change. The archiver sends it back, and `continues` checks it.
"""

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


def item_slice(store: StoreRows, start: bytes, items_max: int) -> storage_pb2.ArchiveRows:
    """Return so many items from a row key on, or fewer if they reach `SLICE_BYTES`."""
    rows, size, more = [], 0, False
    with closing(store.scan(start, b"")) as found:
        for key, stored in found:
            codec.opened(key, stored)  # verifies it
            rows.append((key, stored))
            size += len(stored)
            if more := len(rows) >= items_max or size >= SLICE_BYTES:
                break
    data = msgspec.msgpack.encode(rows)
    return storage_pb2.ArchiveRows(rows=data, crc=crc32(data), more=more, last_key=rows[-1][0] if rows else b"")


def change_slice(store: StoreRows, after: int) -> storage_pb2.ArchiveRows:
    """Return the next changes above a log position, without the rows that only drive backfills."""
    found = read_changes(store, after)
    changes = (change for _, change in found.rows if isinstance(change, Change))
    rows = [(each.key, codec.stamp_milliseconds(each.clock), each.before, each.after) for each in changes]
    data = msgspec.msgpack.encode(rows)
    reply = storage_pb2.ArchiveRows(rows=data, crc=crc32(data), more=found.more, position=found.through)
    if found.rows:
        reply.mark = found.rows[-1][0]  # each row is (position, change)
        reply.mark_crc = _mark_crc(store, reply.mark)
    return reply


def continues(store: StoreRows, cursor: storage_pb2.ArchiveRead, kept_after: int) -> bool:
    """Return whether the archiver, which has read up to `cursor.after`, has read this log and not a diverged copy.

    The change at the cursor's mark must have the same checksum here, and no other may follow it up to `cursor.after`.
    A mark or checksum of 0 is absent, and is not checked.

    A change row has its write's time, so two copies of a cluster agree on it only if their logs agree up to it. The
    rows up to `kept_after` may be gone. They need no check, since this log records that the archiver confirmed them.
    """
    if cursor.mark > kept_after and cursor.mark_crc and cursor.mark_crc != _mark_crc(store, cursor.mark):
        return False
    return not (cursor.mark and has_change(store, max(cursor.mark, kept_after), cursor.after))


def _mark_crc(store: StoreRows, position: int) -> int:
    """Return the checksum of the first change row at a position; 0 only if there is none."""
    with closing(store.rows(layout.change_key(position), layout.change_key(position + 1))) as rows:
        return next((crc32(row) or 1 for _, row in rows), 0)
