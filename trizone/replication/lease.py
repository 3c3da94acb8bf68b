"""Leader leases.

A leader may read locally while a majority has answered a beat within the last lease period. It counts from the
*sending* of the beat, on its own clock. Voters do not withhold votes. Instead, each vote reports the remainder of the
lease that the voter last confirmed, counted from *receipt*, which is never before the sending. Any majority that
confirmed the old leader overlaps any majority that elects the new one. So the longest reported remainder, plus
`Timing.drift_margin`, outlasts the old lease.

A voter forgets its confirmations when it restarts. For one lease period after that, it reports a whole lease.
"""

from __future__ import annotations

from typing import Protocol

from trizone.replication.membership import Membership
from trizone.replication.timing import Timing

NEVER = float("-inf")


class Contact(Protocol):
    """A replica's interface to its node's heartbeats. It does no per-partition work on each beat."""

    def answered_at(self) -> float:
        """When this node last answered a beat that covered this replica, from any leader; `NEVER` if it did not."""
        ...

    def confirmed_at(self, peer: int, epoch: int) -> float:
        """Sending time of the latest beat that replica `peer` answered and that covered this partition and epoch."""
        ...

    def changed(self, epoch: int, leader: int, leads: bool, now: float) -> None:
        """This replica now knows `leader` (0: none) in `epoch`; the next beat sent or answered says so."""
        ...

    def members_changed(self, membership: Membership, epoch: int) -> None:
        """These are the members now. `epoch`: the one in which this replica leads, 0 if it does not."""
        ...


class NoContact:
    """For a replica without peers."""

    def answered_at(self) -> float:
        """There is nobody to answer."""
        return NEVER

    def confirmed_at(self, peer: int, epoch: int) -> float:  # noqa: ARG002
        """Nobody confirms."""
        return NEVER

    def changed(self, epoch: int, leader: int, leads: bool, now: float) -> None:
        """There are no heartbeats to update."""

    def members_changed(self, membership: Membership, epoch: int) -> None:
        """There are no heartbeats to update."""


def lease_left(timing: Timing, answered_at: float, restarted_at: float, now: float) -> float:
    """Seconds left of the lease that a voter may have answered last; `restarted_at` is `NEVER` for a new replica."""
    return max(0.0, max(answered_at, restarted_at) + timing.lease - now)


def serve_from(timing: Timing, left: float, now: float) -> float:
    """The earliest time at which a leader may serve, given a lease with `left` seconds remaining at `now`."""
    return now + left + timing.drift_margin
