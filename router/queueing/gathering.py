"""Gathers the requests that arrive shortly after others, so that they share messages, log syncs and wake-ups.

Each batch has a large fixed cost in the router and the nodes, and requests that arrive at random times would each pay
it. So under load, starting some requests opens a *window*. Those that arrive in it start together at its end, and
writes at every second end. The window grows with the router's use of the CPU.

Waiting helps only if more requests will come. So there is no window at a low rate or for a few clients, and one ends
early when the clients that were active lately all wait for answers.
"""

import asyncio
from collections.abc import Callable
from itertools import compress, repeat
from operator import not_
from typing import Final, NamedTuple

from trizone.cluster.runtime.cpu import CpuUse

REQUESTS_MAX: Final = 32
"""So many start without further delay, so that nodes get work."""
CLIENTS_MIN: Final = 8
RATE_MIN: Final = 800
"""There is no window for fewer clients, or fewer requests a second."""
SHORT_WINDOW_S, WINDOW_S, BUSY_WINDOW_S = 0.001, 0.002, 0.004
"""For a router that idles for most of the time, one that does not, and one that is short of CPU."""
BUSY_SHARE: Final = 2 / 3
"""The last one ends early once this share of the unanswered requests waits in it."""
WRITE_WINDOWS: Final = 2
"""A message with writes costs several times as much as one with reads."""
PERIOD_S: Final = 0.25
"""The load of one such period decides about the windows of the next."""
CROWD_QUANTILE: Final = 0.95
"""The clients are counted by this quantile of the unanswered requests, so that a rare burst does not count."""


class WindowPlan(NamedTuple):
    """A window ends after `seconds`, or once so many requests are `unanswered`, or `waiting` in it."""

    seconds: float = 0.0
    unanswered: int = 0
    waiting: float = 0
    is_busy: bool = False


def plan_windows(crowds: list[int], lasting: int, elapsed_s: float, cpu: Callable[[], CpuUse]) -> WindowPlan:
    """Return the plan after a period. `crowds` has for each of its requests how many were unanswered at its start.

    `lasting` of those were under way throughout, like long polls, and stand for no client that will soon send more.
    """
    if len(crowds) / elapsed_s < RATE_MIN:
        return WindowPlan()
    crowd = sorted(crowds)[int(CROWD_QUANTILE * len(crowds))]
    if crowd - lasting < CLIENTS_MIN:
        return WindowPlan()
    if (use := cpu()).has_headroom:
        return WindowPlan(SHORT_WINDOW_S if use.spare >= use.busy else WINDOW_S, crowd, REQUESTS_MAX)
    return WindowPlan(BUSY_WINDOW_S, crowd, min(BUSY_SHARE * crowd, REQUESTS_MAX), is_busy=True)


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
        self.waiting: list[Request] = []
        self.started = 0
        """How many requests were started in this iteration of the event loop."""
        self._start = start
        self._window_s_max, self._unanswered, self._cpu = window_s_max, unanswered, cpu
        self._are_writes: list[bool] = []  # for each waiting request
        self._is_due = False  # whether the waiting requests start after this iteration
        self._plan = WindowPlan()
        self._window: asyncio.TimerHandle | None = None
        self._windows = 0  # those that have ended since writes last started
        self._period_began_at, self._lasting = 0.0, 0
        self._crowds: list[int] = []

    def add(self, request: Request, *, is_write: bool) -> None:
        """Start the request after this iteration of the event loop, or at the end of a window."""
        self.waiting.append(request)
        self._are_writes.append(is_write)
        # A busy router's window begins here, since one that began with the last batch may have passed in starting it.
        if self._plan.is_busy and self._window is None and self._unanswered() >= CLIENTS_MIN:
            self._open_window()
        if not self._is_due and (self._window is None or self._ends_early()):
            self._is_due = True
            asyncio.get_running_loop().call_soon(self._end_iteration)
        if len(self.waiting) >= REQUESTS_MAX:  # it has ended the window, so `_end_iteration` follows
            self._release()

    def _ends_early(self) -> bool:
        """Return whether the expected clients are all here. Beyond their number, any more may come."""
        plan = self._plan
        if len(self.waiting) >= plan.waiting:
            return True
        # A busy router's reads still gain from those that are about to be answered. The lanes hold writes back anyway.
        return (not plan.is_busy or any(self._are_writes)) and self._unanswered() == plan.unanswered

    def _end_iteration(self) -> None:
        self._is_due = False
        self._release()
        self.started = 0

    def _end_window(self) -> None:
        self._window = None
        self._windows += 1
        if self._windows >= WRITE_WINDOWS or all(self._are_writes):
            self._release()
        else:
            reads = list(compress(self.waiting, map(not_, self._are_writes)))
            self.waiting = list(compress(self.waiting, self._are_writes))
            self._are_writes = [True] * len(self.waiting)
            self._start_batch(reads)
        self.started = 0

    def _release(self) -> None:
        """Start all waiting requests, in the order of their arrival."""
        if requests := self.waiting:
            self.waiting, self._are_writes, self._windows = [], [], 0
            self._start_batch(requests)

    def _start_batch(self, requests: list[Request]) -> None:
        self.started += len(requests)
        if self._window_s_max:
            self._count(len(requests), asyncio.get_running_loop().time())
            if self._window is not None:
                self._window.cancel()
                self._window = None
            if self.waiting or (self._plan.seconds and not self._plan.is_busy):
                self._open_window()
        self._start(requests)

    def _open_window(self) -> None:
        seconds = min(self._plan.seconds, self._window_s_max)
        self._window = asyncio.get_running_loop().call_later(seconds, self._end_window)

    def _count(self, starting: int, now: float) -> None:
        """Add the requests that start now to the period, and plan the windows if it is over."""
        crowd = self._unanswered()
        self._crowds += repeat(crowd, starting)
        self._lasting = min(self._lasting, crowd - starting - len(self.waiting))
        if (elapsed_s := now - self._period_began_at) >= PERIOD_S:
            self._plan = plan_windows(self._crowds, self._lasting, elapsed_s, self._cpu)
            self._period_began_at, self._lasting, self._crowds = now, crowd, []
