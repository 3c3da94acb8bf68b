"""Beats between two nodes: one message for all partitions that one leads and the other follows.

A beat carries the (partition, epoch) pairs that its sender leads, as one block of bytes that stays the same while
nothing changes, and the commit positions that moved. The answer lists the partitions that its sender does not follow
at that epoch. What a beat renews, on either side, is therefore one time per pair of nodes; what differs for single
partitions is kept apart, in small tables of exceptions.

Invariants:
- at the leader, a pair is confirmed by an answer only if the answered beat held it, and at that beat's sending time;
- at the follower, `covered` holds exactly the pairs that the last beat held and that are still followed: a replica that
  leaves its leader is taken out at once, before any later beat is answered;
- what a follower answered for a partition outlasts its lease: leaving `covered` keeps the time of the last answer.
"""

from __future__ import annotations

import struct
from bisect import bisect_left
from collections.abc import Callable, Collection
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

from trizone.replication.lease import NEVER
from trizone.replication.timing import Timing

_PAIR = struct.Struct("<QQ")
_ID = struct.Struct("<Q")
_EXPIRED_KEPT_S = 10.0  # how long an answer is remembered after the lease that it promised
_SENT_KEPT = 64


@dataclass(frozen=True, slots=True)
class Beat:
    """`enrolled`: packed (partition, epoch) pairs, `<QQ`, sorted; `commits`: packed (partition, position) pairs."""

    sequence: int
    enrolled: bytes
    commits: bytes


@dataclass(frozen=True, slots=True)
class BeatReply:
    """`unfollowed`: packed partitions, `<Q`, of the beat that the sender does not follow at the epoch named there."""

    sequence: int
    unfollowed: bytes


class ReceivedBeat(NamedTuple):
    """`commits`: (partition, epoch, position) for `Replica.commit_heard`.

    `withdrawn`: (partition, epoch) that the node no longer leads, for `Replica.leader_gone`.
    """

    reply: BeatReply
    commits: tuple[tuple[int, int, int], ...]
    withdrawn: tuple[tuple[int, int], ...]


class LeaderBeats:
    """At the node that leads, for one peer. `first_sequence` rises over restarts: incarnation << 32 will do."""

    def __init__(self, first_sequence: int = 0) -> None:
        self.last_answer_at = NEVER
        self.changed = False
        """Whether pairs were enrolled since the last beat. If so, send the next one now: a lease depends on it."""
        self._sequence = first_sequence
        self._sent: dict[int, float] = {}
        self._answered = first_sequence
        self._answered_sent_at = NEVER
        self._enrolled: dict[int, tuple[int, int]] = {}
        self._packed = b""
        self._refused: dict[int, float] = {}
        self._moved: dict[int, tuple[int, int]] = {}

    def enrol(self, partition: int, epoch: int) -> None:
        """This node leads `partition` in `epoch`."""
        known = self._enrolled.get(partition)
        if known is None or known[0] != epoch:
            self._repack(partition, _PAIR.pack(partition, epoch))
            self._enrolled[partition] = (epoch, self._sequence + 1)
            self._refused.pop(partition, None)
            self.changed = True

    def withdraw(self, partition: int) -> None:
        """This node no longer leads `partition`; what was confirmed for it no longer counts."""
        self._repack(partition, b"")
        self._enrolled.pop(partition, None)
        self._refused.pop(partition, None)
        self._moved.pop(partition, None)

    def _repack(self, partition: int, pair: bytes) -> None:
        """Insert, replace or remove the partition's pair."""
        offsets = range(0, len(self._packed), _PAIR.size)
        start = _PAIR.size * bisect_left(offsets, (partition,), key=lambda at: _ID.unpack_from(self._packed, at))
        end = start + _PAIR.size * (partition in self._enrolled)
        self._packed = b"".join((self._packed[:start], pair, self._packed[end:]))

    def commit_moved(self, partition: int, position: int) -> None:
        """Includes the commit position in every beat until one of them is answered."""
        self._moved[partition] = (position, self._sequence + 1)

    def silent(self, now: float, timeout_s: float) -> bool:
        """Whether something is led here and the peer has answered no beat of the last `timeout_s` seconds."""
        return bool(self._enrolled) and now - self._answered_sent_at > timeout_s

    @property
    def refused(self) -> Collection[int]:
        """The partitions led here that the peer did not follow in its last answer."""
        return self._refused.keys()

    def beat(self, now: float) -> Beat:
        """The next beat, which must leave at once: a lease is counted from `now`."""
        self._sequence += 1
        self._sent[self._sequence] = now
        if len(self._sent) > _SENT_KEPT:
            del self._sent[next(iter(self._sent))]
        self.changed = False
        commits = b"".join(_PAIR.pack(partition, moved[0]) for partition, moved in self._moved.items())
        return Beat(self._sequence, self._packed, commits)

    def answered(self, reply: BeatReply, now: float) -> tuple[int, ...]:
        """Processes a reply, ignoring one that is older than the last.

        Returns the partitions that are enrolled as they were in that beat and not followed, for `Replica.not_followed`.
        """
        sent_at = self._sent.get(reply.sequence)
        if sent_at is None or reply.sequence <= self._answered:
            return ()
        self.last_answer_at = now
        refused: dict[int, float] = {}
        for (partition,) in _ID.iter_unpack(reply.unfollowed):
            epoch, first = self._enrolled.get(partition, (0, reply.sequence + 1))
            if first <= reply.sequence:
                refused[partition] = self.confirmed_at(partition, epoch)
        self._refused = refused
        self._answered, self._answered_sent_at = reply.sequence, sent_at
        for sequence in [sequence for sequence in self._sent if sequence <= reply.sequence]:
            del self._sent[sequence]
        if self._moved:
            # A replica that does not follow yet ignores the commit position, so resend it.
            self._moved = {p: moved for p, moved in self._moved.items() if moved[1] > reply.sequence or p in refused}
        return tuple(refused)

    def confirmed_at(self, partition: int, epoch: int) -> float:
        """Sending time of the latest beat that held the pair and was answered without refusing it; `NEVER` if none."""
        enrolled = self._enrolled.get(partition)
        if enrolled is None or enrolled[0] != epoch or enrolled[1] > self._answered:
            return NEVER
        return self._refused.get(partition, self._answered_sent_at)


class FollowerBeats:
    """At the node that follows, for one peer that leads."""

    def __init__(self, timing: Timing, random: Random) -> None:
        self.heard_at = NEVER
        self._timing = timing
        self._random = random
        self._enrolled = b""
        self._unfollowed = b""
        self._stale: set[int] = set()  # partitions of the last beat whose replica has changed since
        self._uncovered: set[int] = set()
        self._pairs: dict[int, int] = {}
        self._covered: dict[int, int] = {}
        self._left: dict[int, float] = {}
        self._forget_at = NEVER
        self._awaited: dict[int, float] = {}
        self._schedule: list[tuple[float, int]] | None = None

    def followed(self, partition: int, now: float) -> None:
        """A replica here has begun to follow a leader on that node, whose beat should soon say so too."""
        if partition in self._pairs:
            self._stale.add(partition)
        self._awaited[partition] = now + self._election_timeout()

    def left(self, partition: int) -> None:
        """The replica no longer follows a leader on that node. Its last lease promise still holds."""
        if partition in self._pairs:
            self._stale.add(partition)
        self._awaited.pop(partition, None)
        if self._covered.pop(partition, None) is not None:
            self._left[partition] = self.heard_at

    def receive(self, beat: Beat, now: float, follows: Callable[[int, int], bool]) -> ReceivedBeat:
        """Answers a beat. Calls `follows(partition, epoch)` only after a change, and not for pairs still covered.

        Send the reply immediately, before any replica here can change its leader.
        """
        withdrawn: tuple[tuple[int, int], ...] = ()
        if self._stale or beat.enrolled != self._enrolled:
            withdrawn = self._look_again(beat.enrolled, follows)
        if self._left and now >= self._forget_at:
            self._forget_at, horizon = now + _EXPIRED_KEPT_S, now - self._timing.lease - _EXPIRED_KEPT_S
            self._left = {partition: at for partition, at in self._left.items() if at > horizon}
        self.heard_at = now
        self._schedule = None
        covered = self._covered
        commits = tuple(
            (partition, covered[partition], position)
            for partition, position in (_PAIR.iter_unpack(beat.commits) if beat.commits else ())
            if partition in covered
        )
        return ReceivedBeat(BeatReply(beat.sequence, self._unfollowed), commits, withdrawn)

    def answered_at(self, partition: int) -> float:
        """When a beat was last answered that covered `partition`; `NEVER` if none was, or its lease is long over."""
        if partition in self._covered:
            return self.heard_at
        return self._left.get(partition, NEVER)

    def overdue(self, now: float) -> list[int]:
        """Partitions whose replica should campaign now: the leader's node is silent or never enrolled them.

        Each waits its own random election timeout, which makes split votes rare. A partition is returned once per
        silence; after that, `Replica.deadline` drives it.
        """
        due = [partition for partition, at in self._awaited.items() if at <= now]
        for partition in due:
            del self._awaited[partition]
        if self._covered and now - self.heard_at >= self._timing.election_min:
            if self._schedule is None:
                self._schedule = sorted((self.heard_at + self._election_timeout(), p) for p in self._covered)
                self._schedule.reverse()
            while self._schedule and self._schedule[-1][0] <= now:
                partition = self._schedule.pop()[1]
                if partition in self._covered:
                    due.append(partition)
        return due

    def _look_again(self, enrolled: bytes, follows: Callable[[int, int], bool]) -> tuple[tuple[int, int], ...]:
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
                self._left.pop(partition, None)
                self._awaited.pop(partition, None)
                continue
            if epoch is not None:
                self._uncovered.add(partition)
            if (covered_epoch := self._covered.pop(partition, None)) is not None:
                self._left[partition] = self.heard_at
                if epoch is None:
                    withdrawn.append((partition, covered_epoch))
        self._unfollowed = b"".join(map(_ID.pack, sorted(self._uncovered)))
        return tuple(withdrawn)

    def _election_timeout(self) -> float:
        return self._random.uniform(self._timing.election_min, self._timing.election_max)
