"""The state that a Raft leader keeps for one epoch (term): its peers' progress, its lease, and when it may serve.

The lease rests on *beats*, the heartbeats between nodes (`lease.py`). Without one, answers wait for the confirmation of
a *ticket* (`tickets.py`). A *hand-over* is a leadership transfer. A *log replica* votes and keeps the log but has no
state; the other replicas are *full*.

Invariants:
- The leader serves once `old_leases_expired` is set and an entry of its own epoch is applied.
- Once `successor` is set, it neither reads nor writes until the epoch ends. It sends `HandOver` only after
  `old_leases_expired`, so that the successor need not wait for leases older than this leader's.
- Only flushed copies of an entry count towards a majority, including the leader's own.

Each peer's `Progress` has Raft's `next` and `match` positions (log indexes); `match` is 0 until the peer acknowledges
something in this epoch. Its state is "probing" while the leader looks for where their logs agree, "replicating" after
that, and "installing" while it needs a snapshot. The *shell* is the host that does the I/O.
"""

from collections.abc import Sequence

from trizone.replication.effects import Fetch
from trizone.replication.election import Ballot
from trizone.replication.history import History
from trizone.replication.lease import NEVER, Contact
from trizone.replication.log import Log
from trizone.replication.membership import UNKNOWN, Membership
from trizone.replication.messages import ALL_LACKED, Append, AppendReply, Entry, Lacked
from trizone.replication.progress import Progress
from trizone.replication.quorum import reached_by_majority
from trizone.replication.timing import Timing

LIVE_PEER_TIMEOUT_S = 5.0
"""A peer that has been silent this long is not *live*: log replicas and half-full logs keep nothing for it."""


class Leadership:
    """A leader's state. It is created when a replica has won `epoch`, before it appends anything in it."""

    def __init__(
        self,
        replica: int,
        epoch: int,
        log: Log,
        *,
        history: History,
        timing: Timing,
        contact: Contact,
        now: float,
        ballot: Ballot,
    ) -> None:
        self.replica = replica
        self.epoch = epoch
        self.first_of_epoch = log.last_position + 1
        """The position of the empty entry with which this leader opens its epoch."""
        self.elected_at = now
        self.serve_from = now if ballot.ordered else ballot.serve_from(history.current)
        """When the leases of all earlier leaders have expired. After a hand-over there is no wait."""
        self.old_leases_expired = False
        self.successor = 0
        """The target of the hand-over under way, or 0."""
        self.hand_over_deadline = NEVER
        self.is_hand_over_sent = False
        self.must_hand_over = False
        """Whether the leader must hand over because it is not a voter in the committed membership."""
        self._ballot = ballot
        self._log = log
        self._history = history
        self._membership = membership = history.current
        self._timing = timing
        self._contact = contact
        self._lease_until = self._contact_until = NEVER
        # Former voters stay, because one can still be elected until the membership without it is committed.
        self._other_voters = set(membership.replicas()) - {replica}
        self._confirmed_ticket = 0
        self._majority_heard_at = NEVER  # when the latest beat that a majority confirmed was sent
        self._held = 0  # the position up to which log replicas may trim
        self._lacked: Lacked | None = None
        self._lacked_changed_at: int | None = None  # the log's end when it changed, until the next renewal
        self._is_full_replica = not membership.is_log_only(replica)
        self._has_log_only = membership.has_log_only
        self._progress = {
            member.replica: Progress(next=self.first_of_epoch)
            for member in membership.members
            if member.replica != replica
        }

    @property
    def peers(self) -> tuple[int, ...]:
        """The other members."""
        return tuple(self._progress)

    def membership_changed(self, membership: Membership) -> None:
        """Switch to a new membership, whose voters have yet to confirm the lease.

        The quorum timeout still counts from the last contact with the previous voters.
        """
        # The current time is not known here, so the leader counts itself as of its peers' latest confirmation.
        last = max(map(self._confirmed_at, self._progress), default=NEVER)
        self._majority_heard_at = max(self._majority_heard_at, self._majority_confirmed_at(last))
        self._membership = membership
        self._has_log_only = membership.has_log_only
        self._lease_until = self._contact_until = NEVER
        self._other_voters |= set(membership.replicas()) - {self.replica}
        if self._lacked:  # a new member may lack anything
            self._lacked = ALL_LACKED
        self._progress = {
            member.replica: self._progress.get(member.replica) or Progress(next=self._log.last_position + 1)
            for member in membership.members
            if member.replica != self.replica
        }

    def most_caught_up_voter(self) -> int:
        """Return the other full voter with the longest matching log."""
        others = [voter for voter in self._membership.full_voters if voter != self.replica]
        return max(others, key=lambda voter: (self._progress[voter].match, -voter))

    def caught_up_voter(self) -> int:
        """Return another full voter that has the whole log, or 0 if none has."""
        voter = self.most_caught_up_voter()
        return voter if self._progress[voter].match == self._log.last_position else 0

    # Serving and the lease

    def record_late_vote(self, voter: int, serve_from: float) -> None:
        """Record a vote that arrived after the election, and the expiry of the lease that it reports."""
        self._ballot.grant(voter, serve_from)
        self.serve_from = min(self.serve_from, self._ballot.serve_from(self._membership))

    def serves(self, applied: int) -> bool:
        """Return whether this leader may serve, given that the log is applied up to `applied`."""
        is_ready = self.old_leases_expired and applied >= self.first_of_epoch
        return is_ready and not self.successor and self._is_full_replica

    def lease_valid(self, now: float) -> bool:
        """Return whether the lease covers `now`. The beats are consulted only when the cached lease has run out."""
        if now >= self._lease_until and all(map(self._contact.shares_clock, self._other_voters)):
            self._refresh_contact(now)
            self._lease_until = self._contact_until
        return now < self._lease_until

    def hears_majority(self, now: float) -> bool:
        """Return whether a majority has answered a beat of the last lease period, with or without a promise."""
        if now >= self._contact_until:
            self._refresh_contact(now)
        return now < self._contact_until

    def is_confirmed(self, ticket: int) -> bool:
        """Return whether a majority has confirmed this epoch in reply to messages that carry this ticket's number."""
        if ticket > self._confirmed_ticket:
            confirmed = reached_by_majority(
                self._membership,
                lambda voter: ticket if voter == self.replica else self._contact.confirmed_ticket(voter, self.epoch),
            )
            self._confirmed_ticket = max(self._confirmed_ticket, confirmed)
        return ticket <= self._confirmed_ticket

    def confirmed_at(self, now: float) -> float:
        """Return the latest time at which this is taken to have been the only leader."""
        return now if self.hears_majority(now) else self._majority_heard_at

    def has_lost_quorum(self, now: float, extension: float) -> bool:
        """Return whether no majority has answered for an election timeout plus `extension`."""
        timeout_s = self._timing.election_min + extension
        if now - max(self.elected_at, self._majority_heard_at) <= timeout_s:
            return False
        self._refresh_contact(now)
        return now - self._majority_heard_at > timeout_s

    def _refresh_contact(self, now: float) -> None:
        confirmed = self._majority_confirmed_at(now)
        self._contact_until = confirmed + self._timing.lease
        self._majority_heard_at = max(self._majority_heard_at, confirmed)

    def _majority_confirmed_at(self, now: float) -> float:
        """Return the latest time at which a majority confirmed this leader, which itself counts as of `now`."""
        return reached_by_majority(
            self._membership,
            lambda voter: now if voter == self.replica else self._confirmed_at(voter),
        )

    def _confirmed_at(self, peer: int) -> float:
        return self._contact.confirmed_at(peer, self.epoch)

    # Replication progress

    def replicated(self, durable: int) -> int:
        """Return the last position that a majority holds durably. The leader's own log is durable up to `durable`."""
        return reached_by_majority(
            self._membership, lambda voter: durable if voter == self.replica else self._progress[voter].match
        )

    def match_of(self, peer: int) -> int:
        """Return the position up to which the peer's log is durable and equal to the leader's."""
        return self._progress[peer].match

    def matched_by_all(self) -> int:
        """Return the lowest match position among all peers, including learners."""
        return min((progress.match for progress in self._progress.values()), default=self._log.last_position)

    def substitute_for(self, peer: int) -> tuple[int, bool] | None:
        """Return the follower that completes a quorum without `peer`, and whether it is strictly ahead of `peer`.

        The shell uses this to delay sending to `peer`. Returns None unless the partition has just three voters, both
        followers are receiving new entries, and the other one is not behind.
        """
        membership = self._membership
        if len(self._progress) != 2 or len(membership.voters) != 3 or membership.old_voters or self.successor:
            return None
        first, second = self._progress
        other = second if peer == first else first
        own, others = self._progress.get(peer), self._progress[other]
        if own is None or own.state != "replicating" or others.state != "replicating" or others.match < own.match:
            return None
        return None if own.next < self._log.memory_first else (other, others.match > own.match)

    def has_append_for(self, peer: int) -> bool:
        """Return whether `append_for` has something to send or to fetch for this peer."""
        progress = self._progress.get(peer)
        if progress is None or progress.is_paused():
            return False
        return progress.state == "probing" or progress.needs_append or progress.next <= self._log.last_position

    def append_for(
        self, peer: int, max_bytes: int, commit: int, *, starts_with_snapshot: bool = False
    ) -> Append | Fetch | None:
        """Return the next Append for a peer, or a `Fetch` if its entries must first be read from the node's log.

        If the peer needs trimmed entries, this is an Append with `lowest` set. A peer that rejects it fetches a
        snapshot. With `starts_with_snapshot`, a committed first entry counts as trimmed for a full replica. A new log
        replica skips what was committed without it, so it joins quickly however long the log is.
        """
        if not self.has_append_for(peer):
            return None
        progress = self._progress[peer]
        first = self._log.first_position
        if starts_with_snapshot and progress.next == 1 <= commit and not self._membership.is_log_only(peer):
            first = max(first, 2)
        elif not progress.match and self._is_new_log_replica(peer):
            first = max(first, self._skipped_by_log_replica(commit) + 1)
        if progress.next < first:
            progress.become_probing(first, lowest=True)
            return self._append(peer, progress, (), commit)
        if progress.next > self._log.last_position:
            return self._append(peer, progress, (), commit)
        if progress.next < self._log.memory_first:
            progress.fetching_from = progress.next
            return Fetch(peer, progress.next, max_bytes)
        return self._append(peer, progress, self._log.take(progress.next, max_bytes), commit)

    def _is_new_log_replica(self, peer: int) -> bool:
        return self._membership.is_log_only(peer) and peer in self._membership.learners

    def _skipped_by_log_replica(self, commit: int) -> int:
        """Return the last position that a new log replica may skip.

        If another log replica votes, it may have the only second copy of some entries, and the new one must take those
        over.
        """
        has_predecessor = any(map(self._membership.is_log_only, self._membership.voters))
        return min(commit, self._on_two_full_voters(commit)) if has_predecessor else commit

    def _on_two_full_voters(self, own: int) -> int:
        """Return the last position that two full voters hold, of each set if joint. The leader holds up to `own`.

        A learner does not count: it cannot be elected, so nobody could get the entries from it.
        """

        def second_highest(voters: tuple[int, ...]) -> int:
            full = (voter for voter in voters if not self._membership.is_log_only(voter))
            # The two zeros make the result 0 if there are fewer than two full voters.
            return sorted([0, 0, *(own if voter == self.replica else self.match_of(voter) for voter in full)])[-2]

        return min(map(second_highest, self._membership.sets()))

    def fetched(self, peer: int, entries: Sequence[Entry], commit: int) -> Append | None:
        """Return the Append with the entries read for a `Fetch`, or None if the read failed or is out of date."""
        progress = self._progress.get(peer)
        if progress is None or progress.fetching_from is None:
            return None
        wanted, progress.fetching_from = progress.fetching_from, None
        if (
            not entries
            or entries[0].position != wanted
            or self._log.epoch_at(entries[-1].position) != entries[-1].epoch
        ):
            return None
        return self._append(peer, progress, tuple(entries), commit)

    def _append(self, peer: int, progress: Progress, entries: tuple[Entry, ...], commit: int) -> Append:
        """Build the Append that starts at `progress.next`, and record it as sent."""
        previous = progress.next - 1
        epoch = self._log.epoch_at(previous)
        assert epoch is not None, "the epoch before the first position of a log is known"
        progress.record_sent(previous + len(entries))
        membership = self._history.at(previous) if progress.lowest else UNKNOWN
        return Append(
            self.replica,
            peer,
            self.epoch,
            previous,
            epoch,
            entries,
            commit,
            progress.lowest,
            membership,
            self._held,
            self._lacked,
        )

    def record_reply(self, reply: AppendReply) -> bool:
        """Process a peer's reply in this epoch. Return whether its match position advanced."""
        progress = self._progress.get(reply.sender)
        if progress is None:
            return False
        if reply.accepted:
            assert reply.match <= self._log.last_position, "a peer acknowledged what was never sent"
            return progress.record_acceptance(reply.match)
        progress.record_rejection(self._log.last_not_above(reply.match, reply.hint_epoch))
        return False

    def probe(self, peer: int) -> None:
        """Fall back to probing the peer, because the Appends in flight may have been lost."""
        progress = self._progress.get(peer)
        if progress is not None:
            self._restart_probing(progress)

    def not_followed(self, peer: int) -> bool:
        """Probe a peer that does not follow this epoch, unless an Append is under way. Return whether to send one."""
        progress = self._progress.get(peer)
        if progress is None or progress.is_awaiting_reply or progress.fetching_from is not None:
            return False
        self._restart_probing(progress)
        return True

    def _restart_probing(self, progress: Progress) -> None:
        """Probe from the match position, or from the log's end if that was trimmed, as the peer may have more.

        A peer that has acknowledged nothing in this epoch probably has all earlier entries. Sending it the whole log
        would delay the new leader's first request.
        """
        known = progress.match + 1 if progress.match else self.first_of_epoch
        progress.become_probing(known if known >= self._log.first_position else self._log.last_position + 1)

    def advance_held(self, durable: int, now: float) -> tuple[int, ...]:
        """Raise the position that all live full members hold, and two full voters. Return the log replicas to notify.

        While only one full voter is live, a log replica has the only other copy of new writes, and must keep it.
        """
        full = {peer: each.match for peer, each in self._progress.items() if not self._membership.is_log_only(peer)}
        timeout_s = LIVE_PEER_TIMEOUT_S * self._timing.scale
        live = [match for peer, match in full.items() if now - self._confirmed_at(peer) < timeout_s]
        held = min(durable, self._on_two_full_voters(durable), *live)
        if held <= self._held:
            return ()
        self._held = held
        log_replicas = tuple(peer for peer in self._progress if self._membership.is_log_only(peer))
        for peer in log_replicas:
            self._progress[peer].needs_append = True
        return log_replicas

    def begin_telling_lacked(self) -> None:
        """Have all further Appends say what the slowest members lack: everything, until `renew_lacked` knows better."""
        if not self._lacked:
            self._lacked, self._lacked_changed_at = ALL_LACKED, self._log.last_position

    def renew_lacked(self, now: float) -> tuple[int, ...]:
        """Find what the slowest members lack. Return the peers to notify, if no entry has carried the last change."""
        if not self._lacked:
            return ()
        untold = self.peers if self._lacked_changed_at == self._log.last_position else ()
        for peer in untold:
            self._progress[peer].needs_append = True
        timeout_s = LIVE_PEER_TIMEOUT_S * self._timing.scale
        by_any = by_live = self._log.last_position + 1
        for peer, progress in self._progress.items():
            # One that awaits a snapshot needs only what follows it, and this log keeps that.
            first = max(progress.match + 1, self._log.first_position if progress.state == "installing" else 0)
            by_any = min(by_any, first)
            if now - max(self._confirmed_at(peer), self.elected_at) < timeout_s:
                by_live = min(by_live, first)
        before, self._lacked = self._lacked, Lacked(by_any, by_live)
        self._lacked_changed_at = None if untold or before == self._lacked else self._log.last_position
        return untold

    @property
    def installing(self) -> tuple[int, ...]:
        """The peers that need a snapshot, as far as is known."""
        return tuple([peer for peer, progress in self._progress.items() if progress.state == "installing"])

    @property
    def has_waiting_peers(self) -> bool:
        """Whether a peer needs a snapshot or is a log replica. Polled often, for every partition."""
        if self._has_log_only:
            return True
        for progress in self._progress.values():  # noqa: SIM110  a generator would take twice the time
            if progress.state == "installing":
                return True
        return False

    def probe_installing(self) -> tuple[int, ...]:
        """Probe the peers that needed a snapshot, in case they have installed one, and return them."""
        peers = self.installing
        for peer in peers:
            self._progress[peer].become_probing(self._progress[peer].match + 1)
        return peers
