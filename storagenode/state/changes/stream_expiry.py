"""Remembers each stream's last expired record, which tells a reader that has lost records from one that has not.

The trim position cannot tell that: it also passes the later records of its entry, and writes that have no record. So
the READ entry that trims a stream names the last record up to there, or the stream's start if there never was one.

Named row "expired LABEL", little endian: the trim position (8 bytes), and that record's position (8) and number (4),
or zeros. It stays when a partition forgets an ended stream, until the table no longer lists the stream.
"""

import struct
from collections.abc import Mapping
from contextlib import closing
from typing import Final

from trizone.dynamo.table import Table
from trizone.storagenode.state.changes.stream_ranges import StreamRange, StreamRanges, stream_reader
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

EXPIRED_ROW: Final = b"expired "
ANY_NUMBER: Final = (1 << 32) - 1
"""Stands for all records of a position."""

_ROW = struct.Struct("<QQI")


def last_expired(store: StoreRows, label: str, known: StreamRange | None) -> tuple[int, int]:
    """Return the position and number up to which a reader lacks records. `known` is None for a forgotten stream.

    After a trim that named no record, as those of older versions, any record up to the trim position may have existed.
    """
    value = store.meta(EXPIRED_ROW + label.encode())
    trimmed, position, number = (0, 0, 0) if value is None else _ROW.unpack(value)
    if known is not None and trimmed != known.trimmed:
        return known.trimmed, ANY_NUMBER
    if known is not None and not position:
        return known.first, ANY_NUMBER
    return position, number


def save(place: tuple[int, int], positions: Mapping[bytes, int], ranges: StreamRanges, batch: WriteBatch) -> None:
    """Record the last expired record of the stream that a READ entry trims. `ranges` are those before the entry."""
    for label, known in ranges.items():
        if (trimmed := positions.get(stream_reader(label), 0)) > known.trimmed:
            position, number = place if place[0] > known.first else (0, 0)
            batch.meta[EXPIRED_ROW + label.encode()] = _ROW.pack(trimmed, position, number)


def remove_unlisted(table: Table, store: StoreRows, batch: WriteBatch) -> None:
    """Remove the rows of the streams that the table no longer lists."""
    low = layout.meta_key(EXPIRED_ROW)
    with closing(store.rows(low, low + b"\xff")) as rows:
        names = {EXPIRED_ROW + key[len(low) :] for key, _ in rows}
    names.update(name for name in batch.meta if name.startswith(EXPIRED_ROW))
    listed = {EXPIRED_ROW + stream.label.encode() for stream in table.stored_streams}
    batch.meta.update(dict.fromkeys(sorted(names - listed)))
