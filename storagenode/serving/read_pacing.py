"""Paces long reads, so that a scan leaves most of a core to concurrent requests."""

from __future__ import annotations

from typing import Final

SLICE_SECONDS: Final = 0.0008
"""Minimum interval between the slices of one read on a busy node. With 64 rows of 1 KB, that is 80 MB/s."""
REST_SECONDS_MIN: Final = 0.001
"""The resolution of the event loop's timers."""


class ReadPace:
    """The pacing state of a stream's long reads. Times are in seconds."""

    def __init__(self, now: float) -> None:
        self._due = now

    def allows(self, now: float, reads: int, *, is_busy: bool) -> bool:
        """Whether one of so many reads may take a slice now. If so, the slice is counted."""
        if not is_busy:
            self._due = now
        elif self._due - now >= REST_SECONDS_MIN:
            return False
        else:
            self._due = max(self._due + SLICE_SECONDS / reads, now)
        return True
