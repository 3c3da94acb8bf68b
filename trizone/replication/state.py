"""A replica's state, and the questions that it answers without changing."""

from __future__ import annotations

from random import Random
from typing import Literal

from trizone.replication.effects import HardState
from trizone.replication.election import Ballot, Doubt
from trizone.replication.history import History
from trizone.replication.leadership import Leadership
from trizone.replication.lease import NEVER, Contact, NoContact
from trizone.replication.log import Log, LogSummary
from trizone.replication.membership import Membership
from trizone.replication.missing import SnapshotNeed
from trizone.replication.timing import Timing

Role = Literal["leader", "follower", "candidate"]

MEMORY_BYTES = 4 * 1024 * 1024
"""Default size of a leader's entry cache for slow peers. Unapplied entries are kept regardless of it."""
IN_SYNC_UNAPPLIED = 1_000
"""Committed entries that a replica in sync may still have to apply: under load there are always some."""


class State:
    """The fields of a `Replica`. Only this package changes them.

    `membership`: the log's base membership, or `UNKNOWN` for a replica that joins a partition. `restarted_at`: the
    start of this process, or `NEVER` for a new replica. `log_only`: it keeps the log and votes but has no state. A log
    replica may be elected in order to catch up another replica, but it never serves.
    """

    def __init__(
        self,
        *,
        replica: int,
        membership: Membership,
        timing: Timing,
        random: Random,
        hard_state: HardState,
        log: LogSummary,
        applied: int,
        now: float,
        restarted_at: float = NEVER,
        contact: Contact | None = None,
        memory_bytes: int = MEMORY_BYTES,
        log_only: bool = False,
        doubt_seconds: float = 0.0,
    ) -> None:
        self.replica = replica
        self.log_only = log_only
        self.timing = timing
        self.role: Role = "follower"
        self.epoch = hard_state.epoch
        self.vote = hard_state.vote
        self.leader = 0
        self.commit = self.applied = applied
        self.log = Log(log)
        self.durable = self.log.last_position
        assert applied <= self.durable, "applied what the log does not hold"
        if log_only:
            applied = self.applied = self.log.first_position - 1
        self.missing = SnapshotNeed.at_start(applied, self.log.first_position)
        self.commit = max(self.commit, self.log.first_position - 1)
        self.history = History([(0, membership), *log.memberships])
        self.membership = self.history.current
        self.voters = frozenset(self.membership.replicas())
        self.random = random
        self.restarted_at = restarted_at
        self.contact: Contact = contact or NoContact()
        self.contact.members_changed(self.membership, 0)
        self.memory_bytes = memory_bytes
        self.handed = applied
        self.loading = False
        self.matched = self.heard_commit = self.commit
        self.followed_at = NEVER
        self.leader_commit = 0
        """The commit position in the leader's latest append, even if that append was rejected."""
        self.held = 0
        """On a log replica, up to where every live full replica has the log, as the leader said."""
        self.doubt = Doubt(doubt_seconds)
        self.is_contradicted = False
        """A leader's log differs in a committed entry, so a majority has lost data. No append is answered any more."""
        self.ballot: Ballot | None = None
        self.leading: Leadership | None = None
        self.stand_at: float | None = now + self.election_timeout()
        self.yields_until = NEVER
        """Until then, this replica lets a peer whose pre-vote it would grant campaign first."""

    @property
    def last_position(self) -> int:
        """The last position of the log, flushed or not."""
        return self.log.last_position

    @property
    def first_position(self) -> int:
        """The first position of the log, as this core uses it."""
        return self.log.first_position

    @property
    def wanted_snapshot(self) -> int | None:
        """The position that a snapshot must cover to be of use here; None while none is needed."""
        return self.missing.wanted

    @property
    def lacks_state(self) -> bool:
        """Whether the applied state is not there, or is just being replaced."""
        return self.missing.state

    @property
    def electing(self) -> bool:
        """Whether it awaits votes and has had no refusal, or has won and not yet committed its first entry."""
        if self.leading is not None:
            return self.commit < self.leading.first_of_epoch
        return self.ballot is not None and not self.ballot.refused

    @property
    def begins_log(self) -> bool:
        """Whether it leads, and the log holds only its epoch's opening entry. It may propose before that commits."""
        leading = self.leading
        if leading is None or leading.handing_to or self.log_only:
            return False
        return leading.first_of_epoch == self.log.last_position == 1

    @property
    def handing_over(self) -> bool:
        """Whether it leads and has stopped serving for a successor."""
        return self.leading is not None and bool(self.leading.handing_to)

    @property
    def only_epoch_start_unapplied(self) -> bool:
        """Whether the one committed entry left to apply is the empty one that opens an epoch."""
        return self.commit == self.applied + 1 and self.log.epoch_at(self.commit) != self.log.epoch_at(self.applied)

    @property
    def membership_committed(self) -> bool:
        """Whether the current membership is known to be committed."""
        return self.history.position <= self.commit

    @property
    def committed_membership(self) -> Membership:
        """The last one that is known to be committed."""
        return self.history.at(self.commit)

    def membership_at(self, position: int) -> Membership:
        """The membership in force after this position of the log, which is not before its beginning."""
        return self.history.at(position)

    def epoch_at(self, position: int) -> int | None:
        """The epoch at a position in the log or at its base; otherwise None."""
        return self.log.epoch_at(position)

    def match_of(self, peer: int) -> int | None:
        """On a leader, the peer's match position. None on other replicas and for the leader itself."""
        return None if self.leading is None or peer == self.replica else self.leading.match_of(peer)

    def has_for(self, peer: int) -> bool:
        """Whether `append_for` would return something for this peer."""
        return self.leading is not None and self.leading.has_for(peer)

    def follows(self, epoch: int) -> bool:
        """Whether it follows the leader of `epoch`: only then does its node answer that leader's beats for it."""
        return epoch == self.epoch and self.leader not in (0, self.replica)

    def in_sync(self, now: float) -> bool:
        """Whether this replica votes, is in contact with a leader or a majority, and has what is committed."""
        if self.missing.state or self.missing.wanted is not None:
            return False
        if self.membership.joint:  # the old voters still need a majority, and one of them may be lost
            return False
        if not self.is_voter(self.replica) or self.commit - self.applied > IN_SYNC_UNAPPLIED:
            return False
        if self.leading is not None:
            return self.leading.lease_valid(now)
        return self.hears_leader(now) and self.commit >= self.leader_commit

    def may_read(self, now: float) -> bool:
        """Whether the applied state is current. Check this after receiving a request and before replying."""
        return self.may_write() and self.leading is not None and self.leading.lease_valid(now)

    def may_write(self) -> bool:
        """Whether `propose` may be called. A refusal is an answer from state: it needs `may_read` as well."""
        return self.leading is not None and self.leading.serves(self.applied)

    def deadline(self) -> float | None:
        """When `tick` is next wanted; None while a leader is known and nothing is under way."""
        if self.leading is None:
            return self.stand_at
        if self.leading.waited and not (self.leading.handing_to or self.leading.retires):
            return None
        wanted = [] if self.leading.waited else [self.leading.serve_from]
        if self.leading.handing_to:
            wanted.append(self.leading.hand_over_until)
        elif self.leading.retires:
            wanted.append(self.leading.began)
        return min(wanted, default=None)

    def is_voter(self, replica: int) -> bool:
        """Whether a replica votes in the current membership."""
        return replica in self.voters

    def hears_leader(self, now: float) -> bool:
        """Whether a leader was in contact within one lease."""
        if not self.leader:
            return False
        return now - max(self.contact.answered_at(), self.followed_at) < self.timing.lease

    def election_timeout(self) -> float:
        """A fresh random timeout. Log replicas wait longer, so that replicas that can serve campaign first."""
        extra_delay = self.timing.election_max if self.log_only else 0.0
        return extra_delay + self.random.uniform(self.timing.election_min, self.timing.election_max)
