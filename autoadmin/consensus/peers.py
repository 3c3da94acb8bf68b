"""The connection to one other member, by address: entries, votes, heartbeats and identity polls.

Each message is a separate call, and each reply names the replica that sent it. A member that returns with an empty disk
has a new replica id. It is therefore detected immediately and receives nothing meant for the old one.

The *members* are auto-admin's processes, which form a Raft group; member.py has a `Peer` for each of the others. The
*core* is its Raft state machine, an *epoch* is a term, and a *beat* a heartbeat. Answered beats confirm the leader.
The code for beats is shared with storage nodes, where one beat covers all partitions that are *enrolled* in it. Here
there is only one, `PARTITION`.
"""

import asyncio
from collections.abc import Coroutine
from typing import Any, Protocol

from google.protobuf.message import DecodeError

from trizone.autoadmin.consensus.attester import MemberAttester
from trizone.autoadmin.consensus.wire import PARTITION, answer_of, beat_to_wire, put_message
from trizone.cluster.features import check_level
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import members_pb2
from trizone.replication.effects import Fetch
from trizone.replication.heartbeats import BeatReply, FollowerBeats, LeaderBeats
from trizone.replication.lease import NEVER
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, Entry, Message
from trizone.replication.replica import Replica

METHOD = "Member/Step"
BATCH_BYTES = 1 << 20
CALL_TIMEOUT_S = 2.0
BEAT_SECONDS = 1.0
"""Timeout of a heartbeat or an identity poll. It exceeds the lease, so that no reply that could renew it is lost."""
PAUSE_SECONDS = 0.1
"""Retry interval for sending entries to an unresponsive peer."""


class PeerHost(Protocol):
    """What a peer needs of its member."""

    clock: Clock
    transport: Transport
    attester: MemberAttester

    @property
    def core(self) -> Replica | None:
        """The member's replica, or None while it has no group or is reloading."""
        ...

    def frame(self, to_replica: int) -> members_pb2.Frame:
        """An empty frame addressed to a replica; 0 addresses any replica."""
        ...

    def take(self, message: Message) -> None:
        """A peer's answer for the core."""
        ...

    def not_followed(self, replica: int) -> None:
        """A peer answered a beat without following."""
        ...

    def beat_ended(self) -> None:
        """A beat was answered, or has failed."""
        ...

    def entries(self, fetch: Fetch) -> tuple[Entry, ...]:
        """Entries that the core no longer has in memory."""
        ...

    def heard(self, peer: Peer) -> None:
        """Record the identity that the peer reported."""
        ...

    def start_work(self, work: Coroutine[Any, Any, None]) -> None:
        """Run `work` in the background."""
        ...


class MemberContact:
    """Implements the core's `Contact`, which tells it when leaders and followers were last heard.

    `leads` has the state of the beats sent to each peer, and `follows` that of the beats received. Both are by replica
    id, so a lease that was promised to a replica still counts after another has taken its address.
    """

    def __init__(self) -> None:
        self.leads: dict[int, LeaderBeats] = {}
        self.follows: dict[int, FollowerBeats] = {}
        self._led: int | None = None  # the epoch in which this member leads, if it does
        self._voters: set[int] = set()

    def know(self, replica: int, leads: LeaderBeats, follows: FollowerBeats) -> None:
        """Register a peer under this replica id."""
        self.leads[replica], self.follows[replica] = leads, follows
        if self._led is not None:
            leads.enrol(PARTITION, self._led)

    def answered_at(self) -> float:
        """When a beat was last answered, from any leader."""
        return max((beats.answered_at(PARTITION) for beats in self.follows.values()), default=NEVER)

    def confirmed_at(self, peer: int, epoch: int) -> float:
        """Sending time of the latest beat that the peer answered for this epoch."""
        beats = self.leads.get(peer)
        return NEVER if beats is None else beats.confirmed_at(PARTITION, epoch)

    def promised_at(self) -> float:
        """When an answer last promised a lease, to any leader."""
        return max((beats.promised_at(PARTITION) for beats in self.follows.values()), default=NEVER)

    def confirmed_ticket(self, peer: int, epoch: int) -> int:
        """The number of the latest ticket for which the peer has confirmed this epoch."""
        beats = self.leads.get(peer)
        return 0 if beats is None else beats.confirmed_ticket(PARTITION, epoch)

    def shares_clock(self, peer: int) -> bool:
        """Whether the peer runs on this member's clock."""
        beats = self.leads.get(peer)
        return beats is not None and beats.shares_clock

    def changed(self, epoch: int, leader: int, leads: bool, now: float) -> None:
        """Update the outgoing heartbeats and the incoming ones that this member answers."""
        self._led = epoch if leads else None
        for follows in self.follows.values():
            follows.left(PARTITION)
        for beats in self.leads.values():
            if leads:
                beats.enrol(PARTITION, epoch)
            else:
                beats.withdraw(PARTITION)
        if leader in self.follows and not leads:
            self.follows[leader].followed(PARTITION, now)

    def members_changed(self, membership: Membership, epoch: int) -> None:
        """Enrol each new voter afresh, since its replies from before it could vote must not count for the lease."""
        voters = set(membership.replicas())
        for replica, beats in self.leads.items():
            if epoch and replica in voters - self._voters:
                beats.withdraw(PARTITION)
                beats.enrol(PARTITION, epoch)
        self._voters = voters


class Peer:
    """One other member, as of its last reply.

    `replica` is 0 before the first reply. `group`, `epoch` and `membership` are the values that it reported.
    """

    def __init__(self, host: PeerHost, address: str) -> None:
        self.address = address
        self.replica = 0
        self.group = ""
        self.epoch = 0
        self.membership = b""
        self.log_end = (0, 0)
        """The epoch and the position of its last entry."""
        self.supported_level = 0
        self.heard_at = NEVER
        self._host = host
        self._wanted = asyncio.Event()
        self._asking = False
        self._is_confirming = False  # whether an extra heartbeat is under way
        self._requested_ticket = 0  # the last one that an extra heartbeat covers

    def wake(self) -> None:
        """There are entries for it."""
        self._wanted.set()

    # --- calls ---

    async def call(self, frame: members_pb2.Frame, timeout: float) -> members_pb2.Reply | None:  # noqa: ASYNC109
        """The reply, or None if there is none from the intended replica."""
        # Each `stamp` carries counts of flushes, by which members detect a disk that has lost writes (attester.py).
        # `hear` rejects the reply if either side's has.
        attester = self._host.attester
        frame.stamp = attester.roll_call.flush_counts(frame.to_replica)
        try:
            answer = await self._host.transport.call(self.address, METHOD, frame.SerializeToString(), timeout)
            reply = members_pb2.Reply.FromString(answer)
        except TransportError, DecodeError, OSError:
            return None
        if not reply.replica:
            return None  # of another cluster
        check_level(reply.required_level)  # raises if this process is too old for the cluster
        if not attester.hear(reply.replica, reply.stamp):
            return None
        self.replica, self.group, self.epoch = reply.replica, reply.group, reply.epoch
        self.membership, self.supported_level = reply.membership, reply.supported_level
        self.log_end = reply.last_epoch, reply.last_position
        self.heard_at = self._host.clock.boottime()
        self._host.heard(self)
        return reply if frame.to_replica in (0, reply.replica) else None

    async def ask(self) -> bool:
        """Poll the peer's identity. Returns whether it answered."""
        return await self.call(self._host.frame(0), BEAT_SECONDS) is not None

    def send(self, message: Message) -> None:
        """Send a request or an order, and pass the reply to the core."""
        self._host.start_work(self._send(message))

    async def _send(self, message: Message) -> None:
        frame = self._host.frame(message.to)
        put_message(frame, message)
        reply = await self.call(frame, CALL_TIMEOUT_S)
        answer = None if reply is None else answer_of(reply)
        if answer is not None:
            self._host.take(answer)

    # --- heartbeats ---

    def beat(self, beats: LeaderBeats | None) -> None:
        """Send the next heartbeat, also while earlier ones are unanswered; or an identity poll, one at a time."""
        if beats is not None and self.replica:
            self._host.start_work(self._beat(beats))
        elif not self._asking:
            self._asking = True
            self._host.start_work(self._poll())

    def request_confirmation(self, beats: LeaderBeats, ticket: int, last_ticket: int) -> None:
        """Send an extra heartbeat, which covers all up to `last_ticket`, unless one is under way or covers `ticket`."""
        if ticket > self._requested_ticket and not self._is_confirming:
            self._requested_ticket, self._is_confirming = last_ticket, True
            self._host.start_work(self._confirm(beats))

    async def _confirm(self, beats: LeaderBeats) -> None:
        try:
            await self._beat(beats)
        finally:
            self._is_confirming = False

    async def _poll(self) -> None:
        try:
            await self.ask()
        finally:
            self._asking = False

    async def _beat(self, beats: LeaderBeats) -> None:
        frame = self._host.frame(self.replica)
        frame.beat.CopyFrom(beat_to_wire(beats.beat(self._host.clock.boottime())))
        reply = await self.call(frame, BEAT_SECONDS)
        if reply is not None and reply.HasField("beat"):
            answer = BeatReply(reply.beat.sequence, reply.beat.unfollowed, reply.beat.lease, reply.beat.shares_clock)
            if beats.answered(answer, self._host.clock.boottime()):  # true if the peer does not follow this leader
                self._host.not_followed(self.replica)
        self._host.beat_ended()

    # --- entries ---

    async def run(self) -> None:
        """Send entries to the peer, one batch at a time, until cancelled."""
        while True:
            await self._wanted.wait()
            self._wanted.clear()
            while self._has_more():
                append = self._next()
                # None: the missing entries are being trimmed, which the core will learn shortly.
                if append is None or not await self._bring(append):
                    await asyncio.sleep(PAUSE_SECONDS)

    async def _bring(self, append: Append) -> bool:
        """Send one batch. Returns whether the peer answered."""
        frame = self._host.frame(append.to)
        put_message(frame, append)
        reply = await self.call(frame, CALL_TIMEOUT_S)
        answer = None if reply is None else answer_of(reply)
        if answer is not None:
            self._host.take(answer)
        elif (core := self._host.core) is not None:
            core.sending.lane_broken(append.to)  # the batch may be lost, so the core must probe the peer again
        return answer is not None

    def _has_more(self) -> bool:
        return self._host.core is not None and self._host.core.has_append_for(self.replica)

    def _next(self) -> Append | None:
        core, peer = self._host.core, self.replica
        if core is None:
            return None
        made = core.sending.append_for(peer, BATCH_BYTES)
        return made if not isinstance(made, Fetch) else core.sending.fetched(peer, self._host.entries(made))
