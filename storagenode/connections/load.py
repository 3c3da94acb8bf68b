"""Shares a node's time and memory between streams and background requests.

Each router's stream has a *backlog*, the queue of its requests that cannot finish at once.

All backlogs of a node use one `ServingLoad`. It limits the memory of their queued requests, divides a turn on the event
loop between them, and slows background work, such as exports, while the cluster has clients.
"""

from collections.abc import Callable
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.storagenode.core.load_level import LoadGauge, NodeJob

TURN_SECONDS: Final = 0.005
"""How long requests may occupy the event loop before others get it. A step that has begun is finished."""
WAITING_BYTES_MAX: Final = 32 << 20
"""The memory of all queued requests. Beyond it, the node reads only from streams that have little queued."""


class ServingLoad:
    """The counters of all request streams of a node. Times are in seconds."""

    def __init__(self, clock: Clock) -> None:
        self.level = LoadGauge(clock)
        self.has_spare_cpu: Callable[[], bool] = lambda: False
        """Returns whether routers may send their writes in more messages."""
        self.waiting = 0
        """Requests in the backlogs now."""
        self.waiting_bytes = 0
        self.dropped = 0
        """Requests that were given up unfinished, because nobody waited for them any more."""
        self.background = self.level.shares[NodeJob.BACKGROUND_REQUESTS]
        self.turn_seconds = TURN_SECONDS
        """How long one stream may occupy the event loop: its share of `TURN_SECONDS`."""
        self._backlogs = 0

    def count_backlogs(self, change: int) -> None:
        """Note that one more (+1) or one less (-1) stream has queued requests, and divide the turn anew."""
        self._backlogs += change
        self.turn_seconds = TURN_SECONDS / max(1, self._backlogs)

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
            self.level.queued_seconds += ended - began
