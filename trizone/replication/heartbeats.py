"""Heartbeats (*beats*) between two nodes: one message for all partitions that one leads and the other follows.

Beats renew the leaders' leases (`lease.py`), carry commit positions, and let followers detect a failed leader. The host
keeps a `LeaderBeats` and a `FollowerBeats` for each peer node; replicas reach them through `contact.py`.

A beat lists the (partition, epoch) pairs that its sender leads, the *enrolled* pairs, as one block of bytes that stays
the same while nothing changes. An epoch is Raft's term. The reply lists the partitions that the peer does not follow in
that epoch; the others are *covered*. So a beat updates just one timestamp on each side, and small tables hold the
exceptions for single partitions.

A reply also confirms the tickets that were taken before its beat left (`tickets.py`). A `ConfirmRequest` does only
that. It refers to an earlier beat instead of listing the pairs, so its cost does not depend on their number.

Invariants:
- At the leader, a reply confirms a pair only if the answered beat listed it, and as of that beat's sending time.
  If it promises a shorter lease than the leader's own, the beat counts as sent that much earlier.
- At the follower, `_covered` holds exactly the pairs of the last beat that are still followed. A replica that leaves
  its leader is removed at once, before any later beat is answered.
- A follower remembers its last answer for a partition until that lease is over, even after it leaves `_covered`.
"""

import struct
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

from trizone.replication.lease import ANY_CLOCK, NEVER, NO_CLOCK
from trizone.replication.tickets import TicketCounter
from trizone.replication.timing import Timing

_PAIR = struct.Struct("<QQ")
_ID = struct.Struct("<Q")
_EXPIRED_KEPT_S = 10.0  # how long an answer is remembered after the lease that it promised
_SENT_TIMES_MAX = 64
"""How many unanswered beats are remembered. A reply to an older one is ignored."""


@dataclass(frozen=True, slots=True)
class Beat:
    """One heartbeat from a leading node.

    `enrolled`: packed (partition, epoch) pairs, `<QQ`, sorted. `commits`: packed (partition, commit position) pairs.
    `clock`: the name of the sender's clock (`lease.py`), or None from a leader that relies on any answer as a lease.
    """

    sequence: int
    enrolled: bytes
    commits: bytes
    clock: str | None = None


@dataclass(frozen=True, slots=True)
class BeatReply:
    """The reply to a beat. `unfollowed`: its partitions, packed as `<Q`, that are not followed in the listed epoch.

    `lease`: the seconds for which it counts as contact. With `shares_clock`, the sender promises them as a lease.
    """

    sequence: int
    unfollowed: bytes
    lease: float
    shares_clock: bool = True


class ConfirmRequest(NamedTuple):
    """Asks a node whether it still follows the pairs of the answered beat with sequence number `beat`."""

    ticket: int
    beat: int


class ConfirmReply(NamedTuple):
    """Repeats a `ConfirmRequest`, and adds `unfollowed` as in a `BeatReply`."""

    ticket: int
    beat: int
    unfollowed: bytes


class ReceivedBeat(NamedTuple):
    """The result of receiving a beat: the reply to send, and the news for local replicas.

    `commits`: (partition, epoch, position) for `Replica.commit_heard`. `withdrawn`: the (partition, epoch) pairs that
    the sender no longer leads, for `Elections.leader_gone`.
    """

    reply: BeatReply
    commits: tuple[tuple[int, int, int], ...]
    withdrawn: tuple[tuple[int, int], ...]


class LeaderBeats:
    """Builds the beats for one peer node, and records which local leaders its replies confirm.

    `first_sequence` must rise across restarts, so that old replies match no new beat: incarnation << 32 will do.
    `clock` names this process's clock, and all peers share its `tickets`.
    """

    def __init__(
        self,
        first_sequence: int = 0,
        timing: Timing | None = None,
        clock: str = ANY_CLOCK,
        tickets: TicketCounter | None = None,
    ) -> None:
        self.timing = timing or Timing()
        self.shares_clock = clock == ANY_CLOCK
        """Whether the peer's last answer promised a lease. Before the first, only an operator's word says so."""
        self.answered_ticket = 0
        """The number of the latest ticket for which the peer has replied."""
        self._clock = clock
        self._tickets = tickets or TicketCounter()
        self._first_sequence = self._ticket_beat = first_sequence  # `_ticket_beat` lists the pairs of that reply
        self._ticket_refused: Collection[int] = ()  # the partitions that it left out
        self.promised_s = self.timing.lease / self.timing.scale
        """The lease of the peer's last answer."""
        self.last_answer_at = NEVER
        self.changed = False
        """Whether pairs were enrolled since the last beat. If so, send the next one now: a lease depends on it."""
        self._sequence = first_sequence
        self._sent: dict[int, tuple[float, int]] = {}  # the time and ticket of unanswered beats, by sequence number
        self._answered_sequence = first_sequence
        self._answered_sent_at = self._confirmed_at = NEVER
        self._enrolled: dict[int, tuple[int, int]] = {}  # by partition: its epoch, and the first beat that lists it
        self._packed = b""  # `Beat.enrolled`, kept up to date
        self._refused: dict[int, float] = {}  # by unfollowed partition: when it was last confirmed
        self._pending_commits: dict[int, tuple[int, int]] = {}  # by partition: position, and first beat with it

    def enrol(self, partition: int, epoch: int) -> None:
        """List `partition` in the beats from now on, because this node leads it in `epoch`."""
        known = self._enrolled.get(partition)
        if known is None or known[0] != epoch:
            self._repack(partition, _PAIR.pack(partition, epoch))
            self._enrolled[partition] = (epoch, self._sequence + 1)
            self._refused.pop(partition, None)
            self.changed = True

    def withdraw(self, partition: int) -> None:
        """Stop listing `partition`, and discard its confirmations."""
        self._repack(partition, b"")
        self._enrolled.pop(partition, None)
        self._refused.pop(partition, None)
        self._pending_commits.pop(partition, None)

    def _repack(self, partition: int, pair: bytes) -> None:
        """Insert, replace or remove the partition's pair."""
        offsets = range(0, len(self._packed), _PAIR.size)
        start = _PAIR.size * bisect_left(offsets, (partition,), key=lambda at: _ID.unpack_from(self._packed, at))
        end = start + _PAIR.size * (partition in self._enrolled)
        self._packed = b"".join((self._packed[:start], pair, self._packed[end:]))

    def commit_moved(self, partition: int, position: int) -> None:
        """Include the new commit position in every beat until one of them is answered."""
        self._pending_commits[partition] = (position, self._sequence + 1)

    def silent(self, now: float, timeout_s: float) -> bool:
        """Return whether a partition is enrolled and the peer has answered no beat of the last `timeout_s` seconds."""
        return bool(self._enrolled) and now - self._answered_sent_at > timeout_s

    @property
    def has_enrolled(self) -> bool:
        """Whether the peer has a replica of any partition that is led here."""
        return bool(self._enrolled)

    @property
    def round_trip_s(self) -> float:
        """How long the last answered beat took. Only after an answer."""
        return self.last_answer_at - self._answered_sent_at

    @property
    def refused(self) -> Collection[int]:
        """The partitions led here that the peer did not follow in its last answer."""
        return self._refused.keys()

    def beat(self, now: float) -> Beat:
        """Return the next beat. Send it at once, because the lease is counted from `now`."""
        self._sequence += 1
        self._sent[self._sequence] = now, self._tickets.last
        if len(self._sent) > _SENT_TIMES_MAX:
            del self._sent[next(iter(self._sent))]
        self.changed = False
        commits = b"".join(_PAIR.pack(partition, commit[0]) for partition, commit in self._pending_commits.items())
        return Beat(self._sequence, self._packed, commits, self._clock)

    def answered(self, reply: BeatReply, now: float) -> tuple[int, ...]:
        """Process a reply, ignoring one that is older than the last.

        Returns the partitions that the peer does not follow, for `Sending.not_followed`. Those that were enrolled again
        or withdrawn since that beat are left out.
        """
        if reply.sequence not in self._sent:
            return ()
        sent_at, ticket = self._sent[reply.sequence]
        self.last_answer_at = now
        refused: dict[int, float] = {}
        for (partition,) in _ID.iter_unpack(reply.unfollowed):
            # `first` is the first beat that listed the pair. The default makes a withdrawn partition fail the test.
            epoch, first = self._enrolled.get(partition, (0, reply.sequence + 1))
            if first <= reply.sequence:
                refused[partition] = self.confirmed_at(partition, epoch)
        self._refused = refused
        self._answered_sequence, self._answered_sent_at = reply.sequence, sent_at
        self._record_ticket(ticket, reply.sequence, refused)
        self.promised_s, self.shares_clock = reply.lease, reply.shares_clock
        shortfall_s = self.timing.lease - self.promised_s
        self._confirmed_at = sent_at - shortfall_s if shortfall_s > 0 else sent_at
        for sequence in [sequence for sequence in self._sent if sequence <= reply.sequence]:
            del self._sent[sequence]
        if self._pending_commits:
            # A replica that does not follow yet ignores the commit position, so resend it.
            pending = self._pending_commits.items()
            self._pending_commits = {p: commit for p, commit in pending if commit[1] > reply.sequence or p in refused}
        return tuple(refused)

    def confirmed_at(self, partition: int, epoch: int) -> float:
        """Return the sending time of the latest beat whose reply confirmed the pair, or `NEVER`."""
        enrolled = self._enrolled.get(partition)
        # Nothing is confirmed in another epoch, or until a beat that listed the pair has been answered.
        if enrolled is None or enrolled[0] != epoch or enrolled[1] > self._answered_sequence:
            return NEVER
        return self._refused.get(partition, self._confirmed_at)

    def confirm_request(self) -> ConfirmRequest:
        """Return a request that covers all tickets so far, for the pairs of the last answered beat."""
        return ConfirmRequest(self._tickets.last, self._answered_sequence)

    def confirmed(self, reply: ConfirmReply) -> None:
        """Process the reply to a `confirm_request`, unless that was sent before a restart."""
        if reply.beat > self._first_sequence:
            refused = {partition for (partition,) in _ID.iter_unpack(reply.unfollowed)}
            self._record_ticket(reply.ticket, reply.beat, refused)

    def confirmed_ticket(self, partition: int, epoch: int) -> int:
        """Return `answered_ticket` if that reply confirmed the pair, and otherwise 0."""
        enrolled = self._enrolled.get(partition)
        if enrolled is None or enrolled[0] != epoch or enrolled[1] > self._ticket_beat:
            return 0
        return 0 if partition in self._ticket_refused else self.answered_ticket

    def _record_ticket(self, ticket: int, beat: int, refused: Collection[int]) -> None:
        if (ticket, beat) >= (self.answered_ticket, self._ticket_beat):
            self.answered_ticket, self._ticket_beat, self._ticket_refused = ticket, beat, refused


def beat_interval(timing: Timing, peers: Iterable[LeaderBeats]) -> float:
    """Return the time between beats. It is scaled only as far as the leases that all peers have promised."""
    known = [beats for beats in peers if beats.has_enrolled or beats.last_answer_at > NEVER]
    promised_s = min((beats.promised_s for beats in known), default=timing.lease)
    return timing.beat * min(1.0, max(promised_s / timing.lease, 1 / timing.scale))


class FollowerBeats:
    """Answers the beats of one peer node, and detects when the leaders on that node have gone silent.

    `clock` names this process's clock.
    """

    def __init__(self, timing: Timing, random: Random, clock: str = ANY_CLOCK) -> None:
        self.heard_at = NEVER
        """When the last beat arrived."""
        self._timing = timing
        self._random = random
        self._clock = clock
        self._promised_at = NEVER  # when an answer last promised a lease
        self._sequence = 0  # of the last beat
        self._enrolled = b""  # as in the last beat
        self._unfollowed = b""  # `_uncovered`, packed for the reply
        self._stale: set[int] = set()  # partitions of the last beat whose replica has changed since
        self._uncovered: set[int] = set()  # partitions of the last beat that are not followed
        self._pairs: dict[int, int] = {}  # `_enrolled`, unpacked: epoch by partition
        self._covered: dict[int, int] = {}  # the pairs that are followed
        self._former_answers: dict[int, float] = {}  # the last answer's time, for partitions no longer covered
        self._forget_at = NEVER  # when `_former_answers` is next pruned
        self._first_beat_deadlines: dict[int, float] = {}  # for followed partitions that no beat has covered yet
        self._silence_deadlines: list[tuple[float, int]] | None = None  # (deadline, partition), drawn once per silence

    def followed(self, partition: int, now: float) -> None:
        """Record that a local replica now follows a leader on that node. It is overdue unless a beat covers it soon."""
        if partition in self._pairs:
            self._stale.add(partition)
        self._first_beat_deadlines[partition] = now + self._election_timeout()

    def left(self, partition: int) -> None:
        """Record that the replica no longer follows a leader on that node. Its last lease promise still holds."""
        if partition in self._pairs:
            self._stale.add(partition)
        self._first_beat_deadlines.pop(partition, None)
        if self._covered.pop(partition, None) is not None:
            self._former_answers[partition] = self.heard_at

    def receive(self, beat: Beat, now: float, follows: Callable[[int, int], bool]) -> ReceivedBeat:
        """Answer a beat. Calls `follows(partition, epoch)` only after a change, and not for pairs still covered.

        Send the reply immediately, before any replica here can change its leader.
        """
        withdrawn: tuple[tuple[int, int], ...] = ()
        if self._stale or beat.enrolled != self._enrolled:
            withdrawn = self._update_coverage(beat.enrolled, follows)
        if self._former_answers and now >= self._forget_at:
            self._forget_at, horizon = now + _EXPIRED_KEPT_S, now - self._timing.lease - _EXPIRED_KEPT_S
            self._former_answers = {partition: at for partition, at in self._former_answers.items() if at > horizon}
        self.heard_at, self._sequence = now, beat.sequence
        promises = beat.clock is None or beat.clock == self._clock != NO_CLOCK
        if promises:
            self._promised_at = now
        self._silence_deadlines = None
        covered = self._covered
        commits = tuple(
            (partition, covered[partition], position)
            for partition, position in (_PAIR.iter_unpack(beat.commits) if beat.commits else ())
            if partition in covered
        )
        reply = BeatReply(beat.sequence, self._unfollowed, self._timing.lease, promises)
        return ReceivedBeat(reply, commits, withdrawn)

    def confirm(self, request: ConfirmRequest, follows: Callable[[int, int], bool]) -> ConfirmReply | None:
        """Answer a request, unless a restart has forgotten its beat. Calls `follows` only for changed replicas."""
        if request.beat > self._sequence:
            return None
        left = (partition for partition in sorted(self._stale) if not follows(partition, self._pairs[partition]))
        return ConfirmReply(request.ticket, request.beat, self._unfollowed + b"".join(map(_ID.pack, left)))

    def promised_at(self, partition: int) -> float:
        """Return a time at or after the last answer that promised a lease for `partition`, or `NEVER`."""
        return min(self.answered_at(partition), self._promised_at)

    def answered_at(self, partition: int) -> float:
        """Return when a beat that covered `partition` was last answered; `NEVER` if none was, or very long ago."""
        if partition in self._covered:
            return self.heard_at
        return self._former_answers.get(partition, NEVER)

    def overdue(self, now: float) -> list[int]:
        """Return the partitions whose replica should campaign now: the leader's node is silent or never listed them.

        Each waits its own random election timeout, which makes split votes rare. A partition is returned once per
        silence; after that, `Replica.deadline` drives it.
        """
        due = [partition for partition, at in self._first_beat_deadlines.items() if at <= now]
        for partition in due:
            del self._first_beat_deadlines[partition]
        if self._covered and now - self.heard_at >= self._timing.election_min:
            if self._silence_deadlines is None:
                self._silence_deadlines = sorted((self.heard_at + self._election_timeout(), p) for p in self._covered)
                self._silence_deadlines.reverse()  # so that the earliest is popped first
            while self._silence_deadlines and self._silence_deadlines[-1][0] <= now:
                partition = self._silence_deadlines.pop()[1]
                if partition in self._covered:
                    due.append(partition)
        return due

    def _update_coverage(self, enrolled: bytes, follows: Callable[[int, int], bool]) -> tuple[tuple[int, int], ...]:
        """Recheck the partitions that changed or were uncovered. Return the covered pairs that the peer withdrew."""
        changed, self._stale = self._stale | self._uncovered, set()
        if enrolled.startswith(self._enrolled):  # new partitions have the highest ids
            added = dict(_PAIR.iter_unpack(enrolled[len(self._enrolled) :]))
            self._pairs.update(added)
            changed.update(added)
        else:
            before, self._pairs = self._pairs, dict(_PAIR.iter_unpack(enrolled))
            changed.update(partition for partition, _ in before.items() ^ self._pairs.items())
        self._enrolled = enrolled
        withdrawn = []
        for partition in sorted(changed):
            epoch = self._pairs.get(partition)
            self._uncovered.discard(partition)
            if epoch is not None and follows(partition, epoch):
                self._covered[partition] = epoch
                self._former_answers.pop(partition, None)
                self._first_beat_deadlines.pop(partition, None)
                continue
            if epoch is not None:
                self._uncovered.add(partition)
            if (covered_epoch := self._covered.pop(partition, None)) is not None:
                self._former_answers[partition] = self.heard_at
                if epoch is None:
                    withdrawn.append((partition, covered_epoch))
        self._unfollowed = b"".join(map(_ID.pack, sorted(self._uncovered)))
        return tuple(withdrawn)

    def _election_timeout(self) -> float:
        return self._random.uniform(self._timing.election_min, self._timing.election_max)
