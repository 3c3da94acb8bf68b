"""One election, as its candidate sees it."""

from __future__ import annotations

from dataclasses import dataclass, field

from trizone.replication.lease import NEVER
from trizone.replication.log import Log
from trizone.replication.membership import Membership
from trizone.replication.messages import VoteRequest
from trizone.replication.quorum import is_majority, reached_by_majority


@dataclass(slots=True)
class Ballot:
    """The votes for one candidate in `epoch`, or the pre-votes if `pre` is set.

    `granted` maps each voter to the time, on the candidate's clock, when its reported lease has certainly expired.
    """

    epoch: int
    pre: bool = False
    ordered: bool = False
    refused: bool = False
    granted: dict[int, float] = field(default_factory=dict)

    def grant(self, voter: int, serve_from: float) -> None:
        """Records a vote and the expiry of the lease that it reports."""
        self.granted[voter] = serve_from

    def serve_from(self, membership: Membership) -> float:
        """When the leases of some majority have ended: every older lease rests on one of its voters."""
        return -reached_by_majority(membership, lambda voter: -self.granted.get(voter, -NEVER))

    def won(self, membership: Membership) -> bool:
        """Whether a majority of each set of voters is for the candidate."""
        return is_majority(membership, self.granted)

    def requests(self, candidate: int, membership: Membership, log: Log) -> list[VoteRequest]:
        """The vote requests for the other voters."""
        return [
            VoteRequest(candidate, voter, self.epoch, log.last_position, log.last_epoch, self.pre, self.ordered)
            for voter in membership.replicas()
            if voter != candidate
        ]
