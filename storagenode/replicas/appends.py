"""Encodes and decodes Appends, the Raft messages that carry a leader's entries to a follower.

The entries are framed as in the node's log, so that a follower logs the very bytes it received. A `lowest` Append
starts where the leader's log begins, and carries the membership at that point. `held` is the position up to which every
live replica with items has the log.
"""

from collections.abc import Sequence
from typing import NamedTuple

from trizone.cluster.net.protobuf import before_bytes, number_field
from trizone.cluster.wire import replication_pb2
from trizone.replication.membership import UNKNOWN, Membership
from trizone.replication.messages import Append, Lacked
from trizone.storagenode.log.records import frame_entries, parse_entries

_APPENDS = replication_pb2.PeerFrame.APPENDS_FIELD_NUMBER
_SEQUENCE = replication_pb2.AppendBatch.SEQUENCE_FIELD_NUMBER
_APPEND = replication_pb2.AppendBatch.APPENDS_FIELD_NUMBER
_ENTRIES = replication_pb2.Append.ENTRIES_FIELD_NUMBER


class OutgoingAppend(NamedTuple):
    """Entries for a follower. They are copied once, into the message that leaves."""

    append: replication_pb2.Append
    """Without the entries."""
    entries: bytes


def append_to_wire(partition: int, append: Append) -> OutgoingAppend:
    """Encode an Append, keeping its entries apart for `serialized`."""
    message = replication_pb2.Append(
        partition=partition,
        from_replica=append.sender,
        to_replica=append.to,
        epoch=append.epoch,
        previous_position=append.previous_position,
        previous_epoch=append.previous_epoch,
        commit=append.commit,
        lowest=append.lowest,
        membership=append.membership.encode() if append.lowest else b"",
        held=append.held,
    )
    if append.lacked:
        message.lacked, message.lacked_by_live = append.lacked
    return OutgoingAppend(message, frame_entries(partition, append.entries))


def serialized(frame: replication_pb2.PeerFrame, sequence: int, appends: Sequence[OutgoingAppend]) -> bytes:
    """Return the bytes of `frame`, which has no content yet, with `appends` added as batch number `sequence`.

    Protobuf would copy the entries several times, so the fields are joined by hand. `before_bytes` returns the tag and
    length that precede a field's bytes.
    """
    batch = [number_field(_SEQUENCE, sequence)]
    for append, entries in appends:
        fields = append.SerializeToString() + before_bytes(_ENTRIES, len(entries))
        batch += (before_bytes(_APPEND, len(fields) + len(entries)), fields, entries)
    return b"".join((frame.SerializeToString(), before_bytes(_APPENDS, sum(map(len, batch))), *batch))


def append_from_wire(append: replication_pb2.Append) -> Append:
    """Decode a leader's Append. Raises ValueError unless it holds whole entries of the partition."""
    return Append(
        append.from_replica,
        append.to_replica,
        append.epoch,
        append.previous_position,
        append.previous_epoch,
        parse_entries(append.entries, append.partition),
        append.commit,
        append.lowest,
        Membership.decode(append.membership) if append.membership else UNKNOWN,
        append.held,
        Lacked(append.lacked, append.lacked_by_live) if append.lacked else None,
    )
