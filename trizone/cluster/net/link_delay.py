"""Tells a slow link from a fast one, and from a busy process. Pure: the caller measures the round trips.

A sender normally has one batch of writes in flight, since fuller messages cost less CPU. On a slow link, that adds up
to a round trip to each write. There it *pipelines* instead: it sends the next batch without waiting for the reply.
See docs/developing/decisions/0042-slow-links.md.
"""

from collections import deque
from typing import Final

SLOW_ROUND_TRIP_S: Final = 0.0015
"""Above the round trip of gRPC with TLS between two processes of one machine."""
SAMPLES_MIN, SAMPLES_MAX = 3, 8
QUEUEING_MAX: Final = 1.5
"""If the median round trip is longer than the shortest by this factor, messages mostly wait in queues. More messages
would only lengthen those.
"""


class LinkDelay:
    """The latest round trips of one link. They must be of messages that the peer answers without using its disk."""

    def __init__(self) -> None:
        self._slow_trips: deque[float] = deque(maxlen=SAMPLES_MAX)  # since the last fast one

    @property
    def is_undecided(self) -> bool:
        """Whether the link has begun to look slow, and more samples would tell."""
        return 0 < len(self._slow_trips) < SAMPLES_MIN

    @property
    def is_fast(self) -> bool:
        """Whether one of the last few round trips was short, or there have not been that many."""
        return len(self._slow_trips) < SAMPLES_MIN

    def record(self, round_trip_s: float) -> bool:
        """Add a round trip, and return whether the link is slow. A single fast one proves that it is not."""
        if round_trip_s < SLOW_ROUND_TRIP_S:
            self._slow_trips.clear()
            return False
        self._slow_trips.append(round_trip_s)
        trips = sorted(self._slow_trips)
        return len(trips) >= SAMPLES_MIN and trips[len(trips) // 2] <= QUEUEING_MAX * trips[0]
