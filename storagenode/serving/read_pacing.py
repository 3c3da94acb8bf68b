"""Paces long reads, so that a scan leaves most of a core to concurrent requests."""

from __future__ import annotations

from typing import Final

SLICE_SECONDS: Final = 0.0008
"""Minimum interval between slices on a busy node. With 64 rows of 1 KB, that is 80 MB/s."""
BUSY_REQUESTS: Final = 500
"""Requests per second above which the node is busy; a few scans alone stay below it.

The state persists for a while, because requests that are starved of CPU do not arrive to be counted.
"""
REST_SECONDS_MIN: Final = 0.001
"""The resolution of the event loop's timers."""


class ReadPace:
    """The pacing state of one long read. Times are in seconds."""

    def __init__(self, now: float) -> None:
        self._due = now

    def rest(self, now: float, *, is_busy: bool) -> float:
        """How long to pause after a slice; 0 to continue immediately."""
        if not is_busy:
            self._due = now
            return 0.0
        self._due = max(self._due + SLICE_SECONDS, now)
        ahead = self._due - now
        return ahead if ahead >= REST_SECONDS_MIN else 0.0
