"""Converts replication messages to and from proto/members.proto, and catalog changes to and from log payloads.

Auto-admin's members replicate the catalog with Raft. Each request is one call with a `Frame`, and is answered in that
call's `Reply`. The *core* is the Raft state machine; heartbeats and snapshots are handled outside it.
"""

from dataclasses import asdict

import msgspec

from trizone.autoadmin.catalog.changes import CatalogChange, Counters
from trizone.cluster.catalog import convert
from trizone.cluster.wire import members_pb2, replication_pb2
from trizone.replication.heartbeats import Beat, BeatReply
from trizone.replication.messages import Append, AppendReply, HandOver, Message, VoteReply, VoteRequest

PARTITION = 1
"""A fixed id for auto-admin's only log. The messages are shared with storage nodes, so they must name a partition."""


def change_to_wire(change: CatalogChange) -> members_pb2.Change:
    """Encode a catalog change. Its counters, the next free ids, travel as JSON."""
    counters = msgspec.json.encode(asdict(change.counters))
    return members_pb2.Change(update=convert.update_to_wire(change.update), counters=counters)


def change_from_wire(message: members_pb2.Change) -> CatalogChange:
    """Decode a catalog change."""
    return CatalogChange(convert.update_from_wire(message.update), msgspec.json.decode(message.counters, type=Counters))


def encode_change(change: CatalogChange) -> bytes:
    """The payload of an entry."""
    return change_to_wire(change).SerializeToString()


def decode_change(payload: bytes) -> CatalogChange:
    """The inverse of `encode_change`."""
    return change_from_wire(members_pb2.Change.FromString(payload))


def put_message(frame: members_pb2.Frame, message: Message) -> None:
    """Encode a request into a frame: an append, a vote request or a hand-over."""
    match message:
        case Append():
            frame.append.CopyFrom(convert.append_to_wire(message))
        case VoteRequest():
            frame.vote_request.CopyFrom(convert.vote_request_to_wire(PARTITION, message))
        case HandOver():
            frame.hand_over.CopyFrom(convert.hand_over_to_wire(PARTITION, message))
        case _:
            raise AssertionError(f"{type(message).__name__} answers a call")


def message_of(frame: members_pb2.Frame) -> Message | None:
    """Decode a frame's request, if it is for the core."""
    match frame.WhichOneof("content"):
        case "append":
            return convert.append_from_wire(frame.from_replica, frame.to_replica, frame.append)
        case "vote_request":
            return convert.vote_request_from_wire(frame.vote_request)
        case "hand_over":
            return convert.hand_over_from_wire(frame.hand_over)
    return None


def put_answer(reply: members_pb2.Reply, message: Message) -> None:
    """Encode the answer to a vote request or an append into `reply`."""
    if isinstance(message, VoteReply):
        reply.vote.CopyFrom(convert.vote_reply_to_wire(PARTITION, message))
    elif isinstance(message, AppendReply):
        reply.appended.CopyFrom(convert.append_reply_to_wire(PARTITION, message))


def answer_of(reply: members_pb2.Reply) -> Message | None:
    """Decode a reply's message, if it is for the core."""
    match reply.WhichOneof("content"):
        case "appended":
            return convert.append_reply_from_wire(reply.appended)
        case "vote":
            return convert.vote_reply_from_wire(reply.vote)
    return None


def beat_to_wire(beat: Beat) -> replication_pb2.Beat:
    """A heartbeat."""
    return replication_pb2.Beat(sequence=beat.sequence, enrolled=beat.enrolled, commits=beat.commits, clock=beat.clock)


def beat_from_wire(message: replication_pb2.Beat) -> Beat:
    """A heartbeat."""
    clock = message.clock if message.HasField("clock") else None
    return Beat(message.sequence, message.enrolled, message.commits, clock)


def beat_reply_to_wire(reply: BeatReply) -> replication_pb2.BeatReply:
    """The answer to a heartbeat."""
    return replication_pb2.BeatReply(
        sequence=reply.sequence, unfollowed=reply.unfollowed, lease=reply.lease, shares_clock=reply.shares_clock
    )
