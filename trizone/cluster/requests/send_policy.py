"""When a lane sends, from the number of requests that were under way lately.

A message costs the same for 1 request as for 30, but the node cannot start before it arrives. Each message with writes
also costs up to three log flushes and four messages between nodes, so fewer, fuller ones lower the latency of all.
"""

from __future__ import annotations

PARTS = 3
"""Reads are sent in thirds of the clients' concurrency, even in the middle of a loop iteration. The node then processes
one part while this process prepares the others. Held writes are released at that share too.
"""
PART_MIN, PART_MAX = 8, 64
HALF_MIN = 32
"""Writes are sent in halves of at least this many. The nodes replicate one while this process prepares the other."""
HOLD_SECONDS = 0.02
"""The longest time that a write is held, plus one executor tick. Earlier writes may be stuck on an unavailable
partition.
"""


class SendPolicy:
    """The limits are attributes, so that submitting a request costs no call.

    `read_part`: so many waiting requests leave at once if the last is a read. `write_part`: and so many in any case.
    `held_max`: so many held writes no longer wait for those in flight, which left at `writes_sent_at`.
    """

    __slots__ = ("_under_way", "held_max", "read_part", "write_part", "writes_sent_at")

    def __init__(self) -> None:
        self.writes_sent_at = 0.0
        self._under_way = 0  # a slowly decaying maximum
        self.sending(PARTS * PART_MAX)

    def sending(self, under_way: int) -> None:
        """A batch leaves while so many requests are unanswered, waiting or held."""
        under_way = max(under_way, self._under_way * 31 // 32)
        if under_way != self._under_way:
            self._under_way, third = under_way, under_way // PARTS
            self.read_part = min(max(PART_MIN, third + 1), PART_MAX)  # rounded up, to leave no remainder
            self.write_part = under_way // 2 if under_way > 2 * HALF_MIN else HALF_MIN
            self.held_max = third if third > HALF_MIN else HALF_MIN

    def ends_hold(self, now: float) -> bool:
        """Whether held writes have waited long enough."""
        return now - self.writes_sent_at >= HOLD_SECONDS
