"""Runs this region's Raft voter for the journal of a strong table, and exchanges its messages with the other two
regions.

The consensus core (`trizone.replication`) does no I/O. This module feeds it messages and time, and performs the effects
that it returns: log writes, sends, and delivery of committed entries. It adds *beats* (heartbeats), flow control, and
the leader's admission of *submissions*, the entries that regions propose. An *epoch* is Raft's term, and a *position*
its index.

Each replicator that takes over the region's copy of the journal has a new *generation*. Replies name the generation
that asked, and other generations drop them.

The core's leases are never used for reads, because a deposed owner keeps answering beats. They only keep elections from
disturbing a live leader.

In the core, `leading` is None unless this voter leads, `leader` is the leader's voter id or 0 if unknown, and `durable`
is the position up to which this voter's log is flushed.
"""

from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Final, Protocol

from trizone.cluster.catalog import convert
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Journal
from trizone.replication import partners
from trizone.replication.effects import Effects, Fetch, HardState
from trizone.replication.lease import NEVER
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, AppendReply, Entry, Message, VoteReply, VoteRequest
from trizone.replication.replica import Replica
from trizone.replication.timing import Timing
from trizone.replicator.strong.admission import JournalAdmission
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.log import JournalLog

TIMING: Final = Timing(beat=0.4, lease=1.5, election_min=2.0, election_max=3.0)
BATCH_BYTES: Final = 1 << 20
SMALL_BATCH_BYTES: Final = 32 << 10
"""A follower that owes no acknowledgement gets this much, even if other journals congest the stream."""
MEMORY_BYTES: Final = 256 << 10
"""Applied entries that a leader keeps for a slow follower."""
UNACKNOWLEDGED_BYTES_MAX: Final = 8 << 20
APPEND_OVERHEAD: Final = 16 << 10
"""Counted for each Append, which bounds their number too."""
RESEND_TIMEOUT_S: Final = 1.5
"""Entries and submissions are sent again after this long without an answer."""
UNCOMMITTED_BYTES_MAX: Final = 64 << 20
"""Above this the leader drops submissions, which their regions send again."""
RETURNS_MAX: Final = 3
RETURNS_PERIOD_S: Final = 60.0
"""Each change of who is out costs a flush. So after `RETURNS_MAX` returns in this time, a flapping region stays out."""
EPOCHS_SKIPPED: Final = 1 << 20
"""More elections than a restored copy can have forgotten. Two epochs this far apart show that a loss was accepted."""


class VoterHost(Protocol):
    """What a voter needs of the rest of its journal."""

    def send(self, region: str, message: regions_pb2.JournalMessage) -> None:
        """Send a message, which may get lost."""

    def is_congested(self, region: str) -> bool:
        """Return whether much is queued on the stream to the region, which all journals share."""

    def committed(self, entries: Sequence[Entry]) -> None:
        """Take the next entries that are committed, and durable here."""

    def leader_changed(self) -> None:
        """React to a change of leader, in which submissions under way may have been lost."""

    def run(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run a coroutine function in the background. Its failure closes the voter."""


@dataclass(slots=True)
class _Follower:
    """What the leader knows of another region's voter."""

    confirmed_at: float = NEVER  # when the leader sent the latest beat that it confirmed
    applied: int = 0
    is_full: bool = False  # its disks refuse new items
    stopped: str = ""  # as in its `JournalLog`
    waiting_since: float = NEVER  # since when the leader has waited for its next acknowledgement
    # The last position and the size of each Append in flight.
    unacknowledged: deque[tuple[int, int]] = field(default_factory=deque)


class _BeatContact:
    """Implements the core's `Contact`, which says when the leader and each follower were last heard, from beats."""

    def __init__(self, peers: Sequence[int]) -> None:
        self.heard_at = NEVER  # when the leader's last beat arrived
        self.followers = {peer: _Follower() for peer in peers}
        self.changed_at = NEVER  # when the core last reported a change of leadership

    def answered_at(self) -> float:
        return self.heard_at

    def confirmed_at(self, peer: int, epoch: int) -> float:  # noqa: ARG002
        return self.followers[peer].confirmed_at

    def promised_at(self) -> float:
        return self.heard_at

    def confirmed_ticket(self, peer: int, epoch: int) -> int:  # noqa: ARG002
        return 0

    def shares_clock(self, peer: int) -> bool:  # noqa: ARG002
        return False

    def changed(self, epoch: int, leader: int, leads: bool, now: float) -> None:  # noqa: ARG002
        self.followers = {peer: _Follower() for peer in self.followers}
        self.changed_at = now

    def members_changed(self, membership: Membership, epoch: int) -> None:
        pass


class JournalVoter:
    """This region's voter in one journal, for one generation. `OpenJournal` calls `tick` and `receive`."""

    def __init__(self, context: JournalContext, journal: Journal, log: JournalLog, host: VoterHost) -> None:
        head = log.store.head
        self.lacks_room = False
        """Whether full disks leave no majority that could flush new items, or the table fills any region's disks.

        Puts and updates are then refused, since their entries would block those of consistent reads and deletes.
        """
        self.stopped = ""
        """In the second case, that region's error. Every region must apply every entry, so one is enough."""
        self._clock, self._journal, self._log, self._host = context.clock, journal, log, host
        self._context, self._generation = context, head.generation
        self._regions = dict(zip(journal.voters, journal.regions, strict=True))
        self._contact = _BeatContact([voter for voter in journal.voters if voter != head.voter])
        self.core = Replica(
            replica=head.voter,
            membership=Membership(journal.voters),
            timing=TIMING,
            random=Random(context.new_id()),
            hard_state=HardState(head.epoch, head.vote),
            log=log.summary(),
            applied=head.commit,
            now=self._clock.boottime(),
            contact=self._contact,
            memory_bytes=MEMORY_BYTES,
            out=head.out,
        )
        self._review_at = NEVER
        self._returns = deque([NEVER] * RETURNS_MAX, RETURNS_MAX)  # when it last recorded that nobody is out any more
        self._election_timeout_s = self.core.election_timeout()
        self._admission: tuple[int, JournalAdmission] | None = None  # with the epoch that it is for
        self._deferred: dict[int, regions_pb2.JournalEntry] = {}  # submissions by id, until a new leader may write
        self._leader_durable = (0, 0)  # the leader's epoch, and the position up to which it has flushed
        self._announced = (0, 0)  # the epoch and position of the last `_announce`
        host.run(partial(log.run, self._flushed, self.core.snapshots.trimmed))

    @property
    def leader(self) -> str:
        """The region that leads, or "" unless one is known and alive."""
        core = self.core
        is_alive = core.leading is not None or core.hears_leader(self._clock.boottime())
        return self._regions[core.leader] if is_alive else ""

    @property
    def silent(self) -> list[str]:
        """On the leader, the regions that have confirmed no beat for an election timeout; otherwise empty."""
        since = self._clock.boottime() - TIMING.election_max
        if self.core.leading is None or self._contact.changed_at > since:
            return []
        return [self._regions[peer] for peer, each in self._contact.followers.items() if each.confirmed_at < since]

    def submit(self, submission: regions_pb2.JournalEntry) -> None:
        """Propose a submission, or forward it to the leader if one is known. It may get lost."""
        if self.core.leading is not None:
            self._propose(submission)
        elif self.core.leader:
            self._send(self.core.leader, regions_pb2.JournalMessage(submission=submission))

    def tick(self) -> None:
        """Run the timers, once per beat: check the quorum or start an election, send the leader's beat, and trim."""
        core, now = self.core, self._clock.boottime()
        if core.leading is not None:
            self._perform(core.elections.check_quorum(now))
        elif not core.epoch and core.replica == self._journal.voters[0]:
            self._perform(core.elections.start_election(now))  # a new journal need not wait for a timeout
        elif (
            core.election_deadline is None  # otherwise `core.tick` starts the election
            and now - max(self._contact.heard_at, core.followed_at) > self._election_timeout_s
        ):
            self._election_timeout_s = core.election_timeout()
            self._perform(core.elections.start_election(now))
        self._perform(core.tick(now))
        if core.leading is not None:
            followers = self._contact.followers.values()
            self._log.trim_to = max(self._log.trim_to, min(self._log.applied, *(each.applied for each in followers)))
            # For this region and each follower that answered recently: whether its disks are full.
            recent = [each for each in followers if now - each.confirmed_at < TIMING.lease]
            full = [self._log.is_full, *(each.is_full for each in recent)]
            self.stopped = max([self._log.stopped, *(each.stopped for each in recent)])
            self.lacks_room = bool(self.stopped) or (any(full) and full.count(False) < 2)  # two of three are a majority
            self._review(now)
            self._beat(now)
        self._log.tick()

    def skip_epochs(self) -> None:
        """Leave behind all epochs that a peer may have won with votes that the copy has forgotten.

        The jump is random, since the same copy may be restored twice.
        """
        count = EPOCHS_SKIPPED * self.core.random.randrange(1, EPOCHS_SKIPPED)
        self._perform(self.core.elections.skip_epochs(count, self._clock.boottime()))

    def receive(self, message: regions_pb2.JournalMessage) -> None:
        """Handle a message from another region."""
        core, sender, now = self.core, message.from_voter, self._clock.boottime()
        kind = message.WhichOneof("content")
        if message.to_voter != core.replica or sender not in self._contact.followers:
            return
        if kind in ("appended", "vote", "beat_reply") and message.generation != self._generation:
            return  # counting a vote that another generation asked for could elect two leaders in one epoch
        match kind:
            case "append":
                append = convert.append_from_wire(sender, core.replica, message.append)
                self._perform(core.step(append, now), message.generation)
            case "vote_request":
                self._perform(core.step(convert.vote_request_from_wire(message.vote_request), now), message.generation)
            case "vote":
                self._perform(core.step(convert.vote_reply_from_wire(message.vote), now))
            case "appended":
                self._acknowledged(convert.append_reply_from_wire(message.appended), now)
            case "beat":
                self._answer_beat(message, now)
            case "beat_reply" if core.leading is not None and message.beat_reply.epoch == core.epoch:
                self._handle_beat_reply(sender, message.beat_reply, now)
            case "submission" if core.leading is not None:
                self._propose(message.submission)

    # --- the core's effects ---

    def _perform(self, effects: Effects, generation: int = 0) -> None:
        """Carry out the core's effects. Replies get `generation`, that of the request which caused them."""
        if effects.save is not None or effects.append:
            self._log.add(effects.save, effects.append)
        for message in effects.send_at_once:
            self._send_core(message, generation)
        for message in effects.send_after_flush:
            self._log.after_flush(partial(self._send_core, message, generation))
        for peer in effects.wake_peers:
            self._replicate(peer)
        if effects.load is not None:
            self._host.run(partial(self._load, *effects.load))
        if effects.apply:
            self._log.commit = effects.apply[-1].position
            self._host.committed(effects.apply)
            # Tell the core that they are applied before the table has them, so that a slow table cannot stop a leader.
            self._perform(self.core.applied_to(effects.apply[-1].position))
        if effects.role_changed:
            deferred, self._deferred = self._deferred, {}
            for submission in deferred.values() if self.core.leading is not None else ():
                self._propose(submission)
            self._host.leader_changed()

    def _flushed(self, position: int, epoch: int) -> None:
        self._perform(self.core.flushed(position, epoch))
        self._infer_commit()
        self._announce()

    async def _load(self, first: int, last: int) -> None:
        """Read entries that the core no longer has in memory, and hand them to it."""
        self._perform(self.core.loaded(await self._log.store.read(first, last)))

    def _send_core(self, message: Message, generation: int) -> None:
        """Encode and send a message of the core. The wire format has a partition id, which is 0 for journals."""
        match message:
            case Append():
                self._send(message.to, regions_pb2.JournalMessage(append=convert.append_to_wire(message)))
            case VoteRequest():
                request = convert.vote_request_to_wire(0, message)
                self._send(message.to, regions_pb2.JournalMessage(vote_request=request))
            case AppendReply():
                appended = convert.append_reply_to_wire(0, message)
                self._send(message.to, regions_pb2.JournalMessage(appended=appended), generation)
            case VoteReply():
                vote = convert.vote_reply_to_wire(0, message)
                self._send(message.to, regions_pb2.JournalMessage(vote=vote), generation)

    def _send(self, to: int, message: regions_pb2.JournalMessage, generation: int = 0) -> None:
        """Address and send a message. A reply passes the request's `generation`; others carry this voter's own."""
        message.journal, message.from_voter, message.to_voter = self._journal.id, self.core.replica, to
        message.generation = generation or self._generation
        self._host.send(self._regions[to], message)

    # --- as the leader ---

    def _propose(self, submission: regions_pb2.JournalEntry) -> None:
        """Append a submission with the rows that pass admission.

        It is deferred while a new leader may not write yet, and dropped while too much is uncommitted.
        """
        core = self.core
        assert core.leading is not None
        if not core.may_write():
            self._deferred[submission.id] = submission
        elif core.log.memory_bytes < UNCOMMITTED_BYTES_MAX:
            if self._admission is None or self._admission[0] != core.epoch:
                self._admission = core.epoch, JournalAdmission(core.leading.first_of_epoch)
            payload = self._admission[1].entry_of(submission, core.last_position + 1)
            self._perform(core.propose([payload], self._clock.boottime()))

    def _replicate(self, peer: int) -> None:
        """Send a follower the entries that it lacks, as far as flow control allows."""
        unacknowledged = self._contact.followers[peer].unacknowledged
        while sum(size for _, size in unacknowledged) < UNACKNOWLEDGED_BYTES_MAX:
            if unacknowledged and self._host.is_congested(self._regions[peer]):
                return  # sending resumes with the next acknowledgement
            append = self.core.sending.append_for(peer, BATCH_BYTES if unacknowledged else SMALL_BATCH_BYTES)
            if append is None:
                return
            if isinstance(append, Fetch):
                self._host.run(partial(self._fetch, append))
            else:
                self._send_append(append)

    async def _fetch(self, fetch: Fetch) -> None:
        """Read from the store the entries that a lagging follower needs, and send them."""
        core = self.core
        try:
            entries = await self._log.store.read(fetch.first_position, core.log.memory_first - 1, fetch.max_bytes)
        except ApiError:
            if fetch.first_position >= core.first_position:
                raise
        if fetch.first_position < core.first_position:  # a restored follower asks for entries that are being trimmed
            entries = []
        if (append := core.sending.fetched(fetch.peer, tuple(entries))) is not None:
            self._send_append(append)
        self._replicate(fetch.peer)

    def _send_append(self, append: Append) -> None:
        follower = self._contact.followers[append.to]
        if not follower.unacknowledged:
            follower.waiting_since = self._clock.boottime()
        size = sum(len(entry.payload) for entry in append.entries) + APPEND_OVERHEAD
        follower.unacknowledged.append((append.previous_position + len(append.entries), size))
        self._send_core(append, 0)

    def _acknowledged(self, reply: AppendReply, now: float) -> None:
        """Handle a follower's reply to an Append. A rejection voids all Appends in flight to it."""
        follower = self._contact.followers[reply.sender]
        if reply.epoch == self.core.epoch:
            follower.waiting_since = now
            # Drop the Appends whose last position the follower has reached, or all after a rejection.
            while follower.unacknowledged and (not reply.accepted or follower.unacknowledged[0][0] <= reply.match):
                follower.unacknowledged.popleft()
        self._perform(self.core.step(reply, now))
        self._announce()

    def _review(self, now: float) -> None:
        """Update who is out, if that is due. Below the feature level, only an accepted loss puts a region out."""
        if now < self._review_at:
            return
        core, before = self.core, self.core.out
        self._review_at = now + partners.REVIEW_SECONDS
        partners.review(core)
        if not self._context.records_partners:
            core.out &= before
        if before and not core.out:
            if now - self._returns[0] < RETURNS_PERIOD_S:
                core.out = before
            else:
                self._returns.append(now)
        self._log.record_out(core.out)

    def _announce(self) -> None:
        """Send an extra beat if the leader's commit or durable position has advanced, so followers apply at once."""
        core = self.core
        if core.leading is not None and (reached := (core.epoch, max(core.commit, core.durable))) > self._announced:
            self._announced = reached
            self._beat(None)

    def _beat(self, sent: float | None) -> None:
        """Send both followers a beat. They reply only if it has a time `sent`, which they echo."""
        core = self.core
        beat = regions_pb2.JournalBeat(
            epoch=core.epoch, commit=core.commit, durable=core.durable, applied_by_all=self._log.trim_to, sent=sent
        )
        beat.lacks_room, beat.stopped = self.lacks_room, self.stopped
        beat.out.extend(core.out)
        for peer in self._contact.followers:
            self._send(peer, regions_pb2.JournalMessage(beat=beat))

    def _handle_beat_reply(self, peer: int, reply: regions_pb2.JournalBeatReply, now: float) -> None:
        """Record a follower's state, and restart replication to it if that has stalled."""
        follower = self._contact.followers[peer]
        if reply.follows:
            follower.confirmed_at, follower.applied = max(follower.confirmed_at, reply.sent), reply.applied
            follower.is_full, follower.stopped = reply.is_full, reply.stopped
        # Stalled: Appends in flight are overdue, or none is in flight and the voter does not follow this leader.
        if now - follower.waiting_since > RESEND_TIMEOUT_S if follower.unacknowledged else not reply.follows:
            follower.unacknowledged.clear()
            self.core.sending.lane_broken(peer)  # makes the core probe for the end of the follower's log
            self._replicate(peer)
        # The core waits for a follower that lacks trimmed entries, or seems to after a late rejection. Such a follower
        # skips those entries, so probe it again.
        if self.core.sending.has_waiting_peers:
            self._perform(self.core.sending.probe_installing())

    # --- as a follower ---

    def _answer_beat(self, message: regions_pb2.JournalMessage, now: float) -> None:
        """Adopt the positions in the beat of the leader that this voter follows, and reply if the beat asks for it."""
        core, beat = self.core, message.beat
        if follows := core.follows(beat.epoch):
            self._contact.heard_at, self.lacks_room, self.stopped = now, beat.lacks_room, beat.stopped
            self._log.trim_to = max(self._log.trim_to, beat.applied_by_all)
            self._leader_durable = max(self._leader_durable, (beat.epoch, beat.durable))
            partners.adopt(core, message.from_voter, beat.out)
            self._log.record_out(core.out)
            self._perform(core.commit_heard(beat.commit, beat.epoch))
            self._infer_commit()
        if beat.HasField("sent"):
            reply = regions_pb2.JournalBeatReply(
                epoch=beat.epoch, sent=beat.sent, follows=follows, applied=self._log.applied, is_full=self._log.is_full
            )
            reply.stopped = self._log.stopped
            self._send(message.from_voter, regions_pb2.JournalMessage(beat_reply=reply), message.generation)

    def _infer_commit(self) -> None:
        """Commit the entries that both the leader and this follower have flushed, without waiting for the leader.

        The two are a majority, so an entry of the leader's epoch that both hold is committed. This saves a round trip
        between regions.
        """
        core, (epoch, durable) = self.core, self._leader_durable
        position = min(durable, core.durable)
        if position > core.commit and core.epoch_at(position) == epoch:
            self._perform(core.commit_heard(position, epoch))
