"""Recovers the log when a node starts.

The log is a series of numbered files, the *segments*. Each flush has written one *frame*: a header and a numbered batch
of records. `NodeLog.open` calls `scan`, and then `cut_tail`.

Three rules classify an incomplete frame.

1. A frame is started only after its predecessor is durable. An incomplete frame followed by a valid one is therefore
   corruption. The next segment's first batch number shows where a segment ended.
2. Bodies are written first (`frames.py`), so only a power cut can leave a header without its body. This is a torn tail
   if it is the last frame and the machine crashed; otherwise it is corruption.
3. A missing header marks the end of the log.

Damage to the last frames can look like rule 2 or 3. The node tells them apart by its count of flushes, which it keeps
outside the log (`trizone.cluster.flush_counts`).

Full segments are indexed from their summaries (`summary.py`), and damage in them is detected on a later read. That
holds after a power cut too: a summary has a checksum, and is written only once its segment is durable.
"""

import struct
from array import array
from dataclasses import dataclass, field

from trizone.storagenode.core.log_errors import LogCorrupt
from trizone.storagenode.log.frames import (
    BLOCK,
    FRAME_HEADER_BYTES,
    MAGIC,
    FrameHeader,
    align,
    body_is_whole,
    parse_frame_header,
)
from trizone.storagenode.log.index import LogIndex, UnexpectedRecord
from trizone.storagenode.log.segments import Segments
from trizone.storagenode.log.summary import take_in_summary


@dataclass(frozen=True, slots=True)
class Torn:
    """An unfinished flush that a power cut left, and that was cut off."""

    segment: int
    offset: int


@dataclass(slots=True)
class Scan:
    """The result of scanning all segments."""

    index: LogIndex = field(default_factory=LogIndex)
    frames: dict[int, array[int]] = field(default_factory=dict)
    """Per segment the block numbers at which its frames begin."""
    segment: int = 0
    """The segment to append to; 0 if the log is empty."""
    end: int = 0
    """The offset in it at which the next frame goes."""
    next_batch: int = 1
    last: FrameHeader | None = None
    last_offset: int = 0
    torn: Torn | None = None
    bytes_read: int = 0

    @property
    def flushes(self) -> int:
        """All frames that the log has ever had, except the one that each segment and each start begins with."""
        return self.next_batch - 1 - self.segment - self.index.incarnation


def scan(segments: Segments, *, machine_crashed: bool) -> Scan:
    """Read every segment, and change nothing. Raises LogCorrupt."""
    found = Scan()
    numbers = list(segments.numbers)
    for number in numbers:
        if found.segment and number != found.segment + 1:
            raise LogCorrupt(found.segment + 1, 0, "the file is missing")
        found.index.spill(found.segment)  # frees the memory of older segments' locations
        if number != numbers[-1] and _scan_summary(segments, number, found):
            continue
        data = _read(segments, number)
        found.bytes_read += len(data)
        offset = _scan_segment(data, number, found)
        if offset == 0 and number != numbers[-1]:
            raise LogCorrupt(number, 0, f"batch {found.next_batch} is not whole")
        if _is_torn(data, number, offset, found, may_be_torn=machine_crashed and number == numbers[-1]):
            found.torn = Torn(number, offset)
        if offset:
            found.segment, found.end = number, offset
    return found


def cut_tail(segments: Segments, found: Scan) -> None:
    """Erase a torn frame. If the newest segment has no complete frame, it becomes a spare again."""
    if found.torn is not None:
        segments.erase(found.torn.segment, found.torn.offset, BLOCK)
    if segments.numbers and segments.numbers[-1] != found.segment:
        segments.recycle(segments.numbers[-1])


def _scan_summary(segments: Segments, number: int, found: Scan) -> bool:
    """Index a full segment from its summary. Its frames are verified when they are read."""
    header = parse_frame_header(segments.file(number).read_at(0, FRAME_HEADER_BYTES), 0, number)
    if header is None or (found.segment and header.batch != found.next_batch):
        return False
    summary = take_in_summary(segments.summary(number) or b"", number, found.index)
    if summary is None:
        return False
    found.frames[number], found.next_batch = summary
    found.segment, found.end, found.last = number, segments.file(number).size(), None
    return True


def _read(segments: Segments, number: int) -> bytes:
    file = segments.file(number)
    return file.read_at(0, file.size())


def _scan_segment(data: bytes, number: int, found: Scan) -> int:
    """Index a segment's complete frames. Returns the offset after the last one."""
    offset = 0
    blocks = array("I")
    while (header := parse_frame_header(data, offset, number)) is not None:
        if not found.segment and not blocks:  # the oldest frame that trimming has left may have any number
            found.next_batch = header.batch
        if header.batch != found.next_batch or not body_is_whole(data, offset + FRAME_HEADER_BYTES, header):
            break
        start = offset + FRAME_HEADER_BYTES
        try:
            found.index.replay(data, start, start + header.length, number)
        except (UnexpectedRecord, struct.error) as error:
            raise LogCorrupt(number, offset, str(error)) from error
        blocks.append(offset // BLOCK)
        found.last, found.last_offset = header, offset
        found.next_batch += 1
        offset = align(start + header.length)
    if blocks:
        found.frames[number] = blocks
    return offset


def _is_torn(data: bytes, number: int, offset: int, found: Scan, *, may_be_torn: bool) -> bool:
    """Whether an unfinished frame follows a segment's last whole one. Raises LogCorrupt if it once was finished."""
    if _later_frame(data, number, offset, found.next_batch):
        raise LogCorrupt(number, offset, f"batch {found.next_batch} is not whole, but later ones are there")
    header = parse_frame_header(data, offset, number)
    if header is None:
        return False
    if header.batch != found.next_batch:
        raise LogCorrupt(number, offset, f"batch {header.batch} stands where {found.next_batch} belongs")
    if not may_be_torn:
        raise LogCorrupt(number, offset, f"batch {header.batch} is not whole, and no power cut explains it")
    return True


def _later_frame(data: bytes, number: int, offset: int, batch: int) -> bool:
    """Whether a frame of this segment with at least this batch number begins after `offset`."""
    at = data.find(MAGIC, offset + 1)
    while at >= 0:
        if at % BLOCK == 0:
            header = parse_frame_header(data, at, number)
            if header is not None and header.batch >= batch:
                return True
        at = data.find(MAGIC, at + 1)
    return False
