"""Continues a table's streams in the child of a split.

The earlier records and shards stay with the parent. But a child begins with a copy of the parent's metadata rows, so
`lineage.birth_batch` calls this module to replace those that describe streams. A shard's id is the time at which it
opened, in milliseconds, except that a stream's very first shard has the id 0.
"""

from trizone.dynamo.table import decode_table
from trizone.storagenode.state.changes import stream_expiry, stream_ranges, stream_shards
from trizone.storagenode.storage.store import SCHEMA, WriteBatch

_STREAM_ROWS = (stream_ranges.STREAM, stream_shards.SHARD_ROW, stream_shards.NEWEST_ROW, stream_expiry.EXPIRED_ROW)


def inherit_stream(batch: WriteBatch, position: int, wall_ms: int) -> None:
    """Open the child's first shards. `batch.meta` holds the parent's metadata rows before the split at `position`."""
    schema = batch.meta.get(SCHEMA)
    streams = [] if schema is None else decode_table(schema).open_streams
    # Note the parent's newest shard of each stream, and then delete all of its stream rows.
    parent_shards = [stream_shards.opened_in(batch, stream.label) for stream in streams]
    for name in batch.meta:
        if name.startswith(_STREAM_ROWS):
            batch.meta[name] = None
    for stream, parent_shard in zip(streams, parent_shards, strict=True):
        stream_ranges.with_current({}, [stream.label], position, batch)  # adds the row that starts the stream here
        # The new id sorts after its parent's on any clock. Shard 0 opened when the stream was enabled.
        child_shard = max(wall_ms, (parent_shard or stream.enabled_ms) + 1)
        stream_shards.open_shard(stream.label, child_shard, parent_shard, position, batch)
