"""A leader's own knowledge in one epoch: its peers' progress, its lease, and when it may serve.

Invariants:
- it serves once every older lease has surely ended (`waited`) and an entry of its own epoch is applied;
- once `handing_to` is set it neither reads nor writes, until the epoch ends; the order leaves only after `waited`, so
  that its target need not wait for leases older than this leader's;
- an entry counts as replicated where it is durable; of its own log, too, only what is flushed counts.
"""

from __future__ import annotations

from collections.abc import Sequence

from trizone.replication.effects import Fetch
from trizone.replication.election import Ballot
from trizone.replication.history import History
from trizone.replication.lease import NEVER, Contact
from trizone.replication.log import Log
from trizone.replication.membership import UNKNOWN, Membership
from trizone.replication.messages import Append, AppendReply, Entry
from trizone.replication.progress import Progress
from trizone.replication.quorum import reached_by_majority
from trizone.replication.timing import Timing

HELD_BY_LIVE_SECONDS = 5.0
"""Log replicas trim their logs without waiting for a peer that has been silent this long."""


class Leadership:
    """Begins when a replica has won `epoch`, before it has appended anything in it."""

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
        self.began = now
        self.serve_from = now if ballot.ordered else ballot.serve_from(history.current)
        self.waited = False
        self.handing_to = 0
        self.hand_over_until = NEVER
        self.order_sent = False
        self.retires = False
        """Whether the leader must hand over because it is not a voter in the committed membership."""
        self._ballot = ballot
        self._log = log
        self._history = history
        self._membership = membership = history.current
        self._timing = timing
        self._contact = contact
        self._lease_until = NEVER
        self._heard_at = NEVER
        self._held = 0
        self._serving_kind = not membership.is_log_only(replica)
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
        """Switches to a new membership, whose voters have yet to confirm the lease.

        The quorum timeout still counts from the last contact with the previous voters.
        """
        last = max(map(self._confirmed_at, self._progress), default=NEVER)
        self._heard_at = max(self._heard_at, self._confirmed(last))
        self._membership = membership
        self._has_log_only = membership.has_log_only
        self._lease_until = NEVER
        self._progress = {
            member.replica: self._progress.get(member.replica) or Progress(next=self._log.last_position + 1)
            for member in membership.members
            if member.replica != self.replica
        }

    def nearest(self) -> int:
        """The other full voter with the longest matching log."""
        others = [voter for voter in self._membership.full_voters if voter != self.replica]
        return max(others, key=lambda voter: (self._progress[voter].match, -voter))

    def complete(self) -> int:
        """A full voter that has all of the log; 0 if none has."""
        nearest = self.nearest()
        return nearest if self._progress[nearest].match == self._log.last_position else 0

    # Serving and the lease

    def voted(self, voter: int, serve_from: float) -> None:
        """Records a vote that arrived after the election, and the expiry of the lease that it reports."""
        self._ballot.grant(voter, serve_from)
        self.serve_from = min(self.serve_from, self._ballot.serve_from(self._membership))

    def serves(self, applied: int) -> bool:
        """Whether all earlier leases have expired and an entry of this epoch is applied."""
        return self.waited and applied >= self.first_of_epoch and not self.handing_to and self._serving_kind

    def lease_valid(self, now: float) -> bool:
        """Whether a majority's answers to beats cover `now`. Asks the contact only when the known lease has run out."""
        if now >= self._lease_until:
            self._look(now)
        return now < self._lease_until

    def unheard(self, now: float, extension: float) -> bool:
        """Whether no majority has answered for an election timeout plus `extension`."""
        timeout_s = self._timing.election_min + extension
        if now - max(self.began, self._heard_at) <= timeout_s:
            return False
        self._look(now)
        return now - self._heard_at > timeout_s

    def _look(self, now: float) -> None:
        confirmed = self._confirmed(now)
        self._lease_until = confirmed + self._timing.lease
        self._heard_at = max(self._heard_at, confirmed)

    def _confirmed(self, now: float) -> float:
        return reached_by_majority(
            self._membership,
            lambda voter: now if voter == self.replica else self._confirmed_at(voter),
        )

    def _confirmed_at(self, peer: int) -> float:
        return self._contact.confirmed_at(peer, self.epoch)

    # Replication progress

    def replicated(self, durable: int) -> int:
        """The last position that a majority holds durably; the leader itself does up to `durable`."""
        return reached_by_majority(
            self._membership, lambda voter: durable if voter == self.replica else self._progress[voter].match
        )

    def match_of(self, peer: int) -> int:
        """The peer's match position: its log is durable and equal to the leader's up to there."""
        return self._progress[peer].match

    def matched_by_all(self) -> int:
        """The lowest match position among the voters."""
        return min((progress.match for progress in self._progress.values()), default=self._log.last_position)

    def substitute_for(self, peer: int) -> tuple[int, bool] | None:
        """The follower that completes a quorum without `peer`, and whether its log is longer rather than as long.

        None unless the partition has just three voters, and both followers are receiving new entries.
        """
        membership = self._membership
        if len(self._progress) != 2 or len(membership.voters) != 3 or membership.old_voters or self.handing_to:
            return None
        first, second = self._progress
        other = second if peer == first else first
        own, others = self._progress.get(peer), self._progress[other]
        if own is None or own.state != "replicating" or others.state != "replicating" or others.match < own.match:
            return None
        return None if own.next < self._log.memory_first else (other, others.match > own.match)

    def has_for(self, peer: int) -> bool:
        """Whether `append_for` has something to send or to fetch."""
        progress = self._progress.get(peer)
        if progress is None or progress.waits():
            return False
        return progress.state == "probing" or progress.tell or progress.next <= self._log.last_position

    def append_for(self, peer: int, max_bytes: int, commit: int) -> Append | Fetch | None:
        """The next message for a peer, or a request to read entries from the log.

        If the peer needs trimmed entries, this is an Append with `lowest` set. A peer that rejects it fetches a
        snapshot.
        """
        if not self.has_for(peer):
            return None
        progress = self._progress[peer]
        if progress.next < self._log.first_position:
            progress.become_probing(self._log.first_position, lowest=True)
            return self._append(peer, progress, (), commit)
        if progress.next > self._log.last_position:
            return self._append(peer, progress, (), commit)
        if progress.next < self._log.memory_first:
            progress.fetching = progress.next
            return Fetch(peer, progress.next, max_bytes)
        return self._append(peer, progress, self._log.take(progress.next, max_bytes), commit)

    def fetched(self, peer: int, entries: Sequence[Entry], commit: int) -> Append | None:
        """The message with the entries read for `peer`, or None if they are no longer needed."""
        progress = self._progress.get(peer)
        if progress is None or progress.fetching is None:
            return None
        wanted, progress.fetching = progress.fetching, None
        if (
            not entries
            or entries[0].position != wanted
            or self._log.epoch_at(entries[-1].position) != entries[-1].epoch
        ):
            return None
        return self._append(peer, progress, tuple(entries), commit)

    def _append(self, peer: int, progress: Progress, entries: tuple[Entry, ...], commit: int) -> Append:
        previous = progress.next - 1
        epoch = self._log.epoch_at(previous)
        assert epoch is not None, "the epoch before the first position of a log is known"
        progress.sent(previous + len(entries))
        membership = self._history.at(previous) if progress.lowest else UNKNOWN
        return Append(
            self.replica, peer, self.epoch, previous, epoch, entries, commit, progress.lowest, membership, self._held
        )

    def heard(self, reply: AppendReply) -> bool:
        """Processes a peer's reply in this epoch. Returns whether its match position advanced."""
        progress = self._progress.get(reply.sender)
        if progress is None:
            return False
        if reply.accepted:
            assert reply.match <= self._log.last_position, "a peer acknowledged what was never sent"
            return progress.accepted(reply.match)
        progress.refused(self._log.last_not_above(reply.match, reply.hint_epoch))
        return False

    def probe(self, peer: int) -> None:
        """Falls back to probing: only the peer's `match` is still known."""
        progress = self._progress.get(peer)
        if progress is not None:
            self._begin_anew(progress)

    def not_followed(self, peer: int) -> bool:
        """The peer does not follow this epoch. Returns whether to send it an Append now."""
        progress = self._progress.get(peer)
        if progress is None or progress.asked or progress.fetching is not None:
            return False
        self._begin_anew(progress)
        return True

    def _begin_anew(self, progress: Progress) -> None:
        """Probes from the match position, or from the log's end if that was trimmed, as the peer may have more.

        A peer that has acknowledged nothing in this epoch probably has all earlier entries. Sending it the whole log
        would delay the new leader's first request.
        """
        known = progress.match + 1 if progress.match else self.first_of_epoch
        progress.become_probing(known if known >= self._log.first_position else self._log.last_position + 1)

    def tell_held(self, durable: int, now: float) -> tuple[int, ...]:
        """Computes the position that all live full members hold. Returns the log replicas to notify."""
        matches = [
            progress.match
            for peer, progress in self._progress.items()
            if not self._membership.is_log_only(peer) and now - self._confirmed_at(peer) < HELD_BY_LIVE_SECONDS
        ]
        held = min(matches, default=durable)
        if held <= self._held:
            return ()
        self._held = min(held, durable)
        told = tuple(peer for peer in self._progress if self._membership.is_log_only(peer))
        for peer in told:
            self._progress[peer].tell = True
        return told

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

    def ask_again(self) -> tuple[int, ...]:
        """Probes the peers that needed a snapshot again, and returns them."""
        peers = self.installing
        for peer in peers:
            self._progress[peer].become_probing(self._progress[peer].match + 1)
        return peers
