"""A stream as a reader of change rows. Clients read it through routers, so only retention moves its position."""

from __future__ import annotations

from trizone.storagenode.feeds.feed import Feed
from trizone.storagenode.state.changes.stream_shards import newest_shard
from trizone.storagenode.state.changes.streams import stream_of, trimmed_before
from trizone.storagenode.state.commands.indexes import encode_read


class StreamTrimming(Feed):
    """Trims one stream of one partition."""

    def expire(self, before_ms: int) -> bytes | None:
        """The entry that trims the records written before this time."""
        known = self.hosted.partition.readers.streams[self.reader.id]
        position = trimmed_before(self.hosted.store, known, before_ms, keep=self._lists_shards(before_ms))
        return encode_read({self.reader.name: position}) if position else None

    def _lists_shards(self, before_ms: int) -> bool:
        """Whether a stream that has ended here has shards that readers must still find, even if they are empty."""
        readers = self.hosted.partition.readers
        if 0 < readers.span.end == readers.streams[self.reader.id].end:
            return readers.span.end_ms > before_ms
        schema, label = self.hosted.partition.applied_schema, self.reader.id
        stream = None if schema is None else stream_of(schema, label)
        return (
            stream is not None and stream.disabled * 1000 > before_ms and bool(newest_shard(self.hosted.store, label))
        )
