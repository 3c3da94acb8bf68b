"""Gathers the requests that arrive shortly after others, so that they share messages, log syncs and wake-ups.

Each batch has a large fixed cost in the router and the nodes, and requests that arrive at random times would each pay
it. So under load, starting some requests opens a *window*. Those that arrive in it start together at its end, and
writes at every second end. The window grows with the rate of requests, and again once the router is short of CPU.

Waiting helps only if more requests will come. So there is no window at a low rate or for a few clients, and one ends
early when the clients that were active lately all wait for answers.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from trizone.cluster.runtime.cpu import CpuUse

REQUESTS_MAX: Final = 32
"""So many start without further delay, so that nodes get work."""
CLIENTS_MIN: Final = 8
RATE_MIN: Final = 800
"""There is no window unless so many requests were unanswered at once lately, and so many arrive in a second."""
WINDOW_S, FULL_RATE = 0.002, 1_600
"""The window from this rate on. It is shorter in proportion at a lower one."""
BUSY_FACTOR: Final = 2
"""How much longer the window is while the router is short of CPU."""
BUSY_SHARE: Final = 2 / 3
"""Its window then ends early only once this share of the clients waits in it."""
WRITE_WINDOWS: Final = 2
"""A message with writes costs several times as much as one with reads."""
PERIOD_S: Final = 0.25
"""The load of one such period decides about the windows of the next."""


class Gathering[Request]:
    """Passes requests to `start` in batches. With a `window_s_max` of 0, a batch has those of one loop iteration.

    `unanswered()` counts the router's unanswered requests, and `cpu()` returns its use of the CPU.
    """

    def __init__(
        self,
        start: Callable[[list[Request]], None],
        window_s_max: float = 0.0,
        unanswered: Callable[[], int] = lambda: 0,
        cpu: Callable[[], CpuUse] = CpuUse,
    ) -> None:
        self.waiting = 0
        self.started = 0
        """How many requests were started in this iteration of the event loop."""
        self._start = start
        self._window_s_max, self._unanswered, self._cpu = window_s_max, unanswered, cpu
        self._reads: list[Request] = []
        self._writes: list[Request] = []
        self._is_due = False  # whether the waiting requests start after this iteration
        self._window: asyncio.TimerHandle | None = None
        self._windows = 0  # those that have ended since writes last started
        # What the last period has decided:
        self._window_s, self._clients, self._is_busy = 0.0, 0, False
        # What this one has seen, if it has begun:
        self._period_began_at, self._period_requests, self._period_clients = 0.0, 0, 0

    def add(self, request: Request, *, is_write: bool) -> None:
        """Start the request after this iteration of the event loop, or at the end of a window."""
        (self._writes if is_write else self._reads).append(request)
        self.waiting += 1
        if not self._is_due and (self._window is None or self._is_waiting_in_vain()):
            self._is_due = True
            asyncio.get_running_loop().call_soon(self._end_iteration)
        if self.waiting >= REQUESTS_MAX:
            self._release(with_writes=True)

    def _is_waiting_in_vain(self) -> bool:
        if self._is_busy:
            return self.waiting >= BUSY_SHARE * self._clients
        return self._unanswered() >= self._clients

    def _end_iteration(self) -> None:
        self._is_due = False
        self._release(with_writes=True)
        self.started = 0

    def _end_window(self) -> None:
        self._window = None
        self._windows += 1
        self._release(with_writes=self._windows >= WRITE_WINDOWS or not self._reads)
        self.started = 0

    def _release(self, *, with_writes: bool) -> None:
        if not self.waiting:
            return
        requests, self._reads = self._reads, []
        if with_writes:
            requests += self._writes
            self._writes, self._windows = [], 0
        self.waiting -= len(requests)
        self.started += len(requests)
        if self._window_s_max:
            self._open_window(len(requests))
        self._start(requests)

    def _open_window(self, started: int) -> None:
        """Count the requests that start now, and begin a new window if the load calls for one."""
        loop = asyncio.get_running_loop()
        self._period_requests += started
        self._period_clients = max(self._period_clients, self._unanswered())
        if (elapsed_s := loop.time() - self._period_began_at) >= PERIOD_S:
            self._plan_windows(self._period_requests / elapsed_s)
            self._period_began_at, self._period_requests, self._period_clients = loop.time(), 0, 0
        if self._window is not None:
            self._window.cancel()
        is_needed = self._window_s or self.waiting  # writes may still wait when the load falls
        self._window = loop.call_later(self._window_s, self._end_window) if is_needed else None

    def _plan_windows(self, rate: float) -> None:
        self._clients, self._window_s = self._period_clients, 0.0
        if self._clients >= CLIENTS_MIN and rate >= RATE_MIN:
            self._is_busy = not self._cpu().has_headroom
            window_s = WINDOW_S * min(rate / FULL_RATE, 1) * (BUSY_FACTOR if self._is_busy else 1)
            self._window_s = min(window_s, self._window_s_max)
