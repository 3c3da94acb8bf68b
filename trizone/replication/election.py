"""Counts the votes of one election for its candidate, and decides whether a restarted voter's vote is reliable.

`elections.py` has the rules that use these classes. An epoch is Raft's term.

A leader serves reads under a *lease* that its followers confirm. Each vote reports how long the voter's last
confirmation still runs, and the winner must wait that out before it serves. `NEVER` is minus infinity. During a change
of members there are two sets of voters, and `membership.replicas()` lists both.
"""

from dataclasses import dataclass, field

from trizone.replication.lease import NEVER
from trizone.replication.log import Log
from trizone.replication.membership import Membership
from trizone.replication.messages import VoteRequest
from trizone.replication.quorum import is_majority, reached_by_majority


@dataclass(slots=True)
class Doubt:
    """A restarted replica's doubt about its own log: damage to the last flushes can look like a power cut.

    Its vote then needs that of a voter which has every acknowledged write, and so can refuse. If a voter is out
    (`partners.py`), that is the other one. If none is, it could be either, so all must agree; but only for `wait_s`
    after its first vote, because one may never answer. The doubt ends once it has all that a leader has committed.
    """

    holds: bool = False
    wait_s: float = 0.0
    """How long all voters must agree if none is out; 0 once that has passed."""
    since: float | None = None
    """When the replica first voted with another."""

    def needs_all(self, ally: int, out: frozenset[int], now: float) -> bool:
        """Return whether this replica and the voter `ally` may not elect alone. The first call starts the wait."""
        if not self.holds or out:
            return self.holds and ally in out
        if self.since is None:
            self.since = now
        if now >= self.since + self.wait_s:
            self.wait_s = 0.0
        return bool(self.wait_s)

    def end(self) -> None:
        """End the doubt, so that votes count as usual from now on."""
        self.holds = False


@dataclass(slots=True)
class Ballot:
    """The votes for one candidate in `epoch`, or the pre-votes if `pre` is set.

    `granted` maps each voter to the time, on the candidate's clock, when its reported lease has certainly expired.
    """

    epoch: int
    pre: bool = False
    ordered: bool = False
    """Whether no earlier lease can be running: the leader handed over, or this is the group's first epoch."""
    refused: bool = False
    """Whether any voter has refused."""
    granted: dict[int, float] = field(default_factory=dict)
    doubtful: set[int] = field(default_factory=set)
    """The voters whose votes count only in a unanimous election."""

    def grant(self, voter: int, serve_from: float, doubtful: bool = False) -> None:
        """Record a vote and the expiry of the lease that it reports."""
        self.granted[voter] = serve_from
        if doubtful and not self.ordered:  # a leader hands over only to a replica with its whole log
            self.doubtful.add(voter)

    def serve_from(self, membership: Membership) -> float:
        """Return the earliest time at which the leases reported by some majority have all expired.

        Every older lease rests on at least one voter of that majority. The negations turn the greatest value that a
        majority has reached into the least. A voter that has not answered counts as never expiring.
        """
        return -reached_by_majority(membership, lambda voter: -self.granted.get(voter, -NEVER))

    def won(self, membership: Membership) -> bool:
        """Return whether a majority of each set of voters has granted without doubt, or else all voters have."""
        is_unanimous = self.granted.keys() >= set(membership.replicas())
        return is_majority(membership, self.granted if is_unanimous else self.granted.keys() - self.doubtful)

    def requests(self, candidate: int, membership: Membership, log: Log, out: frozenset[int]) -> list[VoteRequest]:
        """Return the vote requests for the other voters. The candidate has recorded those in `out` as out."""
        position, epoch = log.last_position, log.last_epoch
        return [
            VoteRequest(candidate, voter, self.epoch, position, epoch, self.pre, self.ordered, voter in out)
            for voter in membership.replicas()
            if voter != candidate
        ]
