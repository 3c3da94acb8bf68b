"""Leader leases, which let a leader read without a round trip. They rest on *beats*, the heartbeats between nodes.

A hypervisor can pause a machine with its clock, so only voters that *share a clock* use leases: they pause together.
Each process names its clock, and promises a lease to leaders that name the same one. Others confirm (`tickets.py`).

A leader may read locally while a majority has answered a beat within the last lease period. It counts from the
*sending* of the beat, on its own clock. Voters do not withhold votes. Instead, each vote reports the remainder of the
lease that the voter last confirmed, counted from *receipt*, which is never before the sending. Any majority that
confirmed the old leader overlaps any majority that elects the new one. So the longest reported remainder, plus
`Timing.drift_margin`, outlasts the old lease.

A voter forgets its confirmations when it restarts. For one lease period after that, it reports a whole lease.

Nodes may differ in their lease. Each answer names the one that its sender *promises*, and the leader relies on no more
than that. A process that restarts with a shorter lease first waits for `Timing.wait_after_restart`.
"""

from typing import Protocol

from trizone.replication.membership import Membership
from trizone.replication.timing import Timing

NEVER = float("-inf")
"""The time of an event that has not happened. It is earlier than every real time."""
NO_CLOCK, ANY_CLOCK = "", "any"
"""The names of a clock that is shared with nobody, and of one whose operator vouches that it never pauses."""


class Contact(Protocol):
    """A replica's interface to its node's heartbeats. It does no per-partition work on each beat."""

    def answered_at(self) -> float:
        """Return when this node last answered a beat that covered this replica, from any leader, or `NEVER`."""
        ...

    def promised_at(self) -> float:
        """Return the same as `answered_at`, of the answers that promised a lease. It may err towards a later time."""
        ...

    def confirmed_at(self, peer: int, epoch: int) -> float:
        """Return the sending time of the latest beat that replica `peer` answered for this partition and epoch."""
        ...

    def confirmed_ticket(self, peer: int, epoch: int) -> int:
        """Return the number of the latest ticket for which replica `peer` has confirmed this epoch, or 0."""
        ...

    def shares_clock(self, peer: int) -> bool:
        """Return whether replica `peer` runs on this one's clock, so that its answers promise a lease."""
        ...

    def changed(self, epoch: int, leader: int, leads: bool, now: float) -> None:
        """Make the next beat or reply reflect that this replica now knows `leader` (0: none) in `epoch`."""
        ...

    def members_changed(self, membership: Membership, epoch: int) -> None:
        """Adopt a new membership. `epoch` is the one in which this replica leads, or 0 if it does not lead."""
        ...


class NoContact:
    """The `Contact` of a replica without peers: no beat is ever sent or answered."""

    def answered_at(self) -> float:
        return NEVER

    def promised_at(self) -> float:
        return NEVER

    def confirmed_at(self, peer: int, epoch: int) -> float:  # noqa: ARG002
        return NEVER

    def confirmed_ticket(self, peer: int, epoch: int) -> int:  # noqa: ARG002
        return 0

    def shares_clock(self, peer: int) -> bool:  # noqa: ARG002
        return False

    def changed(self, epoch: int, leader: int, leads: bool, now: float) -> None:
        """There are no heartbeats to update."""

    def members_changed(self, membership: Membership, epoch: int) -> None:
        """There are no heartbeats to update."""


def lease_left(timing: Timing, promised_at: float, restarted_at: float, now: float) -> float:
    """Return the seconds left of the last lease that a voter may have confirmed.

    `restarted_at` is `NEVER` for a new replica.
    """
    return max(0.0, max(promised_at, restarted_at) + timing.lease + timing.voter_margin - now)


def is_free_of_leases(timing: Timing, contact: Contact, restarted_at: float, now: float) -> bool:
    """Return whether a voter's last leader used no lease, and any earlier lease is over by more than the margin."""
    promised_at = contact.promised_at()
    is_over = not lease_left(timing, promised_at, restarted_at, now - timing.drift_margin)
    return is_over and promised_at < contact.answered_at()


def serve_from(timing: Timing, left: float, now: float) -> float:
    """Return the earliest time at which a leader may serve, given a lease with `left` seconds remaining at `now`."""
    return now + left + timing.drift_margin
