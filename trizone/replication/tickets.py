"""Orders requests and outgoing messages without a clock, for answers that need a majority's confirmation.

A leader without a lease takes a *ticket* after a request has arrived. It delivers the answer once a majority has
confirmed its epoch in reply to messages that left after that. No later leader can then have been elected before the
request arrived. This is Raft's ReadIndex, and it holds wherever the machine pauses.
"""

from typing import NamedTuple


class Ticket(NamedTuple):
    """A moment in a leader's `epoch`. Messages that carry `number` or more, or entries after `position`, are later."""

    epoch: int
    number: int
    position: int


class TicketCounter:
    """Numbers the tickets of all replicas in a process. Each heartbeat notes `last` as it leaves."""

    def __init__(self) -> None:
        self.last = 1  # 0 stands for no confirmation

    def take(self, epoch: int, last_position: int) -> Ticket:
        """Return a ticket that no message sent so far can confirm, for a leader whose log ends at `last_position`."""
        self.last += 1
        return Ticket(epoch, self.last, last_position)
