"""The state of one Raft replica, and the read-only queries on it.

`Replica` extends `State` with the event handlers. An epoch is Raft's term, and a position is its log index. The *shell*
is the host that does the I/O. Replica id 0 means nobody. Times are seconds on the shell's clock.
"""

from random import Random
from typing import Literal

from trizone.replication.effects import HardState
from trizone.replication.election import Ballot, Doubt
from trizone.replication.history import History
from trizone.replication.leadership import Leadership
from trizone.replication.lease import NEVER, Contact, NoContact
from trizone.replication.log import Log, LogSummary
from trizone.replication.membership import Membership
from trizone.replication.messages import ALL_LACKED, Lacked
from trizone.replication.missing import SnapshotNeed
from trizone.replication.tickets import Ticket
from trizone.replication.timing import Timing

type Role = Literal["leader", "follower", "candidate"]

MEMORY_BYTES = 4 * 1024 * 1024
"""Default size of a leader's entry cache for slow peers. Unapplied entries are kept regardless of it."""
_VERSION_BITS = 32
IN_SYNC_UNAPPLIED_MAX = 1_000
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
        doubt: Doubt | None = None,
        out: frozenset[int] = frozenset(),
    ) -> None:
        self.replica = replica
        """This replica's id."""
        self.log_only = log_only
        self.timing = timing
        self.role: Role = "follower"
        self.epoch = hard_state.epoch
        self.vote = hard_state.vote
        self.leader = 0
        self.commit = self.applied = applied
        self.log = Log(log)
        self.durable = self.log.last_position
        """The last position that is flushed to the local log."""
        assert applied <= self.durable, "applied what the log does not hold"
        if log_only:
            # It has no state that could be missing, so everything before its log counts as applied.
            applied = self.applied = self.log.first_position - 1
        self.snapshot_need = SnapshotNeed.at_start(applied, self.log.first_position)
        self.commit = max(self.commit, self.log.first_position - 1)
        self.history = History([(0, membership), *log.memberships])
        self.membership = self.history.current
        self.voters = frozenset(self.membership.replicas())
        """The voters of the current membership; of both sets if it is joint."""
        self.random = random
        self.restarted_at = restarted_at
        self.contact: Contact = contact or NoContact()
        self.contact.members_changed(self.membership, 0)
        self.memory_bytes = memory_bytes
        self.applying = applied
        """The last position that was given to the shell to apply."""
        self.is_loading = False
        """Whether the shell is reading entries for `Effects.load`."""
        self.matched = self.known_commit = self.commit
        """On a follower, the log is known to equal the leader's up to `matched`.

        `known_commit` is the highest commit position heard. `commit` follows it only as far as `matched`.
        """
        self.followed_at = NEVER
        """When it last became a follower. This counts as contact with the leader before the first heartbeat."""
        self.leader_commit = 0
        """The commit position in the leader's latest append, even if that append was rejected."""
        self.held_by_peers = 0
        """On a log replica, the position up to which enough full replicas have the log, as the leader has said."""
        self.lacked: Lacked | None = ALL_LACKED
        """As in the latest `Append`. From its start or its own election until the next one, anything may be lacked."""
        self.doubt = doubt or Doubt()
        self.out = out
        """The other voters that may lack acknowledged writes (`partners.py`). The shell stores it."""
        self.reviewed_commits = (0, 0)
        """On a leader, the commit positions at its last two reviews of `out`."""
        self.is_contradicted = False
        """A leader's log differs in a committed entry, so a majority has lost data. No append is answered any more."""
        self.ballot: Ballot | None = None
        """The votes or pre-votes collected so far, while this replica campaigns."""
        self.leading: Leadership | None = None
        """The leader's state, while this replica leads."""
        self.election_deadline: float | None = now + self.election_timeout()
        """The election deadline: when to start a pre-vote.

        None on a leader, and on a follower whose leader is monitored by the node's heartbeats.
        """
        self.yields_until = NEVER
        """Until then, this replica lets a peer whose pre-vote it would grant campaign first."""

    @property
    def last_position(self) -> int:
        """The last position of the log, flushed or not."""
        return self.log.last_position

    @property
    def first_position(self) -> int:
        """The first position that has not been trimmed from the log."""
        return self.log.first_position

    @property
    def wanted_snapshot(self) -> int | None:
        """The position that a snapshot must cover to be useful here, or None if none is needed."""
        return self.snapshot_need.wanted

    @property
    def lacks_state(self) -> bool:
        """Whether the applied state is missing or is being replaced."""
        return self.snapshot_need.lacks_state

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
        if leading is None or leading.successor or self.log_only:
            return False
        return leading.first_of_epoch == self.log.last_position == 1

    @property
    def handing_over(self) -> bool:
        """Whether it leads but has stopped serving, in order to transfer leadership."""
        return self.leading is not None and bool(self.leading.successor)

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
        """The latest membership that is known to be committed."""
        return self.history.at(self.commit)

    @property
    def needed_voters(self) -> frozenset[int]:
        """The other voters without which this replica's vote does not count, after a restart (`election.Doubt`)."""
        if not self.doubt.holds:
            return frozenset()
        others = self.voters - {self.replica}
        if others & self.out:
            return others - self.out or others
        return others if self.doubt.wait_s else frozenset()

    def membership_at(self, position: int) -> Membership:
        """Return the membership in force after `position`, which must not precede the log's base."""
        return self.history.at(position)

    def epoch_at(self, position: int) -> int | None:
        """Return the epoch at a position in the log or at its base; otherwise None."""
        return self.log.epoch_at(position)

    def match_of(self, peer: int) -> int | None:
        """Return the peer's match position on a leader; None on other replicas and for the leader itself."""
        return None if self.leading is None or peer == self.replica else self.leading.match_of(peer)

    def has_append_for(self, peer: int) -> bool:
        """Return whether `Sending.append_for` has something for this peer."""
        return self.leading is not None and self.leading.has_append_for(peer)

    def follows(self, epoch: int) -> bool:
        """Return whether it follows the leader of `epoch`. Only then does its node confirm that leader."""
        return epoch == self.epoch and self.leader not in (0, self.replica)

    @property
    def held(self) -> int:
        """The position up to which a log replica may trim. It follows the flushes, as no further Append may come."""
        return min(self.held_by_peers, self.durable)

    def in_sync(self, now: float) -> bool:
        """Return whether this replica votes, is in contact with a leader or a majority, and has what is committed."""
        if self.snapshot_need.lacks_state or self.snapshot_need.wanted is not None:
            return False
        if self.membership.joint:  # the old voters still need a majority, and one of them may be lost
            return False
        if not self.is_voter(self.replica) or self.commit - self.applied > IN_SYNC_UNAPPLIED_MAX:
            return False
        if self.leading is not None:
            return self.leading.hears_majority(now)
        return self.hears_leader(now) and self.commit >= self.leader_commit

    def may_read(self, now: float) -> bool:
        """Return whether its lease lets it answer a strong read alone. Check this between the request and the reply."""
        return self.may_write() and self.leading is not None and self.leading.lease_valid(now)

    def may_begin_read(self, now: float) -> bool:
        """Return whether it serves and hears a majority. Unless it `may_read`, the reply waits for `is_confirmed`."""
        return self.may_write() and self.leading is not None and self.leading.hears_majority(now)

    def is_confirmed(self, ticket: Ticket) -> bool:
        """Return whether a majority has confirmed its epoch since it took the ticket, by a reply or by a commit."""
        if self.leading is None or ticket.epoch != self.epoch:
            return False
        return self.commit > ticket.position or self.leading.is_confirmed(ticket.number)

    @property
    def term_token(self) -> int:
        """A name for its epoch and members, or 0 unless it leads or follows as one of three settled voters.

        If a leader and a follower name the same one after a request has arrived, that confirms the leader too.
        """
        is_one_of_three = len(self.voters) == 3 and self.replica in self.voters and not self.membership.joint
        if self.leader and is_one_of_three and self.membership_committed:
            token = self.epoch << _VERSION_BITS | self.membership.version
            if not (self.membership.version >> _VERSION_BITS or token >> 64):
                return token
        return 0

    def may_await(self, ticket: Ticket, now: float) -> bool:
        """Return whether the ticket may still be confirmed soon: it leads that epoch, and hears a majority."""
        return self.leading is not None and ticket.epoch == self.epoch and self.leading.hears_majority(now)

    def may_write(self) -> bool:
        """Return whether `propose` may be called. Rejecting a write reveals state, so that is a strong read."""
        return self.leading is not None and self.leading.serves(self.applied)

    def deadline(self) -> float | None:
        """Return when `tick` must next be called, or None while a leader is known and nothing is under way."""
        if self.leading is None:
            return self.election_deadline
        if self.leading.old_leases_expired and not (self.leading.successor or self.leading.must_hand_over):
            return None
        wanted = [] if self.leading.old_leases_expired else [self.leading.serve_from]
        if self.leading.successor:
            wanted.append(self.leading.hand_over_deadline)
        elif self.leading.must_hand_over:
            # A time in the past, so that the hand-over starts at the next opportunity.
            wanted.append(self.leading.elected_at)
        return min(wanted, default=None)

    def is_voter(self, replica: int) -> bool:
        """Return whether a replica votes in the current membership."""
        return replica in self.voters

    def hears_leader(self, now: float) -> bool:
        """Return whether a leader is known and was in contact within the last lease period."""
        if not self.leader:
            return False
        return now - max(self.contact.answered_at(), self.followed_at) < self.timing.lease

    def election_timeout(self) -> float:
        """Draw a random timeout. Log replicas wait longer, so that replicas that can serve campaign first."""
        extra_delay = self.timing.election_max if self.log_only else 0.0
        return extra_delay + self.random.uniform(self.timing.election_min, self.timing.election_max)
