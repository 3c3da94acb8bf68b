"""Follows the downloads for one replica, so that a slow copy can be told from one that stands still. Pure.

Only bytes count: those that are stored or verified, and those for which a rate limit is being paid. A copy that has
begun again more than once counts only where it gets further than before.
"""

from collections import deque
from math import inf
from typing import Final

from trizone.cluster.wire import node_pb2

RATE_SAMPLES: Final = 32
"""The rate is that of so many of the last replies."""
EXCUSED_DOWNLOADS: Final = 2
"""One download may be lost through no fault of this node, as when its source restarts."""


class DownloadProgress:
    """The progress of all attempts, until one has installed its file. Times are in seconds."""

    def __init__(self) -> None:
        self.moved_at = -inf
        """When bytes have last moved. It lies ahead while a rate limit holds the next ones back."""
        self._advanced_at: float | None = None
        self._downloads = 0
        self._furthest = 0.0  # the largest share that an earlier download has reached
        self._total_bytes = 0
        self._received: deque[tuple[float, int]] = deque([(0.0, 0)], maxlen=RATE_SAMPLES)  # times and running totals

    def began(self, total_bytes: int, now: float) -> None:
        """Note that a download of this size begins."""
        self.ended()
        self._downloads += 1
        self._total_bytes = total_bytes
        self._received[0] = now, 0
        self.moved_at = max(self.moved_at, now)

    def received(self, size: int, now: float) -> None:
        """Note that the download has grown by so many bytes."""
        self._received.append((now, self._received[-1][1] + size))
        self.moved(now)

    def moved(self, until: float) -> None:
        """Note that rows were verified, or that a rate limit lets the next bytes pass at this time."""
        self.moved_at = max(self.moved_at, until)
        if self._downloads <= EXCUSED_DOWNLOADS or self._share > self._furthest:
            self._advanced_at = self.moved_at

    def ended(self) -> None:
        """Note that the download is given up."""
        self._furthest, self._total_bytes = max(self._furthest, self._share), 0
        self._received.clear()
        self._received.append((0.0, 0))

    @property
    def _share(self) -> float:
        return self._received[-1][1] / self._total_bytes if self._total_bytes else 0.0

    def report(self, partition: int, now: float) -> node_pb2.CopyReport:
        """Return the progress as auto-admin and the status see it."""
        (first_at, first), (_, last) = self._received[0], self._received[-1]
        return node_pb2.CopyReport(
            partition=partition,
            received_bytes=last,
            total_bytes=self._total_bytes,
            bytes_per_second=int((last - first) / (now - first_at)) if last > first and now > first_at else 0,
            idle_s=None if self._advanced_at is None else max(0, int(now - self._advanced_at)),
        )
