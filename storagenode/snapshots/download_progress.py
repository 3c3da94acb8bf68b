"""Follows one download of a snapshot, so that auto-admin can tell a slow copy from one that stands still. Pure."""

from collections import deque
from typing import Final

from trizone.cluster.wire import node_pb2

RATE_CHUNKS: Final = 32
"""The rate is that of so many of the last chunks."""


class DownloadProgress:
    """The progress of one attempt at a copy."""

    def __init__(self) -> None:
        self._total_bytes = 0
        self._received: deque[tuple[float, int]] = deque([(0.0, 0)], maxlen=RATE_CHUNKS)  # times and running totals
        self._advanced_at: float | None = None
        self._is_installing = False

    def waited(self, now: float) -> None:
        """Note that the source is making the snapshot, or that a rate limit holds the next chunk back."""
        self._advanced_at = now

    def began(self, total_bytes: int, now: float) -> None:
        """Note the size of the snapshot, whose download begins or begins again."""
        self._total_bytes = total_bytes
        self._received.clear()
        self._received.append((now, 0))

    def received(self, size: int, now: float) -> None:
        """Note that a chunk is stored."""
        self._received.append((now, self._received[-1][1] + size))
        self._advanced_at = now

    def installing(self) -> None:
        """Note that the download is complete. The rest is work on this node, whose disk has a judge of its own."""
        self._is_installing = True

    def report(self, partition: int, now: float) -> node_pb2.CopyReport:
        """Return the progress as auto-admin and the status see it."""
        (first_at, first), (_, last) = self._received[0], self._received[-1]
        idle_s = None if self._advanced_at is None else int(now - self._advanced_at)
        return node_pb2.CopyReport(
            partition=partition,
            received_bytes=last,
            total_bytes=self._total_bytes,
            bytes_per_second=int((last - first) / (now - first_at)) if last > first and now > first_at else 0,
            idle_s=0 if self._is_installing else idle_s,
        )
