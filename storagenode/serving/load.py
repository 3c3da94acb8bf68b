"""How much a node's clients ask of it, and what is left for background work."""

from __future__ import annotations

from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.pace import LoadDetector

TURN_SECONDS: Final = 0.005
"""How long requests may occupy the event loop before others get it. A step that has begun is finished."""
BUSY_REQUESTS: Final = 500
"""Requests per second above which the node is busy; a few scans alone stay below it.

The state persists for a while, because requests that are starved of CPU do not arrive to be counted.
"""
BUSY_SHARE: Final = 0.25
"""The share of its time above which fewer, heavier requests make the node busy."""
BACKGROUND_SHARE: Final = 0.1
"""The share of a busy node's time that background work gets."""
BACKGROUND_PAUSE_SECONDS_MAX: Final = 0.25
"""A step that was merely interrupted by another process must not hold up the next for long."""
WAITING_BYTES_MAX: Final = 32 << 20
"""Beyond this, the node reads on only from streams that have little waiting."""


class ServingLoad:
    """The counters of all request streams of a node. Times are in seconds."""

    def __init__(self, clock: Clock) -> None:
        self.requests = 0
        self.waiting = 0
        self.waiting_bytes = 0
        self.dropped = 0
        """Requests that were given up unfinished, because nobody waited for them any more."""
        self.client_seconds = 0.0
        self.has_many_requests = LoadDetector(clock, lambda: self.requests, BUSY_REQUESTS)
        self._has_heavy_requests = LoadDetector(clock, lambda: self.client_seconds, BUSY_SHARE)
        self.turn_seconds = TURN_SECONDS
        """One stream's part of a turn."""
        self._backlogs = 0
        self._background_at = 0.0

    def share_turn(self, backlogs: int) -> None:
        """So many more streams have requests waiting, or fewer."""
        self._backlogs += backlogs
        self.turn_seconds = TURN_SECONDS / max(1, self._backlogs)

    def is_busy(self) -> bool:
        """Whether background work should yield to clients."""
        return self.has_many_requests() or self._has_heavy_requests()

    @property
    def is_full(self) -> bool:
        """Whether the waiting requests hold all the memory that they may."""
        return self.waiting_bytes >= WAITING_BYTES_MAX

    def has_room_for(self, size: int) -> bool:
        """Whether a long read may keep its first slice while it waits. Half of the room is left to requests."""
        return self.waiting_bytes + size <= WAITING_BYTES_MAX // 2

    def add(self, size: int) -> None:
        """A request that holds `size` bytes begins to wait."""
        self.waiting += 1
        self.waiting_bytes += size

    def remove(self, size: int) -> None:
        """It no longer waits."""
        self.waiting -= 1
        self.waiting_bytes -= size

    def background_may_run(self, now: float) -> bool:
        """Whether background work may take its next step."""
        return now >= self._background_at or not self.is_busy()

    def worked(self, began: float, ended: float, *, is_background: bool) -> None:
        """Count one step of work."""
        if is_background:
            self._background_at = began + min((ended - began) / BACKGROUND_SHARE, BACKGROUND_PAUSE_SECONDS_MAX)
        else:
            self.client_seconds += ended - began
