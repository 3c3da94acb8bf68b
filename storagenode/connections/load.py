"""Measures a node's request load, and shares its time and memory between streams and background work.

Each router's stream has a *backlog*, the queue of its requests that cannot finish at once. A `LoadDetector` is called
to ask whether a counter rises faster than a given rate, and a `TimeShare` tells background work how long to pause.

All backlogs of a node use one `ServingLoad`. It limits the memory of their queued requests, divides a turn on the event
loop between them, and slows background work, such as exports, while the cluster has clients.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.pace import ClientActivity, LoadDetector, TimeShare

TURN_SECONDS: Final = 0.005
"""How long requests may occupy the event loop before others get it. A step that has begun is finished."""
BUSY_REQUESTS: Final = 500
"""Requests per second above which the node is busy; a few scans alone stay below it.

The state persists for a while, because requests that are starved of CPU do not arrive to be counted.
"""
BUSY_SHARE: Final = 0.25
"""The share of its time above which fewer, heavier requests make the node busy."""
BACKGROUND_SHARE: Final = 0.25
"""The share of the node's time that background requests get beside clients. Its own jobs get as much again."""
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
        self.background_requests = 0
        """Those of `requests` for which no client waits."""
        self.client_seconds = 0.0
        """The time spent on clients' requests as they arrived, since the start."""
        self._queued_seconds = 0.0  # spent on other than background requests in the backlogs
        self.has_many_requests = LoadDetector(clock, lambda: self.requests - self.background_requests, BUSY_REQUESTS)
        self._has_heavy_requests = LoadDetector(clock, lambda: self.client_seconds + self._queued_seconds, BUSY_SHARE)
        self._has_any_requests = ClientActivity(clock, lambda: self.client_seconds)
        self.peers_have_clients: Callable[[], bool] = lambda: False
        self.background = TimeShare(clock, self.cluster_has_clients, BACKGROUND_SHARE)
        """For background requests, such as an export's reads."""
        self.own_jobs = TimeShare(clock, self.cluster_has_clients, BACKGROUND_SHARE)
        """For the jobs that this node runs. They do not poll for their turn, so they would starve `background`."""
        self.turn_seconds = TURN_SECONDS
        """How long one stream may occupy the event loop: its share of `TURN_SECONDS`."""
        self._backlogs = 0

    def count_backlogs(self, change: int) -> None:
        """Note that one more (+1) or one less (-1) stream has queued requests, and divide the turn anew."""
        self._backlogs += change
        self.turn_seconds = TURN_SECONDS / max(1, self._backlogs)

    def is_busy(self) -> bool:
        """Return whether requests take a large part of the node's time."""
        return self.has_many_requests() or self._has_heavy_requests()

    def has_clients(self) -> bool:
        """Return whether this node serves any client."""
        return self._has_any_requests() or self.has_many_requests()

    def cluster_has_clients(self) -> bool:
        """Return whether background work should yield. A peer's clients wait for this node too, as its follower."""
        return self.has_clients() or self.peers_have_clients()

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

    def record_work(self, began: float, ended: float, *, is_background: bool) -> None:
        """Count one step of a queued request. A background step postpones the next one."""
        if is_background:
            self.background.record(began, ended)
        else:
            self._queued_seconds += ended - began
