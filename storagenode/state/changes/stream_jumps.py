"""Keeps a stream's sequence numbers unique when a forced recovery makes a partition use log positions again.

A sequence number is made of a log position, and consumers may hold those of lost records. So the RECOVERED entry adds a
*jump*: from then on, streams show every later position with an offset that no earlier one had. The jump lies at the
last position that the survivor knew to be committed, because the lost replicas may have had other entries after it.

The entry also closes each open shard. It has one byte each of format version and command, and then the fields of
`RecoveredCommand` (8 bytes each, little endian). The jumps are a named row, which the children of a split inherit.
"""

import struct
from collections.abc import Iterable
from dataclasses import astuple, dataclass
from typing import Final, NamedTuple

import msgspec

from trizone.cluster.catalog.recoveries import STREAM_JUMP
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.table import TableStream
from trizone.storagenode.state.changes import stream_shards
from trizone.storagenode.state.changes.stream_ranges import StreamRanges
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

RECOVERED: Final = 51

_ENTRY = struct.Struct("<BBQQQ")
_ROW: Final = b"jumps"


@dataclass(frozen=True, slots=True)
class RecoveredCommand:
    """Follows a survivor's last entry. `round` rises with the cluster's recoveries."""

    committed: int
    round: int
    wall_ms: int


class StreamJump(NamedTuple):
    """Log positions above `after` are shown with this `offset`, up to the next jump."""

    after: int
    offset: int
    wall_ms: int


def encode_recovered(command: RecoveredCommand) -> bytes:
    """The payload of a RECOVERED entry."""
    return _ENTRY.pack(1, RECOVERED, *astuple(command))


def decode_recovered(payload: bytes) -> RecoveredCommand:
    """Decode the payload of a RECOVERED entry."""
    return RecoveredCommand(*_ENTRY.unpack(payload)[2:])


def add_jump(command: RecoveredCommand, store: StoreRows, batch: WriteBatch) -> None:
    """Add the entry's jump to the batch."""
    jumps = _jumps(store, batch)
    offset = max(command.round * STREAM_JUMP, (jumps[-1].offset if jumps else 0) + STREAM_JUMP)
    kept = [each for each in jumps if each.after < command.committed]
    batch.meta[_ROW] = layout.checked(
        msgspec.msgpack.encode([*kept, StreamJump(command.committed, offset, command.wall_ms)])
    )


def recovered_ms(store: StoreRows, batch: WriteBatch) -> int:
    """Return the time of the partition's last recovery, or 0."""
    jumps = _jumps(store, batch)
    return jumps[-1].wall_ms if jumps else 0


def close_shards(
    streams: Iterable[TableStream], position: int, ranges: StreamRanges, store: StoreRows, batch: WriteBatch
) -> None:
    """Give each stream's open shard a successor. Consumers may have seen it end among the lost entries."""
    for stream in streams:
        newest = stream_shards.opened_in(batch, stream.label) or stream_shards.newest_shard(store, stream.label)
        opened = max(recovered_ms(store, batch), (newest or stream.enabled_ms) + 1)
        stream_shards.apply(stream_shards.ShardsCommand(stream.label, opened, newest), position, ranges, store, batch)


def in_log_positions(store: StoreRows, request: storage_pb2.ReadStream) -> storage_pb2.ReadStream:
    """Return the request with a log position. One that was jumped over stands for the first after that jump."""
    if not (jumps := _jumps(store)):
        return request
    translated = storage_pb2.ReadStream()
    translated.CopyFrom(request)
    for jump in jumps:
        if request.position > jump.after + jump.offset:
            translated.position = request.position - jump.offset
            continue
        if translated.position > jump.after:
            translated.position, translated.number = jump.after + 1, 0
        break
    return translated


def in_shown_positions(store: StoreRows, reply: storage_pb2.StreamReply) -> storage_pb2.StreamReply:
    """Add the offsets to all positions of a finished reply, and return it."""
    if not (jumps := _jumps(store)):
        return reply

    def show(message: object, *fields: str) -> None:
        for field in fields:
            position = getattr(message, field)
            if offset := max((each.offset for each in jumps if each.after < position), default=0):
                setattr(message, field, position + offset)

    show(reply, "first", "end", "trimmed", "expired_position", "applied", "next_position")
    for record in reply.records:
        show(record, "position")
    for shard in reply.shards:
        show(shard, "first", "end", "last_position")
    return reply


def _jumps(store: StoreRows, batch: WriteBatch | None = None) -> list[StreamJump]:
    value = (batch and batch.meta.get(_ROW)) or store.meta(_ROW)
    return msgspec.msgpack.decode(layout.unchecked(value), type=list[StreamJump]) if value else []
