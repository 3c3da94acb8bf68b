"""The log of a node: everything that its replicas must not forget, in one sequence, one fdatasync per batch.

Appends only queue records. The flusher then calls `take`, `write` and `written` for each batch, which becomes one
*frame* in a numbered file, a *segment*. Trimmed segments are reused as *spares*, and a *reserve* of spares lets the log
go on for a while on a full disk.

Who may call what: `append_*`, `pending`, `take` and `written` belong to the event loop and never block. `write`,
`read`, `fill_reserve`, `recycle` and `open` block and belong in threads; of `write`, `fill_reserve` and `recycle` one
runs at a time, and `written` follows a `write` before the next one begins. `forget_before` belongs to the event loop,
between `written` and the next `write`.
"""

import threading
from array import array
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import accumulate
from typing import Final

from trizone.cluster.runtime.disk import Disk
from trizone.replication.effects import HardState
from trizone.replication.messages import Entry
from trizone.storagenode.core.log_errors import LogCorrupt, LogTrimmed
from trizone.storagenode.log import records
from trizone.storagenode.log.batch import NOT_WRITTEN, Batch, FlushQueue
from trizone.storagenode.log.frame_files import FrameFiles
from trizone.storagenode.log.frames import BLOCK, FRAME_HEADER_BYTES
from trizone.storagenode.log.index import LocalReplica, is_consecutive, location, segment_and_offset
from trizone.storagenode.log.records import HEADER, HEADER_BYTES, frame_entries
from trizone.storagenode.log.recovery import Scan, Torn, cut_tail, scan
from trizone.storagenode.log.segments import Segments

SEGMENT_BYTES: Final = 64 << 20
RESERVE_SEGMENTS: Final = 1
BATCH_BYTES_MAX: Final = 4 << 20
"""A larger single append goes alone. Bounds what a reader of one entry must check."""


@dataclass(frozen=True, slots=True)
class RecoveredReplica:
    """One partition replica as the log knew it."""

    partition: int
    replica: int
    memberships: tuple[tuple[int, bytes], ...]
    """Ascending (position after which it is in force, membership). The first is the log's base membership."""
    hard_state: HardState
    snapshot_epoch: int
    snapshot_position: int
    """How far the log records that the store's checkpoint covers it. Raft calls any such state a *snapshot*."""
    first_position: int
    """The oldest position that can be read; above `last_position` if there is none."""
    last_position: int
    epochs: tuple[tuple[int, int], ...]
    """(epoch, its first position in the log), both rising; the entries of an epoch go on to the next one's first."""
    base_epoch: int = 0
    """The epoch of the entry before `first_position`, or 0 if that is not known."""


@dataclass(frozen=True, slots=True)
class Recovered:
    """What the log held when it was opened."""

    replicas: dict[int, RecoveredReplica]
    """By partition."""
    incarnation: int
    """This start's number, already durable: one more than at the last start."""
    torn: Torn | None
    """The unfinished flush that a power cut left, which was cut off."""
    bytes_read: int
    flushes: int
    """How many batches were ever written, apart from those of starts."""


@dataclass(slots=True)
class _Opened:
    """A local replica's state according to all appended records, including unflushed ones."""

    replica: int
    last: int
    snapshot: int = 0
    hard_state: HardState = HardState(0, 0)  # noqa: RUF009


class NodeLog:
    """One node's log. Made by `open`."""

    def __init__(self, segments: Segments, found: Scan) -> None:
        self._segments = segments
        self._index = found.index
        self._files = FrameFiles(segments, found)
        self._waiting = FlushQueue()
        self._batch_bytes_max = _batch_bytes_max(segments)
        self._opened = {
            partition: _Opened(replica.replica, replica.positions.last, replica.snapshot_position, replica.hard_state)
            for partition, replica in found.index.replicas.items()
        }
        self._indexing = threading.Lock()
        self._appended: dict[int, int] = {}
        self._appended_before: dict[int, int] = {}  # its value when the current segment began
        self._in_full_segments: dict[int, dict[int, int]] = {}  # by segment, what each partition appended to it
        self._batches_taken = self._batches_indexed = 0
        self._half_read: tuple[int, int, bytes] | None = None  # a frame above the usual size: segment, start, body

    @classmethod
    def open(
        cls,
        disk: Disk,
        directory: str,
        *,
        machine_crashed: bool,
        segment_bytes: int = SEGMENT_BYTES,
        reserve_segments: int = RESERVE_SEGMENTS,
        before_writing: Callable[[int], None] = lambda _: None,
    ) -> tuple[NodeLog, Recovered]:
        """Read the log back, make its tail durable and count this start.

        `machine_crashed`: the machine went down without a clean stop (`storagenode.storage.stop_files`).
        `segment_bytes` is the size up to which segments grow.
        `before_writing` gets the count of flushes while the files are unchanged, and may refuse the log.

        Raises LogCorrupt, LogFull, LogBroken, and OSError if files cannot be read.
        """
        if segment_bytes % BLOCK:
            raise ValueError(f"a segment is a multiple of {BLOCK} bytes")
        segments = Segments(disk, directory, segment_bytes, reserve_segments)
        try:
            found = scan(segments, machine_crashed=machine_crashed)
            before_writing(flushes := found.flushes)
            cut_tail(segments, found)
            log = cls(segments, found)
            log._files.rewrite_tail(found)
            log._waiting.add_record(records.INCARNATION, 0, found.index.incarnation + 1, 0)
            log.write(batch := log.take())
            log.written(batch)
            if segments.low:
                log.fill_reserve()
        except BaseException:
            segments.close()
            raise
        replicas = {partition: _recovered(partition, replica) for partition, replica in found.index.replicas.items()}
        return log, Recovered(replicas, log._index.incarnation, found.torn, found.bytes_read, flushes)

    # Appending: cheap, on the event loop.

    def open_partition(self, partition: int, replica: int) -> None:
        """Record that this node holds `replica` of `partition`. What the log held of another replica of it is void."""
        if partition not in self._opened or self._opened[partition].replica != replica:
            self._opened[partition] = _Opened(replica, 0)
        self._waiting.add_record(records.PARTITION_OPENED, partition, replica, 0)

    def drop_partition(self, partition: int, replica: int) -> None:
        """This node no longer holds `replica` of `partition`. Raises KeyError if it holds another one or none."""
        if self._opened[partition].replica != replica:
            raise KeyError(partition)
        del self._opened[partition]
        self._waiting.add_record(records.PARTITION_DROPPED, partition, replica, 0)

    def append_entries(self, partition: int, entries: Sequence[Entry], framed: bytes | None = None) -> None:
        """Queue entries with consecutive positions; positions already in the log are replaced, with all after them.

        `framed`: `frame_entries(partition, entries)`, if the caller has it (a follower received it). Raises KeyError
        for a partition that was not opened, ValueError for positions that leave a hole or that a checkpoint covers.
        """
        opened = self._opened[partition]
        if not entries:
            return
        if entries[0].position <= opened.snapshot:
            raise ValueError(f"a snapshot covers partition {partition} up to {opened.snapshot}: that never changes")
        if entries[0].position > opened.last + 1 or (len(entries) > 1 and not is_consecutive(entries)):
            raise ValueError(f"entries of partition {partition} leave a hole after position {opened.last}")
        assert entries[0].epoch <= entries[-1].epoch, "epochs rise with positions"
        data = frame_entries(partition, entries) if framed is None else framed
        if len(data) > self._batch_bytes_max and len(entries) > 1:
            half = len(entries) // 2
            self.append_entries(partition, entries[:half])
            self.append_entries(partition, entries[half:])
            return
        opened.last = entries[-1].position
        self._waiting.add(data, (partition, entries))

    def rewrite_entries(self, partition: int, entries: Sequence[Entry]) -> None:
        """Queue a partition's last entries again, unchanged, so that the segments that hold them now can be trimmed.

        They go into one frame whatever their size, since the first of them voids all later ones.
        """
        assert entries[-1].position == self._opened[partition].last, "no entry is lost"
        self._waiting.add(frame_entries(partition, entries), (partition, entries))

    def append_hard_state(self, partition: int, state: HardState) -> None:
        """Queue the latest epoch and vote. Raises KeyError for a partition that was not opened."""
        opened = self._opened[partition]
        before, opened.hard_state = opened.hard_state, state
        assert state.epoch >= before.epoch, "a replica's epoch never decreases"
        assert state.epoch > before.epoch or before.vote in (0, state.vote), "a replica votes once in an epoch"
        self._waiting.add_record(records.HARD_STATE, partition, state.epoch, state.vote)

    def append_membership(self, partition: int, position: int, membership: bytes) -> None:
        """Queue an encoded Raft membership that is in force after `position`, and that no log entry holds.

        Raises KeyError for a partition that was not opened.
        """
        replica = self._opened[partition].replica
        self._waiting.add_record(records.MEMBERSHIP_AT, partition, replica, position, membership)

    def append_snapshot(self, partition: int, epoch: int, position: int) -> None:
        """Record that a checkpoint covers the log up to `position`. If that is beyond its end, it restarts there."""
        opened = self._opened[partition]
        opened.last = max(opened.last, position)
        opened.snapshot = max(opened.snapshot, position)
        self._waiting.add_record(records.SNAPSHOT, partition, epoch, position)

    def restart_partition(self, partition: int, epoch: int, position: int) -> None:
        """Record that a durable state from elsewhere, at `position`, replaces all entries, even the later ones."""
        opened = self._opened[partition]
        opened.last = opened.snapshot = position
        self._waiting.add_record(records.RESTARTED, partition, epoch, position)

    def pending(self) -> bool:
        """Whether anything waits for a flush."""
        return bool(self._waiting)

    @property
    def pending_bytes(self) -> int:
        """The number of unflushed bytes."""
        return self._waiting.size

    # Flushing.

    def take(self) -> Batch:
        """Dequeue up to 4 MiB for the next flush. Call only while something is pending."""
        assert self._waiting, "a batch is never empty"
        batch = self._waiting.take(self._batch_bytes_max)
        batch.number = self._batches_taken = self._batches_taken + 1
        return batch

    def write(self, batch: Batch) -> None:
        """Write a batch and make it durable; blocks.

        Raises LogFull when there is no room: the same batch may be written again later, and must be before any other.
        Raises LogBroken when a write or sync failed, and ever after.
        """
        assert batch.number == self._batches_indexed + 1, "a new segment's checkpoint needs all earlier batches indexed"
        assert batch.place == NOT_WRITTEN, "a batch is written once"
        self._files.write(batch)

    def written(self, batch: Batch) -> None:
        """Take note, on the event loop, that a batch is durable: its entries can be read from now on."""
        assert batch.place != NOT_WRITTEN, "only a durable batch is indexed"
        assert batch.number == self._batches_indexed + 1, "batches are indexed once, in order"
        self._batches_indexed += 1
        segment, offset = batch.place
        blocks = self._files.frames[segment]
        assert blocks[-1] < offset // BLOCK, "a frame follows the previous one"
        blocks.append(offset // BLOCK)
        with self._indexing:
            if len(blocks) == 2:  # a new segment: it has only its opening checkpoint and this frame
                self._index.spill(segment)  # frees the memory of older segments' locations
                self._batch_bytes_max = _batch_bytes_max(self._segments)
                self._in_full_segments[segment - 1] = self._in_current_segment()
                self._appended_before = dict(self._appended)
            self._put(batch, location(segment, offset + FRAME_HEADER_BYTES))
        # If all is flushed and the last append was a pair (partition, entries), cross-check that partition.
        if not self._waiting and batch.number == self._batches_taken and len(last := batch.puts[-1]) == 2:
            assert self.last_position(last[0]) == self._opened[last[0]].last, "the index ends where the appends did"

    def _put(self, batch: Batch, place: int) -> None:
        """Index a batch whose first record is at this location."""
        for chunk, put in zip(batch.chunks, batch.puts, strict=True):
            if len(put) == 2:  # entries; any other record is (type, partition, a, b, payload)
                partition, entries = put
                end = self._index.put_entries(partition, entries, place)
                assert end == place + len(chunk), "the index and the written bytes agree on each entry's size"
                self._appended[partition] = self._appended.get(partition, 0) + len(chunk)
            else:
                self._index.put_record(*put)
                if put[0] == records.PARTITION_DROPPED:
                    self._appended.pop(put[1], None)
                    self._appended_before.pop(put[1], None)
            place += len(chunk)

    # Reading.

    def first_position(self, partition: int) -> int:
        """The oldest position that can be read. Raises KeyError for a partition that is not here."""
        return self._index.replicas[partition].positions.first

    def last_position(self, partition: int) -> int:
        """The last durable position; below the first one if there is none. Raises KeyError likewise."""
        return self._index.replicas[partition].positions.last

    def read(
        self, partition: int, first_position: int, bytes_max: int, *, up_to_damage: bool = False
    ) -> tuple[Entry, ...]:
        """Read durable entries from a position on: up to `bytes_max` bytes, but at least one if any exists. Blocks.

        Raises LogTrimmed if the position was trimmed or the partition is absent by the time of the read, LogCorrupt on
        a checksum mismatch, and LogUnreadable on a disk error. With `up_to_damage`, the last two are raised only if
        no entry precedes the damage.
        """
        entries: list[Entry] = []
        room, locations, at = bytes_max, array("Q"), 0
        while True:  # once for each frame
            if at >= len(locations):
                locations, at = self._locations(partition, first_position + len(entries))
                if at >= len(locations):
                    return tuple(entries)
            segment, offset = segment_and_offset(locations[at])
            try:
                start, body = self._frame_at(segment, offset)
            except LogCorrupt:
                if not (entries and up_to_damage):
                    raise
                return tuple(entries)
            while True:  # once for each of the partition's entries in this frame
                entry = _entry_at(body, offset - start, partition, first_position + len(entries))
                if entry is None or (entries and len(entry.payload) + HEADER_BYTES > room):
                    return tuple(entries)
                entries.append(entry)
                room -= len(entry.payload) + HEADER_BYTES
                at += 1
                if offset + HEADER_BYTES + len(entry.payload) == start + len(body) and len(body) > BATCH_BYTES_MAX:
                    self._half_read = None
                if room <= 0:
                    return tuple(entries)
                if at >= len(locations):
                    break
                next_segment, offset = segment_and_offset(locations[at])
                if next_segment != segment or not start <= offset < start + len(body):
                    break

    def _frame_at(self, segment: int, offset: int) -> tuple[int, bytes]:
        """Return the start and verified body of a record's frame. Raises as `read`.

        One of `rewrite_entries` can be far larger than a read, so it is kept until its end is read or it is trimmed.
        """
        if (kept := self._half_read) is not None and kept[0] == segment and 0 <= offset - kept[1] < len(kept[2]):
            return kept[1:]
        start, body = self._files.read(segment, offset)
        if len(body) > BATCH_BYTES_MAX:
            self._half_read = segment, start, body
        return start, body

    def _locations(self, partition: int, position: int) -> tuple[array[int], int]:
        """Return consecutive locations of a partition, and the place of `position` among them. Raises as `read`."""
        replica = self._index.replicas.get(partition)
        if replica is None:
            raise LogTrimmed(f"nothing of partition {partition} is here")
        positions = replica.positions
        with self._indexing:
            if position < positions.first:
                raise LogTrimmed(f"partition {partition} begins at {positions.first}, not {position}")
            if position >= positions.located:
                return positions.locations, position - positions.located
            # Locations before `located` are no longer in memory, so load those of the position's segment.
            segment, end = positions.spilled_run(position)
        there = self._files.index_of(segment).replicas[partition].positions
        return there.locations[position - there.first : end - there.first], 0

    def check(self, segment: int, number: int, bytes_max: int) -> tuple[int, int]:
        """Verify a full segment from the given batch on, up to about the given number of bytes. Blocks.

        Returns the next batch number (0 after the last) and the bytes verified. Raises the same errors as `read`.
        """
        blocks = self._files.frames.get(segment, array("I"))
        size = 0
        while number < len(blocks) and size < bytes_max:
            _, body = self._files.read(segment, blocks[number] * BLOCK)
            size += len(body)
            number += 1
        return (number if number < len(blocks) else 0), size

    # Trimming.

    @property
    def oldest_segment(self) -> int:
        """The first segment that is kept."""
        return self._files.oldest

    @property
    def current_segment(self) -> int:
        """The segment that is written to. It is never trimmed."""
        return self._files.segment

    def appended_bytes(self, partition: int) -> int:
        """What the partition's entries added to the log since it was opened, as written."""
        return self._appended.get(partition, 0)

    def kept_bytes(self) -> Counter[int]:
        """Return by partition the part of `appended_bytes` that the log still holds."""
        kept = Counter(self._in_current_segment())
        for appended in list(self._in_full_segments.values()):
            kept.update(appended)
        return kept

    def _in_current_segment(self) -> dict[int, int]:
        before = self._appended_before
        return {each: added for each, size in self._appended.items() if (added := size - before.get(each, 0))}

    def snapshot_position(self, partition: int) -> int:
        """How far a checkpoint covers a partition, by the log's record. Raises KeyError for an unknown partition."""
        return 0 if self._is_unwritten(partition) else self._index.replicas[partition].snapshot_position

    def segment_needed(self, partition: int, position: int) -> int | None:
        """The oldest segment with an entry at or after `position`; None if there is none. Raises KeyError likewise."""
        return None if self._is_unwritten(partition) else self._index.replicas[partition].positions.segment_of(position)

    def _is_unwritten(self, partition: int) -> bool:
        """Return whether a partition's opening still waits for its flush. A replica may be in use before that."""
        return partition not in self._index.replicas and partition in self._opened

    def knows(self, partition: int) -> bool:
        """Whether the log has a durable record of a replica of this partition."""
        return partition in self._index.replicas

    def partitions(self) -> list[int]:
        """Every partition that the log knows here."""
        return list(self._index.replicas)

    def forget_before(self, segment: int) -> dict[int, int]:
        """Drop older segments from the index. Returns the new first position of each affected partition.

        Each segment begins with the state of every partition, so no state is lost. The caller must ensure that
        checkpoints cover the entries. `recycle` releases the files.
        """
        segment = min(segment, self._files.segment)
        trimmed: dict[int, int] = {}
        if (kept := self._half_read) is not None and kept[0] < segment:
            self._half_read = None
        with self._indexing:
            self._files.oldest = max(self._files.oldest, segment)
            for partition, replica in self._index.replicas.items():
                if replica.positions.forget_before(location(segment, 0)):
                    assert replica.positions.first <= replica.snapshot_position + 1, "only covered entries go"
                    trimmed[partition] = replica.positions.first
            for number in [number for number in self._files.frames if number < segment]:
                del self._files.frames[number]
            self._in_full_segments = {at: each for at, each in self._in_full_segments.items() if at >= segment}
        return trimmed

    def recycle(self) -> None:
        """Turn the files of trimmed segments into spares, oldest first. Blocks. Raises LogBroken."""
        self._files.recycle()

    def begin_afresh(self) -> None:
        """Have the next flush start a segment in a new file. Earlier segments are then deleted, not reused.

        A reused file keeps its old bytes, which must not stay on the disk once tables are encrypted.
        """
        self._files.wants_fresh = True
        # This record changes nothing, but causes that flush.
        self._waiting.add_record(records.INCARNATION, 0, self._index.incarnation, 0)

    @property
    def is_fresh(self) -> bool:
        """Whether this process has called `begin_afresh`, and no file holds anything from before the last call."""
        return 0 < self._files.fresh <= self._segments.numbers[0]

    # Disk space and lifecycle.

    @property
    def low_on_space(self) -> bool:
        """Whether the reserve is not whole: growing writes should be refused until `fill_reserve` succeeded."""
        return self._segments.low

    @property
    def allocated_room(self) -> int:
        """About the size of the largest frame that needs no more of the disk, after those that are pending."""
        return max(self._files.room, self._segments.next_bytes if self._segments.spares else 0) - self.pending_bytes

    @property
    def size(self) -> int:
        """Bytes that the log takes on the disk, spares included."""
        return self._segments.size

    def segment_offsets(self) -> dict[int, int]:
        """Return for each kept segment the bytes of the kept ones before it."""
        numbers = range(self.oldest_segment, self.current_segment + 1)
        return dict(zip(numbers, accumulate(map(self._segments.size_of, numbers), initial=0), strict=False))

    @property
    def new_segment_bytes(self) -> int:
        """The size that a new segment would get now."""
        return self._segments.new_bytes

    def note_stored_bytes(self, size: int) -> None:
        """Record the size of the node's stores, with which segments grow too."""
        self._segments.stored_bytes = size

    def fill_reserve(self) -> None:
        """Try to allocate what the reserve lacks; blocks. Look at `low_on_space` for the outcome."""
        self._files.fill_reserve()

    def close(self) -> None:
        """Close the files. What was not written is lost."""
        self._segments.close()


def _batch_bytes_max(segments: Segments) -> int:
    """Return a size of which several batches fit into the next segment, since a full disk cannot enlarge that."""
    return min(BATCH_BYTES_MAX, segments.next_bytes // 4)


def _entry_at(body: bytes, offset: int, partition: int, position: int) -> Entry | None:
    """The entry at an offset of a verified body, or None if it was replaced during the read."""
    length, record_type, kind, _, owner, epoch, found = HEADER.unpack_from(body, offset)
    if record_type != records.ENTRY or owner != partition or found != position:
        return None
    start = offset + HEADER_BYTES
    return Entry(epoch, position, body[start : start + length], kind)


def _recovered(partition: int, replica: LocalReplica) -> RecoveredReplica:
    positions = replica.positions
    return RecoveredReplica(
        partition=partition,
        replica=replica.replica,
        memberships=tuple(positions.memberships),
        hard_state=replica.hard_state,
        snapshot_epoch=replica.snapshot_epoch,
        snapshot_position=replica.snapshot_position,
        first_position=positions.first,
        last_position=positions.last,
        epochs=tuple(positions.epochs),
        base_epoch=positions.base_epoch,
    )
