"""Which of a partition's change rows belong to which stream of its table. Part of the applied state.

A stream starts after the entry that enabled it and ends at the entry that disabled it. Its rows are kept until they are
trimmed, even after its end. Then the partition forgets the stream.

A *change row* holds an item before and after the write at some log position, so a stream is a range of positions.
`readers.py` calls these functions while log entries are applied. Each that takes a `batch` returns the new ranges, and
also adds them to that batch for the store.
"""

import struct
from collections.abc import Collection, Mapping
from contextlib import closing
from typing import Final, NamedTuple

from trizone.dynamo.table import KINESIS_LABEL, Table
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

STREAM: Final = b"stream "
"""The prefix that, with a stream's label, names its row and its reader in READ entries."""

_RANGE = struct.Struct("<QQQ")


class StreamRange(NamedTuple):
    """Positions of the partition's log."""

    first: int
    """The entry that enabled the stream. Records lie above it."""
    end: int
    """The entry that disabled it, or 0 while it is enabled. Records lie below it."""
    trimmed: int
    """Records up to here are gone."""

    @property
    def is_gone(self) -> bool:
        """Whether it has ended and nothing is left of it."""
        return 0 < self.end <= self.trimmed


type StreamRanges = Mapping[str, StreamRange]
"""By the stream's label."""


def stream_reader(label: str) -> bytes:
    """The reader name under which entries record a stream's trim position."""
    return STREAM + label.encode()


def with_current(ranges: StreamRanges, current: Collection[str], position: int, batch: WriteBatch) -> StreamRanges:
    """Start the new streams among the labels `current` at `position`, and end all other open streams there."""
    changed = dict(ranges)
    for label, known in ranges.items():
        if label not in current and not known.end:
            changed[label] = known._replace(end=position)
    for label in current:
        changed.setdefault(label, StreamRange(position, 0, position))
    return _written(ranges, changed, batch)


def without_ended_destinations(ranges: StreamRanges, table: Table, batch: WriteBatch) -> StreamRanges:
    """Forget the streams of Kinesis destinations that the schema lacks. Nobody can read them any more."""
    stored = {stream.label for stream in table.stored_streams}
    kept = {label: known for label, known in ranges.items() if label in stored or not label.startswith(KINESIS_LABEL)}
    return _written(ranges, kept, batch)


def trimmed(ranges: StreamRanges, positions: Mapping[bytes, int], batch: WriteBatch) -> StreamRanges:
    """Advance the streams' trim positions, given by reader name, and forget those of which nothing is left."""
    changed = dict(ranges)
    for label, known in ranges.items():
        position = positions.get(stream_reader(label), 0)
        if position > known.trimmed:
            changed[label] = known._replace(trimmed=position)
        if changed[label].is_gone:
            del changed[label]
    return _written(ranges, changed, batch)


def load_ranges(store: StoreRows) -> StreamRanges:
    """Load the stream ranges from the store."""
    # These bounds enclose all names with the prefix `STREAM`.
    low, high = layout.meta_key(STREAM), layout.meta_key(STREAM[:-1] + bytes((STREAM[-1] + 1,)))
    with closing(store.rows(low, high)) as rows:
        return {key[len(low) :].decode(): StreamRange(*_RANGE.unpack(value)) for key, value in rows}


def _written(before: StreamRanges, after: dict[str, StreamRange], batch: WriteBatch) -> StreamRanges:
    """Add the rows of the ranges that differ to the batch, and return the new ranges."""
    if after == before:
        return before
    for label in before.keys() | after.keys():
        if before.get(label) != (known := after.get(label)):
            batch.meta[stream_reader(label)] = None if known is None else _RANGE.pack(*known)
    return after
