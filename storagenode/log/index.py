"""The log's in-memory index: each local partition's latest state and the locations of its entries.

Recovery and normal writing index the same records, so a restart reproduces the state before it. A *segment* is one
numbered file of the log. Every record has two numbers, `a` and `b`, whose meaning depends on its type (`records.py`).

A location, or `place`, is one 64-bit number: segment << 32 | byte offset of the record in the segment.

The log may be as large as the node's data, so only the locations in its newest segments stay in memory. Of the older,
*spilled* entries the index knows just the segment, whose summary has their locations (`frame_files.py`).
"""

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from trizone.replication.effects import HardState
from trizone.replication.messages import MEMBERSHIP, Entry
from trizone.storagenode.log import records
from trizone.storagenode.log.records import HEADER_BYTES, frame_record

INDEXED_SEGMENTS: Final = 2
"""How many full segments keep their locations in memory."""
_OFFSET_BITS: Final = 32
_OFFSET_MASK: Final = (1 << _OFFSET_BITS) - 1


def location(segment: int, offset: int) -> int:
    """Where a record begins, as one number."""
    return segment << _OFFSET_BITS | offset


def segment_and_offset(place: int) -> tuple[int, int]:
    """The two halves of a location."""
    return place >> _OFFSET_BITS, place & _OFFSET_MASK


class UnexpectedRecord(ValueError):  # noqa: N818
    """A record that cannot follow what the log holds: a hole in positions, or an unknown partition."""


class Positions:
    """The entries of one partition: consecutive positions, their locations, and the spans of their epochs."""

    __slots__ = ("_epoch", "base_epoch", "epochs", "first", "located", "locations", "memberships", "next", "spilled")

    def __init__(self) -> None:
        self.memberships: list[tuple[int, bytes]] = []
        """(position after which it is in force, membership), rising; the first may lie before `first`."""
        self.restart(1)

    def restart(self, first: int) -> None:
        """Forget all entries; the next one will be `first`."""
        self.first = first
        self.base_epoch = 0
        """The epoch of the entry before `first`, or 0 if that is not known."""
        self.next = first
        self.located = first
        """The first position in `locations`. Those from `first` up to it are spilled."""
        self.locations = array("Q")
        self.spilled = (array("Q"), array("I"))
        """The first position in each segment that has spilled entries, and those segments."""
        self.epochs: list[tuple[int, int]] = []
        """(epoch, its first position here), both rising."""
        self._epoch = -1  # of the last entry; -1 if there is none
        self._void_memberships(first)

    @property
    def last(self) -> int:
        """The last position, or the one before `first` if there is none."""
        return self.next - 1

    def put(self, position: int, epoch: int, place: int) -> None:
        """Add an entry; one at a position already held replaces that and all after it."""
        if position != self.next or epoch != self._epoch:
            self._turn(position, epoch)
        self.locations.append(place)
        self.next = position + 1

    def put_membership(self, position: int, membership: bytes) -> None:
        """Record the membership in force after a position, discarding any at or after that position."""
        self._void_memberships(position)
        self.memberships.append((position, membership))

    def _void_memberships(self, position: int) -> None:
        while self.memberships and self.memberships[-1][0] >= position:
            self.memberships.pop()

    def forget_before(self, place: int) -> bool:
        """Drop the entries before the start of a segment, and return whether there were any.

        Locations rise with positions. This allocates a new array, so concurrent readers can keep using the old one.
        """
        self.spill_before(place)
        starts, segments = self.spilled
        if (count := bisect_left(segments, segment_and_offset(place)[0])) == 0:
            return False
        first = starts[count] if count < len(starts) else self.located
        self.first, self.base_epoch = first, self.epoch_before(first)
        self.spilled = starts[count:], segments[count:]
        self.epochs = self.epochs_from(self.first)
        if self.first == self.next:
            self._epoch = -1
        # Of the memberships before `first`, keep the last: it is still in force.
        while len(self.memberships) > 1 and self.memberships[1][0] < self.first:
            del self.memberships[0]
        return True

    def spill_before(self, place: int) -> None:
        """Spill the entries before `place`, the start of a segment: drop their locations, and note their segments."""
        locations, (starts, segments), at = self.locations, self.spilled, 0
        while at < len(locations) and locations[at] < place:
            segment, _ = segment_and_offset(locations[at])
            starts.append(self.located + at)
            segments.append(segment)
            at = bisect_left(locations, location(segment + 1, 0))
        if at:
            self.located, self.locations = self.located + at, locations[at:]

    def spilled_run(self, position: int) -> tuple[int, int]:
        """Return the segment of a spilled position, and the position after the last one that it holds."""
        starts, segments = self.spilled
        at = bisect_right(starts, position)
        return segments[at - 1], starts[at] if at < len(starts) else self.located

    def segment_of(self, position: int) -> int | None:
        """Return the oldest segment with an entry at or after `position`, or None if there is none."""
        if (position := max(position, self.first)) >= self.next:
            return None
        if position < self.located:
            return self.spilled_run(position)[0]
        return segment_and_offset(self.locations[position - self.located])[0]

    def epoch_before(self, position: int) -> int:
        """Return the epoch of the entry before a position from `first` to `next`, or 0 if that is not known."""
        at = bisect_left(self.epochs, position, key=lambda span: span[1])
        return self.epochs[at - 1][0] if at else self.base_epoch

    def epochs_from(self, position: int) -> list[tuple[int, int]]:
        """The spans of the epochs of `position` and all after it, the first one cut to begin there."""
        if position >= self.next:
            return []
        at = bisect_right(self.epochs, position, key=lambda span: span[1]) - 1
        return [(self.epochs[at][0], position), *self.epochs[at + 1 :]]

    def replace(self, position: int, locations: array[int], epochs: list[tuple[int, int]]) -> None:
        """Replace the entries from `position` on. `position` must not leave a gap."""
        if position < self.next:
            self._cut(position)
        for span in epochs:
            if not self.epochs or self.epochs[-1][0] != span[0]:
                self.epochs.append(span)
        self.locations.extend(locations)
        self.next = position + len(locations)
        self._epoch = self.epochs[-1][0] if self.epochs else -1

    def _turn(self, position: int, epoch: int) -> None:
        """Prepare for an entry that does not simply continue the log: it is out of sequence, or begins an epoch."""
        if position != self.next:
            self._cut(position)
        else:  # what it replaces may have been trimmed, but not the membership that came with it
            self._void_memberships(position)
        if not self.epochs or self.epochs[-1][0] != epoch:
            self.epochs.append((epoch, position))
        self._epoch = epoch

    def _cut(self, position: int) -> None:
        """Drop the entries from `position` on. The caller then sets `next`. Raises UnexpectedRecord for a gap."""
        if self.first == self.next or position < self.first:
            # The first record of a partition whose older segments were trimmed, or a tail that replaces all we have.
            self.restart(position)
        elif position > self.next:
            raise UnexpectedRecord(f"position {position} follows {self.last}")
        else:
            self._void_memberships(position)
            if position < self.located:
                starts, segments = self.spilled
                kept = bisect_left(starts, position)
                self.spilled, self.located = (starts[:kept], segments[:kept]), position
            del self.locations[position - self.located :]
            while self.epochs and self.epochs[-1][1] >= position:
                self.epochs.pop()


@dataclass(slots=True)
class LocalReplica:
    """The latest state of one partition replica that this log holds."""

    replica: int
    hard_state: HardState = field(default_factory=lambda: HardState(0, 0))
    snapshot_epoch: int = 0
    snapshot_position: int = 0
    positions: Positions = field(default_factory=Positions)

    def checkpoint(self, partition: int) -> bytes:
        """The records that a new segment begins with, so that older segments can go."""
        return b"".join(
            (
                frame_record(records.PARTITION_OPENED, partition, self.replica, 0),
                frame_record(records.HARD_STATE, partition, self.hard_state.epoch, self.hard_state.vote),
                frame_record(records.SNAPSHOT, partition, self.snapshot_epoch, self.snapshot_position),
                *(
                    frame_record(records.MEMBERSHIP_AT, partition, self.replica, position, membership)
                    for position, membership in self.positions.memberships
                ),
            )
        )


class LogIndex:
    """The log's contents without the entry payloads."""

    def __init__(self) -> None:
        self.replicas: dict[int, LocalReplica] = {}
        self.incarnation = 0

    def checkpoint(self) -> bytes:
        """The state of the node and of every local partition as records."""
        parts = [frame_record(records.INCARNATION, 0, self.incarnation, 0)]
        parts += [replica.checkpoint(partition) for partition, replica in sorted(self.replicas.items())]
        return b"".join(parts)

    def spill(self, current: int) -> None:
        """Drop the locations that are too old to stay in memory while the segment `current` is written."""
        for replica in self.replicas.values() if current > INDEXED_SEGMENTS else ():
            replica.positions.spill_before(location(current - INDEXED_SEGMENTS, 0))

    def put_entries(self, partition: int, entries: Sequence[Entry], place: int) -> int:
        """Index entries whose records lie one after another from location `place` on. Returns where they end."""
        positions = self._replica(partition).positions
        put = positions.put
        for entry in entries:
            put(entry.position, entry.epoch, place)
            place += HEADER_BYTES + len(entry.payload)
            if entry.kind == MEMBERSHIP:
                positions.put_membership(entry.position, entry.payload)
        assert positions.next == positions.located + len(positions.locations), "each position has one location"
        return place

    def put_record(self, record_type: int, partition: int, a: int, b: int, payload: bytes) -> None:
        """Index a record of any type but ENTRY. Raises UnexpectedRecord if it cannot follow what was put before.

        `a` counts the node's starts in INCARNATION, and is the replica's id in PARTITION_OPENED and PARTITION_DROPPED.
        """
        if record_type == records.INCARNATION:
            self.incarnation = a
        elif record_type == records.PARTITION_OPENED:
            if partition not in self.replicas or self.replicas[partition].replica != a:
                self.replicas[partition] = LocalReplica(a)
        elif record_type == records.PARTITION_DROPPED:
            if self._replica(partition).replica == a:
                del self.replicas[partition]
        else:
            self._put_state(record_type, self._replica(partition), a, b, payload)

    def _put_state(self, record_type: int, replica: LocalReplica, a: int, b: int, payload: bytes) -> None:
        """Index a record of one replica's state.

        `a` and `b` are epoch and vote in HARD_STATE, replica and position in MEMBERSHIP_AT, and epoch and position in
        SNAPSHOT and RESTARTED. The latter is a peer's snapshot that replaces the whole log.
        """
        if record_type == records.HARD_STATE:
            replica.hard_state = HardState(a, b)
        elif record_type == records.MEMBERSHIP_AT:
            if a != replica.replica:
                raise UnexpectedRecord(f"membership of replica {a} in the log of replica {replica.replica}")
            replica.positions.put_membership(b, payload)
        elif record_type in (records.SNAPSHOT, records.RESTARTED):
            replica.snapshot_epoch, replica.snapshot_position = a, b
            if record_type == records.RESTARTED or b > replica.positions.last:
                replica.positions.restart(b + 1)
            if b + 1 == replica.positions.first:
                replica.positions.base_epoch = a
        else:
            raise UnexpectedRecord(f"record type {record_type} is not known to this version")

    def replay(self, body: bytes, start: int, end: int, segment: int, offset: int = 0) -> None:
        """Index the records between two offsets of `body`, which holds a segment's bytes from `offset` on.

        Raises UnexpectedRecord, or struct.error for a truncated record. Later records are not indexed.
        """
        unpack_from, entry, header_bytes = records.HEADER.unpack_from, records.ENTRY, HEADER_BYTES
        base = location(segment, offset)
        partition, put = -1, None  # caches the bound `put` across consecutive entries of one partition
        while start < end:
            length, record_type, kind, _, owner, a, b = unpack_from(body, start)
            following = start + header_bytes + length
            if following > end:
                raise UnexpectedRecord("a record reaches beyond its batch")
            if record_type == entry:
                if owner != partition or put is None:
                    partition, put = owner, self._replica(owner).positions.put
                put(b, a, base + start)  # position, epoch, location
                if kind == MEMBERSHIP:
                    payload = body[start + header_bytes : following]
                    self._replica(owner).positions.put_membership(b, payload)
            else:
                self.put_record(record_type, owner, a, b, body[start + header_bytes : following])
                put = None  # the record may have replaced the replica
            start = following

    def _replica(self, partition: int) -> LocalReplica:
        replica = self.replicas.get(partition)
        if replica is None:
            raise UnexpectedRecord(f"partition {partition} was never opened here")
        return replica


def is_consecutive(entries: Sequence[Entry]) -> bool:
    """Whether each entry's position follows the one before."""
    return all(after.position == before.position + 1 for before, after in pairwise(entries))
