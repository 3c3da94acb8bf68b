"""The outgoing link to one peer node: two lanes of appends, and one for votes and heartbeats.

A lane is one stream with one batch in flight. Entries of all partitions that arrive during a send form the next batch,
because on few cores larger messages cost less than more messages. The live lane carries new entries. The bulk lane
carries old entries read from the log, so that a lagging follower delays nothing else. Votes and heartbeats travel with
the live lane, in order with its entries, unless it has a large batch in flight. Then they take the control lane.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Protocol

from trizone.cluster.catalog import convert
from trizone.cluster.net.sender import Sender
from trizone.cluster.net.transport import Stream, Transport, TransportError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import replication_pb2
from trizone.replication.effects import Fetch
from trizone.replication.heartbeats import BeatReply, LeaderBeats
from trizone.replication.messages import Append, HandOver, Message, VoteReply, VoteRequest
from trizone.storagenode.replicas.appends import OutgoingAppend, append_to_wire, serialized
from trizone.storagenode.replicas.hosted import HostedReplica

METHOD = "Peer/Replicate"
CONTROL_METHOD = "Peer/Control"
BATCH_BYTES = 1 << 20
LARGE_BYTES = 32 << 10
PARTITIONS_PER_TURN = 256
"""The most partitions that one frame carries, or one turn of the event loop steps: beats must get through between."""
RECONNECT_SECONDS = 0.1
SILENT_SECONDS = 2.0
"""Reconnect to a peer that is silent for this long. A network failure can drop a stream without an error."""
REPLY_TIMEOUT_S = 3.0
"""Reconnect a lane whose batch is unanswered for this long, even if the other lane works, or it stays blocked."""
LARGE_REPLY_TIMEOUT_MAX_S = 24.0
"""A large batch may be slow and not lost. Its time doubles up to this, or it would be sent again forever."""


class LinkListener(Protocol):
    """Addresses and checks the frames of a link, and receives its events."""

    def frame(self, to_node: int) -> replication_pb2.PeerFrame:
        """An empty frame addressed to that node."""
        ...

    def connected(self, link: PeerLink) -> None:
        """A new stream was opened."""
        ...

    def lane_changed(self, link: PeerLink) -> None:
        """A lane reconnected. Batches in flight may be lost, and queued ones can now be sent."""
        ...

    def has_control_lanes(self) -> bool:
        """Whether the cluster's feature level allows them."""
        ...

    def not_followed(self, link: PeerLink, partitions: tuple[int, ...]) -> None:
        """That node answered a beat without following these partitions."""
        ...

    def accepts(self, frame: replication_pb2.PeerFrame) -> bool:
        """Whether the frame is for this node's current incarnation and from a known incarnation of its sender."""
        ...

    def hosted(self, partition: int, replica: int) -> HostedReplica | None:
        """The replica on this node, if it is (still) here under this id."""
        ...

    def fetch(self, link: PeerLink, hosted: HostedReplica, fetch: Fetch) -> None:
        """Read old entries, then hand them to `PeerLink.fetched`."""
        ...


class AppendLane:
    """One stream, one batch in flight. `collect` makes the next batch, or nothing."""

    def __init__(self, link: PeerLink, collect: Callable[[], list[OutgoingAppend]], method: str = METHOD) -> None:
        self.bytes_in_flight = 0
        self._method = method
        self._link = link
        self._collect = collect
        self._stream: Stream | None = None
        self._is_new = True
        self._frames: list[bytes] = []
        self._votes: replication_pb2.PeerFrame | None = None
        self._vote_count = 0
        self._sender: Sender | None = None
        self._sequence = 0
        self._in_flight = False
        self._sent_at = 0.0
        self._large_seconds = REPLY_TIMEOUT_S  # the time that a large batch gets
        self.round_trip = 0.0
        self._collecting = False
        self._carried: dict[int, tuple[int, int]] = {}

    @property
    def is_open(self) -> bool:
        """Whether frames can be sent."""
        return self._stream is not None

    def push(self, frame: replication_pb2.PeerFrame) -> None:
        """Send this frame as soon as may be; it is lost when the peer is not connected."""
        if self._stream is not None:
            self._close_votes()
            self._frames.append(frame.SerializeToString())
            self._wake()

    def push_vote(self, partition: int, message: Message) -> None:
        """As `push`, in one frame with the other votes and orders of this turn of the event loop.

        One frame waits for the first connection: a new partition may be the first that the two nodes share.
        """
        if self._stream is None and (self._frames or not self._is_new):
            return
        if self._votes is None:
            self._votes = self._link.frame()
            self._wake()
        votes = self._votes.votes
        if isinstance(message, VoteRequest):
            votes.requests.append(convert.vote_request_to_wire(partition, message))
        elif isinstance(message, VoteReply):
            votes.replies.append(convert.vote_reply_to_wire(partition, message))
        elif isinstance(message, HandOver):
            votes.hand_overs.append(convert.hand_over_to_wire(partition, message))
        else:
            raise AssertionError(f"{type(message).__name__} travels with the appends")
        self._vote_count += 1
        if self._vote_count == PARTITIONS_PER_TURN:
            self._close_votes()

    def _close_votes(self) -> None:
        if self._votes is not None:
            self._votes.stamp = self._link.frame().stamp  # it must count the flush of the last vote
            self._frames.append(self._votes.SerializeToString())
            self._votes, self._vote_count = None, 0

    def kick(self) -> None:
        """There may be something to collect."""
        self._collecting = True
        self._wake()

    def answered(self, sequence: int) -> dict[int, tuple[int, int]] | None:
        """Complete the batch with this number. Returns None if it is not the batch in flight.

        Otherwise returns (local replica, remote replica) for each partition in the batch.
        """
        if not self._in_flight or sequence != self._sequence:
            return None
        self.round_trip = self._link.now() - self._sent_at
        self._allow_twice(self.round_trip)
        self._in_flight, self.bytes_in_flight = False, 0
        self.kick()
        return self._carried

    def look_after(self, now: float) -> None:
        """Reconnect if the batch in flight has timed out."""
        seconds = self._large_seconds if self.bytes_in_flight >= LARGE_BYTES else REPLY_TIMEOUT_S
        if self._in_flight and self.is_open and now - self._sent_at > seconds:
            self._sent_at = now
            self._allow_twice(seconds)
            self.reset()

    def _allow_twice(self, seconds: float) -> None:
        """If the batch in flight is large, the next large one gets twice its time."""
        if self.bytes_in_flight >= LARGE_BYTES:
            self._large_seconds = min(max(2 * seconds, REPLY_TIMEOUT_S), LARGE_REPLY_TIMEOUT_MAX_S)

    def reset(self) -> None:
        """Reconnect."""
        if self._stream is not None:
            self._stream.close()

    async def run(self) -> None:
        """Keep the stream open and feed it, until cancelled."""
        while True:
            try:
                self._stream = await self._link.open(self._method)
            except TransportError:
                self._disconnected()
                await self._link.pause()
                continue
            self._link.connected()
            self._in_flight, self.bytes_in_flight = False, 0
            self._sender = Sender(self._stream, self._messages, self._stream.close)
            if self._method == METHOD:
                self._link.changed()
            self._wake()
            try:
                while (message := await self._stream.receive()) is not None:
                    self._link.receive(replication_pb2.PeerFrame.FromString(message), self)
            finally:
                self._sender.close()
                self._stream.close()
                self._disconnected()
            await self._link.pause()

    def _disconnected(self) -> None:
        self._stream, self._is_new = None, False
        self._close_votes()
        self._frames.clear()

    def _wake(self) -> None:
        if self._sender is not None:
            self._sender.wake()

    def _messages(self) -> list[bytes]:
        """What is to be sent now: single frames, and the next batch if none is in flight."""
        self._close_votes()
        messages, self._frames = self._frames, []
        if self._collecting and not self._in_flight:
            self._collecting = False
            if appends := self._collect():
                self._sequence += 1
                self._in_flight = True
                self._sent_at = self._link.now()
                self._carried = {append.partition: (append.from_replica, append.to_replica) for append, _ in appends}
                messages.append(serialized(self._link.frame(), self._sequence, appends))
                self.bytes_in_flight = len(messages[-1])
        return messages


class PeerLink:
    """Everything that this node sends to one other."""

    def __init__(
        self, listener: LinkListener, clock: Clock, transport: Transport, node: int, address: str, beats: LeaderBeats
    ) -> None:
        self.node = node
        self.address = address
        self.beats = beats
        self.stateless: set[int] = set()
        """The partitions whose replica on that node logs entries, but has no state."""
        self.sends_large_batches = False
        """Whether the last live batch was more than half full."""
        self._listener = listener
        self._clock = clock
        self._transport = transport
        self._live = AppendLane(self, self._collect_live)
        self._bulk = AppendLane(self, self._collect_bulk)
        self._control = AppendLane(self, list, CONTROL_METHOD)
        self._needs_control = asyncio.Event()
        self._dirty: dict[HostedReplica, int] = {}
        self._unanswered: dict[int, tuple[int, int]] = {}  # as `AppendLane.answered` returns them
        self._fetching: set[HostedReplica] = set()
        self._fetched: list[tuple[HostedReplica, Append]] = []
        self._silent_since: float | None = None  # when the oldest unanswered beat was sent
        self._enrolled_something = False

    @property
    def round_trip(self) -> float:
        """The seconds until the last live batch was acknowledged."""
        return self._live.round_trip

    async def run(self) -> None:
        """Keep the lanes up, until cancelled."""
        await asyncio.gather(self._live.run(), self._bulk.run(), self._run_control())

    async def _run_control(self) -> None:
        await self._needs_control.wait()
        await self._control.run()

    def _urgent_lane(self) -> AppendLane:
        """The lane on which a frame waits behind no entries. The control lane opens with the first large batch."""
        if self._live.bytes_in_flight + self._bulk.bytes_in_flight < LARGE_BYTES:
            return self._live
        if self._listener.has_control_lanes():
            self._needs_control.set()
        return self._control if self._control.is_open else self._live

    # --- sending ---

    def wake(self, hosted: HostedReplica, peer: int) -> None:
        """There is something for replica `peer`, which is on that node."""
        if hosted not in self._fetching:
            self._dirty[hosted] = peer
            self._live.kick()

    def send(self, hosted: HostedReplica, message: Message) -> None:
        """Send a vote or an order after this turn of the event loop."""
        self._urgent_lane().push_vote(hosted.partition_id, message)

    def greet(self, *, asks: bool) -> None:
        """Send a frame for the sake of its stamp. `asks`: the peer is to send one back."""
        if (lane := self._urgent_lane()).is_open:
            frame = self.frame()
            if asks:
                frame.roll_call = True
            lane.push(frame)

    def is_queued(self, hosted: HostedReplica) -> bool:
        """Whether the replica already waits for its place in a batch."""
        return hosted in self._dirty

    def beat(self, stalled: float = 0.0) -> None:
        """Send the next heartbeat; reconnect after a long silence, not counting `stalled` seconds of this node."""
        now = self.now()
        self._live.look_after(now - stalled)
        self._bulk.look_after(now - stalled)
        beat = self.beats.beat(now)
        if not beat.enrolled and not self._enrolled_something:
            return
        self._enrolled_something = bool(beat.enrolled)
        frame = self.frame()
        frame.beat.sequence = beat.sequence
        frame.beat.enrolled = beat.enrolled
        frame.beat.commits = beat.commits
        self._urgent_lane().push(frame)
        if self._silent_since is None:
            self._silent_since = now  # silence counts only while a reply is outstanding
        elif now - self._silent_since > SILENT_SECONDS + stalled:
            self._silent_since = now
            self._live.reset()
            self._bulk.reset()
            self._control.reset()

    def _collect_live(self) -> list[OutgoingAppend]:
        appends: list[OutgoingAppend] = []
        room = BATCH_BYTES
        while self._dirty and room > 0 and len(appends) < PARTITIONS_PER_TURN:
            hosted = next(iter(self._dirty))
            made = hosted.replica.sending.append_for(self._dirty.pop(hosted), room)
            if isinstance(made, Fetch):
                self._fetching.add(hosted)
                self._listener.fetch(self, hosted, made)
            elif made is not None:
                append = append_to_wire(hosted.partition_id, made)
                appends.append(append)
                room -= len(append.entries)
        if appends:
            self.sends_large_batches = room < BATCH_BYTES // 2
        if self._dirty:
            self._live.kick()
        return appends

    def _collect_bulk(self) -> list[OutgoingAppend]:
        fetched, self._fetched = self._fetched, []
        return [append_to_wire(hosted.partition_id, append) for hosted, append in fetched]

    def fetched(self, hosted: HostedReplica, append: Append | None) -> None:
        """Old entries were read; they go by the bulk lane."""
        if append is None:
            self._fetching.discard(hosted)
            return
        self._fetched.append((hosted, append))
        self._bulk.kick()

    # --- receiving ---

    def receive(self, frame: replication_pb2.PeerFrame, lane: AppendLane) -> None:
        """An answer on one of the lanes."""
        if not self._listener.accepts(frame):
            return
        self._silent_since = None
        if frame.HasField("beat_reply"):
            reply = BeatReply(frame.beat_reply.sequence, frame.beat_reply.unfollowed)
            if unfollowed := self.beats.answered(reply, self.now()):
                self._listener.not_followed(self, unfollowed)
            if self._unanswered:
                self._retry_unanswered(frozenset(unfollowed))
        elif frame.HasField("appended"):
            self._take_answer(frame.appended, lane)

    def _retry_unanswered(self, unfollowed: frozenset[int]) -> None:
        """A replica that began to follow just after it ignored an Append never asks for another one."""
        unanswered, self._unanswered = self._unanswered, {}
        for partition, (replica, peer) in unanswered.items():
            if partition not in unfollowed and (hosted := self._listener.hosted(partition, replica)) is not None:
                self.wake(hosted, peer)

    def _take_answer(self, answer: replication_pb2.AppendBatchReply, lane: AppendLane) -> None:
        carried = lane.answered(answer.sequence)
        if carried is None:
            return
        if self.stateless or answer.stateless:
            self.stateless = (self.stateless - carried.keys()).union(answer.stateless)
        unanswered = dict(carried)
        for appended in answer.appended[:]:
            unanswered.pop(appended.partition, None)
            if (hosted := self._listener.hosted(appended.partition, appended.to_replica)) is not None:
                self._fetching.discard(hosted)
                hosted.step(convert.append_reply_from_wire(appended))
        for partition, (replica, peer) in unanswered.items():
            # The replica is not open there, or not yet. The answer to the next beat causes another try.
            if (hosted := self._listener.hosted(partition, replica)) is not None:
                self._fetching.discard(hosted)
                hosted.replica.sending.lane_broken(peer)
                self._unanswered[partition] = replica, peer

    def changed(self) -> None:
        """A lane has a new stream: what was in flight on the old one may not have arrived."""
        self._fetched.clear()
        self._fetching.clear()
        self._listener.lane_changed(self)
        self._live.kick()

    def connected(self) -> None:
        """A stream was opened, possibly to a new incarnation of the node."""
        self._silent_since = None
        self._listener.connected(self)

    def now(self) -> float:
        """The node's clock."""
        return self._clock.boottime()

    def frame(self) -> replication_pb2.PeerFrame:
        """An empty frame for that node."""
        return self._listener.frame(self.node)

    async def open(self, method: str) -> Stream:
        """A new stream. Raises TransportError."""
        return await self._transport.open_stream(self.address, method)

    async def pause(self) -> None:
        """Wait before reconnecting."""
        await asyncio.sleep(RECONNECT_SECONDS)
