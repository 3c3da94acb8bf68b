"""Writes and reads the frames of the log in its segment files. All calls block.

This is the disk side of `NodeLog`. Each flush writes one *frame*, a header and a batch of records, at a block boundary
of a numbered, preallocated file, a *segment*. A segment begins with a *checkpoint* of every partition's state. A full
one gets a *summary* file with its entries' locations, so that these can later be dropped from memory (*spilled*).

Trimmed segments become *spares*, which are reused with their old bytes still in them. A *reserve* of spares lets the
log go on when the disk is full. To get rid of old bytes, as after encrypting a table, the log starts a *fresh* segment.
"""

from array import array
from bisect import bisect_right
from contextlib import suppress
from functools import lru_cache
from typing import Final

from trizone.cluster.runtime.disk import FULL_ERRORS
from trizone.storagenode.core.log_errors import LogBroken, LogCorrupt, LogFull, LogTrimmed, LogUnreadable
from trizone.storagenode.log.batch import Batch
from trizone.storagenode.log.frames import (
    BLOCK,
    FRAME_HEADER_BYTES,
    align,
    body_is_whole,
    frame_header,
    parse_frame_header,
)
from trizone.storagenode.log.index import LogIndex
from trizone.storagenode.log.recovery import Scan
from trizone.storagenode.log.segments import Segments
from trizone.storagenode.log.summary import encode_summary, take_in_summary

CACHED_INDEXES: Final = 4
"""How many spilled segments keep their index after a read."""


class FrameFiles:
    """The log's frames on the disk, continued from what recovery has `found`.

    `segment` is being written, and is 0 in an empty log. `oldest` is the first one kept. `frames` maps each segment to
    the block numbers at which its frames begin; `NodeLog.written` adds those of new batches.
    """

    def __init__(self, segments: Segments, found: Scan) -> None:
        self.segment = found.segment
        self.oldest = min(found.frames, default=1)
        self.frames = found.frames
        self._segments = segments
        self._index = found.index
        self._end = found.end
        self._capacity = segments.file(found.segment).size() if found.segment else 0
        self._next_batch = found.next_batch
        self._broken: OSError | None = None
        self.index_of = lru_cache(CACHED_INDEXES)(self._read_index)
        self.wants_fresh = False
        self.fresh = 0
        """From this segment on, no file holds anything of an earlier segment. 0: that is not known of any."""

    @property
    def room(self) -> int:
        """The unused bytes of the segment that is being written."""
        return self._capacity - self._end

    def write(self, batch: Batch) -> None:
        """Write and sync a batch, and set its `place`. Raises LogFull, which allows a retry, or LogBroken for good."""
        if self._broken is not None:
            raise LogBroken("the log failed before") from self._broken
        body = b"".join(batch.chunks)
        try:
            if self.wants_fresh:
                self._segments.remove_spares()
                self._roll(len(body))
                self.fresh, self.wants_fresh = self.segment, False
            elif self._end + FRAME_HEADER_BYTES + len(body) > self._capacity:
                self._roll(len(body))
            batch.place = self._put_frame(body)
        except OSError as error:
            if self._broken is None and error.errno in FULL_ERRORS:
                raise LogFull(f"no room for {len(body)} bytes") from error
            self._broken = error
            raise LogBroken(f"the log cannot be written: {error}") from error

    def recycle(self) -> None:
        """Turn the segments before `oldest` into spares, but delete those before `fresh`. Raises LogBroken."""
        assert self.oldest <= self.segment, "the segment that is being written is never trimmed"
        try:
            for number in [number for number in self._segments.numbers if number < self.oldest]:
                self._segments.recycle(number, reuse=number >= self.fresh)
        except OSError as error:
            self._broken = error
            raise LogBroken(f"the log's folder cannot be written: {error}") from error

    def fill_reserve(self) -> None:
        """Allocate the missing spares, as far as the disk has room. Raises LogBroken."""
        try:
            self._segments.fill_reserve()
        except OSError as error:
            if error.errno not in FULL_ERRORS:
                self._broken = error
                raise LogBroken(f"the log's folder cannot be written: {error}") from error

    def _put_frame(self, body: bytes) -> tuple[int, int]:
        """Write the body, then the header, then sync. The frame counts as written only after the sync."""
        file = self._segments.file(self.segment)
        offset = self._end
        assert offset % BLOCK == 0, "a write never touches a block that holds durable bytes"
        assert offset + FRAME_HEADER_BYTES + len(body) <= self._capacity, "a frame ends within its segment"
        file.write_at(offset + FRAME_HEADER_BYTES, body)
        file.write_at(offset, frame_header(self.segment, self._next_batch, body))
        try:
            file.sync()
        except OSError as error:
            self._broken = error  # even for lack of space: the kernel may have dropped the pages
            raise
        self._end = align(offset + FRAME_HEADER_BYTES + len(body))
        self._next_batch += 1
        return self.segment, offset

    def _roll(self, length: int) -> None:
        """Start a new segment with a checkpoint of every partition and room for `length` more bytes."""
        checkpoint = self._index.checkpoint()
        number = self.segment + 1
        file = self._segments.create(
            number, align(align(FRAME_HEADER_BYTES + len(checkpoint)) + FRAME_HEADER_BYTES + length)
        )
        before = (self.segment, self._end, self._capacity)
        self.segment, self._end, self._capacity = number, 0, file.size()
        try:
            segment, offset = self._put_frame(checkpoint)
        except OSError:
            self.segment, self._end, self._capacity = before
            raise
        self.frames[segment] = array("I", [offset // BLOCK])
        if number - 1 in self.frames:
            summary = encode_summary(self._index, number - 1, self.frames[number - 1], self._next_batch - 1)
            self._segments.put_summary(number - 1, summary)
        self.fill_reserve()

    def rewrite_tail(self, found: Scan) -> None:
        """Rewrite and sync the last frame, which may not have reached the disk before the process was killed.

        Syncing alone is not enough: after a failed fsync the kernel marks the pages clean.
        """
        if found.last is None:
            return
        file = self._segments.file(found.segment)
        data = file.read_at(found.last_offset, found.last.size)
        try:
            file.write_at(found.last_offset, data)
            file.sync()
            self._segments.sync_names()
        except OSError as error:
            if error.errno in FULL_ERRORS:
                raise LogFull("no room to rewrite the log's tail") from error
            raise LogBroken(f"the log's tail cannot be made durable: {error}") from error

    def read(self, segment: int, offset: int) -> tuple[int, bytes]:
        """The start offset and verified body of the frame that holds the record at `offset`."""
        try:
            return self._read_body(segment, offset)
        except (LogCorrupt, OSError, KeyError) as error:
            if segment < self.oldest:  # it was trimmed while it was being read
                raise LogTrimmed(f"segment {segment:016x} is gone") from None
            if isinstance(error, OSError):
                raise LogUnreadable(segment, offset, f"the disk fails: {error}") from error
            raise

    def _read_index(self, segment: int) -> LogIndex:
        """Return the index of one full segment: from its summary, or else from its frames. Raises as `read` does."""
        index, summary = LogIndex(), None
        if (blocks := self.frames.get(segment)) is None:
            raise LogTrimmed(f"segment {segment:016x} is gone")
        with suppress(OSError):
            summary = take_in_summary(self._segments.summary(segment) or b"", segment, index)
        if summary is None or summary[0] != blocks:  # it is unusable, or lists other frames than the segment has
            index = LogIndex()
            for block in blocks:
                start, body = self.read(segment, block * BLOCK)
                index.replay(body, 0, len(body), segment, start)
        return index

    def _read_body(self, segment: int, offset: int) -> tuple[int, bytes]:
        blocks = self.frames[segment]
        frame_offset = blocks[bisect_right(blocks, offset // BLOCK) - 1] * BLOCK
        file = self._segments.file(segment)
        header = parse_frame_header(file.read_at(frame_offset, FRAME_HEADER_BYTES), 0, segment)
        if header is None:
            raise LogCorrupt(segment, frame_offset, "the header of a batch is damaged")
        body = file.read_at(frame_offset + FRAME_HEADER_BYTES, header.length)
        if not body_is_whole(body, 0, header):
            raise LogCorrupt(segment, frame_offset, f"batch {header.batch} is damaged")
        return frame_offset + FRAME_HEADER_BYTES, body
