"""Decides when a lane (lane.py, the stream to one storage node) sends its queued requests early.

A lane normally sends once per iteration of the event loop, and *holds* new writes while earlier ones are in flight. The
thresholds for sending sooner follow the clients' concurrency: the number of requests that were under way lately.

A message costs the same for 1 request as for 30, but the node cannot start before it arrives. Each message with writes
also costs up to three log flushes and four messages between nodes, so fewer, fuller ones lower the latency of all.

That does not hold on a slow link whose ends both have spare CPU, so there no write is held. To measure the link, a
batch of writes now and then carries a *ping*, which the node answers before it handles them.

Over gRPC, a node reads one message of a stream in every second turn of its event loop. While its turns are long, small
messages would pile up. So a few unanswered messages are followed by a ping, and then by nothing until one is answered.
"""

from math import inf

from trizone.cluster.net.link_delay import LinkDelay

PARTS = 3
"""Reads are sent in thirds of the clients' concurrency, even in the middle of a loop iteration. The node then processes
one part while this process prepares the others. Held writes are released at that share too.
"""
PART_MIN, PART_MAX = 8, 64
"""The bounds on the number of requests in one such part."""
HALF_MIN = 32
"""Writes are sent in halves of at least this many. The nodes replicate one while this process prepares the other."""
HOLD_TIMEOUT_S = 0.02
"""The longest time that a write is held, plus one executor tick. Earlier writes may be stuck on an unavailable
partition.
"""
PIPELINED_MAX = 64
"""With this many unanswered requests, writes are held on a slow link too. They then soon fill a message."""
PING_INTERVAL_S = 0.5
UNREAD_MAX = 4
"""If none of this many latest messages is answered, the node may be behind with reading."""


class SendPolicy:
    """One lane's thresholds. They are plain attributes, so that submitting a request costs no call.

    The waiting requests are sent at once when there are `read_part` of them and the newest is a read, or when there are
    both that many and `write_part`. Held writes stop waiting when there are `held_max` of them. The lane sets
    `writes_sent_at` whenever it sends writes, and adds a ping to them from `ping_at` on. Writes that leave with fewer
    than `pipelined_max` requests unanswered hold back no others.
    """

    __slots__ = (
        "_concurrency",
        "_delay",
        "_pinged_at",
        "held_max",
        "ping_at",
        "pipelined_max",
        "read_part",
        "write_part",
        "writes_sent_at",
    )

    def __init__(self) -> None:
        self.writes_sent_at = 0.0
        self.pipelined_max = 0
        self.ping_at = -inf
        self._pinged_at: float | None = None  # of the unanswered ping
        self._delay = LinkDelay()
        self._concurrency = 0  # the most requests under way, decaying by 1/32 with each batch
        self.sending(PARTS * PART_MAX)  # sets the thresholds, assuming a high concurrency at first

    def sending(self, under_way: int) -> None:
        """Update the thresholds when a batch leaves.

        `under_way` counts the lane's unanswered, waiting and held requests.
        """
        under_way = max(under_way, self._concurrency * 31 // 32)
        if under_way != self._concurrency:
            self._concurrency, third = under_way, under_way // PARTS
            self.read_part = min(max(PART_MIN, third + 1), PART_MAX)  # rounded up, to leave no remainder
            self.write_part = under_way // 2 if under_way > 2 * HALF_MIN else HALF_MIN
            self.held_max = third if third > HALF_MIN else HALF_MIN

    def is_hold_over(self, now: float) -> bool:
        """Return whether the last writes left so long ago that held writes must stop waiting for them."""
        return now - self.writes_sent_at >= HOLD_TIMEOUT_S

    @property
    def waits_for_node(self) -> bool:
        """Whether a lane whose node may be behind sends nothing. On a slow link, its messages are merely under way."""
        return self._pinged_at is not None and not self.pipelined_max

    def asks_node(self, now: float) -> bool:
        """Return whether a lane whose node may be behind adds a ping to its next message."""
        return self._pinged_at is None and (not self.pipelined_max or now >= self.ping_at)

    def ping_sent(self, now: float) -> None:
        """Start to time a ping. No other follows until it is answered."""
        self._pinged_at, self.ping_at = now, inf

    def ping_answered(self, now: float, *, has_spare_cpu: bool) -> None:
        """Decide whether writes are held until the next ping. `has_spare_cpu` must hold for both ends."""
        if self._pinged_at is None:
            return
        is_slow = self._delay.record(now - self._pinged_at)
        self.pipelined_max = PIPELINED_MAX if is_slow and has_spare_cpu else 0
        self.ping_at = now if self._delay.is_undecided and has_spare_cpu else now + PING_INTERVAL_S
        self._pinged_at = None
