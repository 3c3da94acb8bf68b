"""Measures a node's request load, and shares its time and memory between streams and background work.

All backlogs of a node use one `ServingLoad`. It limits the memory of their queued requests, divides a turn on the event
loop between them, and slows background work, such as exports, while clients keep the node busy.
"""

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
"""Limits the pause after a step that only seemed long, because the operating system interrupted it."""
WAITING_BYTES_MAX: Final = 32 << 20
"""The memory of all queued requests. Beyond it, the node reads only from streams that have little queued."""


class ServingLoad:
    """The counters of all request streams of a node. Times are in seconds."""

    def __init__(self, clock: Clock) -> None:
        self.requests = 0
        """Calls received since the start."""
        self.waiting = 0
        """Requests in the backlogs now."""
        self.waiting_bytes = 0
        self.dropped = 0
        """Requests that were given up unfinished, because nobody waited for them any more."""
        self.client_seconds = 0.0
        """The time spent on clients' requests since the start."""
        self.has_many_requests = LoadDetector(clock, lambda: self.requests, BUSY_REQUESTS)
        self._has_heavy_requests = LoadDetector(clock, lambda: self.client_seconds, BUSY_SHARE)
        self.turn_seconds = TURN_SECONDS
        """How long one stream may occupy the event loop: its share of `TURN_SECONDS`."""
        self._backlogs = 0
        self._background_at = 0.0

    def count_backlogs(self, change: int) -> None:
        """Note that one more (+1) or one less (-1) stream has queued requests, and divide the turn anew."""
        self._backlogs += change
        self.turn_seconds = TURN_SECONDS / max(1, self._backlogs)

    def is_busy(self) -> bool:
        """Return whether background work should yield to clients."""
        return self.has_many_requests() or self._has_heavy_requests()

    @property
    def is_full(self) -> bool:
        """Whether the waiting requests hold all the memory that they may."""
        return self.waiting_bytes >= WAITING_BYTES_MAX

    def has_room_for(self, size: int) -> bool:
        """Return whether a long read may keep its first slice of rows while it waits. They get half of the memory."""
        return self.waiting_bytes + size <= WAITING_BYTES_MAX // 2

    def add(self, size: int) -> None:
        """Count a request of `size` bytes that enters a backlog."""
        self.waiting += 1
        self.waiting_bytes += size

    def remove(self, size: int) -> None:
        """Count a request of `size` bytes that leaves a backlog."""
        self.waiting -= 1
        self.waiting_bytes -= size

    def background_may_run(self, now: float) -> bool:
        """Return whether background work may take its next step."""
        return now >= self._background_at or not self.is_busy()

    def record_work(self, began: float, ended: float, *, is_background: bool) -> None:
        """Count one step of work. A background step postpones the next one, to keep within `BACKGROUND_SHARE`."""
        if is_background:
            self._background_at = began + min((ended - began) / BACKGROUND_SHARE, BACKGROUND_PAUSE_SECONDS_MAX)
        else:
            self.client_seconds += ended - began
