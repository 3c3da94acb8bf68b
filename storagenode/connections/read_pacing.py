"""Limits how fast long reads advance on a busy node, so that a scan leaves most of a core to other requests.

A long read, such as a Scan, reads its rows in slices. Each stream of requests from a router has a `Backlog`, which
queues the requests that cannot finish at once. It asks its `ReadPace` before each slice, and after a refusal asks again
on its next round. The rate is per read, so several scans together take a larger share of the core.
"""

from typing import Final

SLICE_SECONDS: Final = 0.0008
"""Average interval between the slices of one read on a busy node. With slices of 64 KB, that is 80 MB/s."""
REST_SECONDS_MIN: Final = 0.001
"""A shorter wait is put off until more has added up, because the event loop's timers cannot resolve it."""


class ReadPace:
    """The pacing state of a stream's long reads. Times are in seconds."""

    def __init__(self, now: float) -> None:
        self._next_slice_at = now

    def allows(self, now: float, reads: int, *, is_busy: bool) -> bool:
        """Return whether a slice may be read now, and if so count it.

        `reads` is the number of the stream's queued long reads, at least 1. Each gets the same rate, so more of them
        shorten the interval. `is_busy` says that the node receives many requests (`LoadLevel.BUSY`).
        """
        if not is_busy:
            self._next_slice_at = now
        elif self._next_slice_at - now >= REST_SECONDS_MIN:
            return False
        else:
            self._next_slice_at = max(self._next_slice_at + SLICE_SECONDS / reads, now)
        return True
