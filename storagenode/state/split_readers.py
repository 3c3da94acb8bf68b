"""What a split does to the readers of change rows.

The parent keeps its change rows, and its shards close. A child inherits each reader's position and backfill. That
position lies before the child's first entry, and the reader waits there until it has finished the parent.
"""

from __future__ import annotations

from dataclasses import replace

from trizone.dynamo.table import decode_table
from trizone.storagenode.state import stream_ranges, stream_shards
from trizone.storagenode.state.change_readers import ChangeReaders, ChangeSpan
from trizone.storagenode.storage.store import SCHEMA, Store, WriteBatch


def seal_readers(readers: ChangeReaders, position: int, time_ms: int, batch: WriteBatch) -> ChangeReaders:
    """The parent's readers after the split entry at `position`."""
    span = readers.span._replace(end=position, end_ms=time_ms)
    span.save(batch)
    return replace(readers, span=span, streams=stream_ranges.with_current(readers.streams, "", position, batch))


def inherit_readers(store: Store, parent: int, position: int, time_ms: int, batch: WriteBatch) -> None:
    """Start a child's changes after the split entry at `position`. `store` has the parent's named rows before it."""
    ChangeSpan(parent, position).save(batch)
    for label in stream_ranges.load_ranges(store):
        stream_shards.remove_all(label, store, batch)
        batch.meta[stream_ranges.stream_reader(label)] = None
    schema = store.meta(SCHEMA)
    if schema is not None and (stream := decode_table(schema).stream) is not None:
        stream_ranges.with_current({}, stream.label, position, batch)
        closed = stream_shards.newest_shard(store, stream.label)
        opened = max(time_ms, (closed or stream.enabled_ms) + 1)  # a child's id sorts after its parent's on any clock
        stream_shards.open_shard(stream.label, opened, closed, position, batch)
