"""Tracks the unanswered requests for confirmation on one link (`confirmations.py`)."""

from collections import deque
from typing import Final

from trizone.replication.lease import NEVER

REQUESTS_MAX: Final = 4
"""No more are sent to a node that does not answer. Its next answered beat makes room."""
LATE_ROUND_TRIPS: Final = 3
LATE_MIN_S, LATE_MAX_S = 0.002, 0.02
"""A reply is late after `LATE_ROUND_TRIPS` usual round trips, within these limits."""
SMOOTHING: Final = 0.125
"""The weight of a new round trip in the usual one, as in TCP (RFC 6298)."""


class ConfirmationWindow:
    """Times only decide whom to ask. They never confirm anything."""

    def __init__(self) -> None:
        self.round_trip_s = 0.0
        """The usual time from a request or a beat to its reply."""
        self.due_at = NEVER
        """When the oldest unanswered request is late, or `NEVER` without one."""
        self._requested = 0  # the highest ticket that was sent on this connection
        self._unanswered: deque[tuple[int, float]] = deque()  # the ticket and the sending time, oldest first

    @property
    def patience_s(self) -> float:
        """The time after which a reply is late."""
        return min(max(LATE_MIN_S, LATE_ROUND_TRIPS * self.round_trip_s), LATE_MAX_S)

    def wants(self, ticket: int) -> bool:
        """Return whether no request covers this ticket yet, and there is room for one."""
        return ticket > self._requested and len(self._unanswered) < REQUESTS_MAX

    def sent(self, ticket: int, now: float) -> None:
        """Record a request that covers the tickets up to this one."""
        self._requested = ticket
        self._unanswered.append((ticket, now))
        self._renew_due_at()

    def answered(self, ticket: int, now: float) -> None:
        """Record that the node has replied for the tickets up to this one."""
        while self._unanswered and self._unanswered[0][0] <= ticket:
            _, sent_at = self._unanswered.popleft()
            self.measured(now - sent_at)
        self._renew_due_at()

    def measured(self, round_trip_s: float) -> None:
        """Add a round trip to the usual one."""
        self.round_trip_s += (round_trip_s - self.round_trip_s) * (SMOOTHING if self.round_trip_s else 1.0)

    def clear(self) -> None:
        """Forget the requests, because their connection has ended."""
        self._requested = 0
        self._unanswered.clear()
        self._renew_due_at()

    def _renew_due_at(self) -> None:
        self.due_at = self._unanswered[0][1] + self.patience_s if self._unanswered else NEVER
