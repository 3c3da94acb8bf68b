"""Segment summaries: small files that let recovery index a full segment without reading it.

A *segment* is one file of the node's log, and a *frame* is one flush in it. The log's index maps each partition's Raft
*positions* to *locations* (segment and offset), and knows the *span* of positions of each epoch (Raft term).

Locations rise with positions, and an entry replaces all after it. So when a segment is full, its entries of a partition
are that partition's last ones, and are consecutive. The summary holds their locations, and the rest of the partition's
state as of the segment's end. A summary is derived and never
synced; one that is missing or damaged costs a reading of the segment. Integers are in the machine's own byte order.

    magic u32 | CRC-32 u32 of the rest | segment u64 | next batch u64 | incarnation u64 | frames u32 | partitions u32
    frames: block numbers u32
    partitions: `_PARTITION`, memberships (u64 position, u32 length, bytes), spans of epochs (u64 epoch, u64 first
    position), locations u64
    for each partition: the epoch u64 of the entry before its first one here, or 0. Up to 0.6.0 these were absent.
"""

import struct
from array import array
from bisect import bisect_left
from typing import Final

from trizone.dynamo.checksum import crc32
from trizone.replication.effects import HardState
from trizone.storagenode.log.index import LocalReplica, LogIndex, Positions, location

_MAGIC: Final = 0x025A6C54
"""The first byte of the number is the format's version."""
_START: Final = struct.Struct("=II")
_HEADER: Final = struct.Struct("=QQQII")
_PARTITION: Final = struct.Struct("=QQQQQQQQQII")
"""partition, replica, epoch, vote, snapshot epoch and position, first position, first position in this segment, number
of entries, of memberships, of spans."""
_MEMBERSHIP: Final = struct.Struct("=QI")
_SPAN: Final = struct.Struct("=QQ")


def encode_summary(index: LogIndex, segment: int, frames: array[int], next_batch: int) -> bytes:
    """Encode the summary of a full segment. The index must contain all its frames and no later ones."""
    header = _HEADER.pack(segment, next_batch, index.incarnation, len(frames), len(index.replicas))
    parts = [header, frames.tobytes()]
    epochs_before = array("Q")
    for partition, replica in index.replicas.items():
        positions = replica.positions
        at = bisect_left(positions.locations, location(segment, 0))
        parts += _encode_partition(partition, replica, at)
        epochs_before.append(positions.epoch_before(positions.located + at))
    rest = b"".join((*parts, epochs_before.tobytes()))
    return _START.pack(_MAGIC, crc32(rest)) + rest


def take_in_summary(data: bytes, segment: int, index: LogIndex) -> tuple[array[int], int] | None:
    """Apply a segment's summary to the index. Returns its frames' blocks and the next batch number.

    Returns None and leaves the index unchanged if `data` is not a valid summary of this segment.
    """
    if len(data) < _START.size + _HEADER.size:
        return None
    magic, checksum = _START.unpack_from(data)
    if magic != _MAGIC or crc32(memoryview(data)[_START.size :]) != checksum:
        return None
    owner, next_batch, incarnation, frame_count, partitions = _HEADER.unpack_from(data, _START.size)
    if owner != segment:
        return None
    offset = _START.size + _HEADER.size
    frames = array("I", data[offset : offset + 4 * frame_count])
    offset += 4 * frame_count
    replicas: dict[int, LocalReplica] = {}
    firsts_here = []
    for _ in range(partitions):
        partition, replica, first_here, offset = _decode_partition(data, offset, index)
        replicas[partition] = replica
        firsts_here.append(first_here)
    for replica, first_here, epoch in zip(replicas.values(), firsts_here, array("Q", data[offset:]), strict=False):
        if replica.positions.first == first_here:
            replica.positions.base_epoch = epoch
    index.incarnation = incarnation
    index.replicas = replicas
    return frames, next_batch


def _encode_partition(partition: int, replica: LocalReplica, at: int) -> list[bytes]:
    """Encode one partition, whose locations from number `at` on lie in the segment."""
    positions = replica.positions
    first_here = positions.located + at  # `located` is the position of `locations[0]`
    spans = positions.epochs_from(first_here)
    header = _PARTITION.pack(
        partition,
        replica.replica,
        replica.hard_state.epoch,
        replica.hard_state.vote,
        replica.snapshot_epoch,
        replica.snapshot_position,
        positions.first,
        first_here,
        len(positions.locations) - at,
        len(positions.memberships),
        len(spans),
    )
    memberships = [_MEMBERSHIP.pack(position, len(data)) + data for position, data in positions.memberships]
    return [header, *memberships, *(_SPAN.pack(*span) for span in spans), positions.locations[at:].tobytes()]


def _decode_partition(data: bytes, offset: int, index: LogIndex) -> tuple[int, LocalReplica, int, int]:
    """Decode one partition, extending its entries in `index`.

    Return its id, its state, its first position in this segment, and the next one's offset.
    """
    fields = _PARTITION.unpack_from(data, offset)
    partition, replica_id, epoch, vote, snapshot_epoch, snapshot_position = fields[:6]
    first, first_here, count, membership_count, span_count = fields[6:]
    offset += _PARTITION.size
    memberships = []
    for _ in range(membership_count):
        position, length = _MEMBERSHIP.unpack_from(data, offset)
        offset += _MEMBERSHIP.size + length
        memberships.append((position, data[offset - length : offset]))
    spans = [_SPAN.unpack_from(data, offset + n * _SPAN.size) for n in range(span_count)]
    offset += span_count * _SPAN.size
    locations = array("Q", data[offset : offset + 8 * count])
    offset += 8 * count
    before = index.replicas.get(partition)
    positions = before.positions if before is not None and before.replica == replica_id else Positions()
    # Start over if the partition's log begins in this segment, or if the index has no earlier entry of it.
    if first_here == first or positions.first == positions.next:
        positions.restart(first_here)
    positions.replace(first_here, locations, [(epoch, position) for epoch, position in spans])
    positions.memberships = memberships
    state = LocalReplica(replica_id, HardState(epoch, vote), snapshot_epoch, snapshot_position, positions)
    return partition, state, first_here, offset
