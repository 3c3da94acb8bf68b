"""Continues a table's streams in the child of a split. The earlier records and shards stay with the sealed parent."""

from __future__ import annotations

from trizone.dynamo.table import decode_table
from trizone.storagenode.state.changes import stream_ranges, stream_shards
from trizone.storagenode.storage.store import SCHEMA, WriteBatch


def inherit_stream(batch: WriteBatch, position: int, wall_ms: int) -> None:
    """Open the child's first shards. `batch` holds all of the parent's named rows before the split at `position`."""
    schema = batch.meta.get(SCHEMA)
    streams = [] if schema is None else decode_table(schema).open_streams
    parents = [stream_shards.opened_in(batch, stream.label) for stream in streams]
    for name in batch.meta:
        if name.startswith((stream_ranges.STREAM, stream_shards.SHARD_ROW, stream_shards.NEWEST_ROW)):
            batch.meta[name] = None
    for stream, closed in zip(streams, parents, strict=True):
        stream_ranges.with_current({}, [stream.label], position, batch)
        opened = max(wall_ms, (closed or stream.enabled_ms) + 1)  # a child's id sorts after its parent's on any clock
        stream_shards.open_shard(stream.label, opened, closed, position, batch)
