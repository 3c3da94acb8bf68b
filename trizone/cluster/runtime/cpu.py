"""Measures how much CPU this process needs, and how much more it could get. Python code runs on one core at a time."""

import time
from collections.abc import Callable
from typing import NamedTuple

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.system.kernel import idle_seconds, runnable_seconds

WINDOW_S = 2.0
SHORT_WINDOW_S = 0.1
"""For decisions that must follow a burst. The kernel counts idle time in steps of 10 ms."""


def process_cpu_seconds() -> float:
    """Return the CPU time that all threads of this process have used."""
    return time.process_time()


def cpu_seconds_of(function: Callable[[], object]) -> float:
    """Call the function, and return the CPU time that this thread spent in it."""
    began = time.thread_time()
    function()
    return time.thread_time() - began


class CpuUse(NamedTuple):
    """A process's use of the CPU, in fractions of one core.

    `busy` is the time in which it ran or waited for a core. `spare` is how much more it could run: the rest of one
    core, as far as the machine has idle time.
    """

    busy: float = 0.0
    spare: float = 0.0

    @property
    def has_headroom(self) -> bool:
        """Whether the process could do half as much work again. That also holds if nothing was measured."""
        return self.spare >= self.busy / 2


class CpuTimes(NamedTuple):
    """Cumulative seconds: on the clock, of all threads on a core, of the main thread runnable, and of idle cores."""

    elapsed: float
    process: float
    runnable: float
    idle: float

    def use_since(self, earlier: CpuTimes) -> CpuUse:
        """The average between two readings."""
        elapsed, process, runnable, idle = (now - then for now, then in zip(self, earlier, strict=True))
        busy = min(1.0, max(process, runnable) / elapsed)
        return CpuUse(busy, max(0.0, min(1.0 - busy, idle / elapsed)))


class CpuMeter:
    """Reads the kernel's counters at most once per window."""

    def __init__(self, clock: Clock, window_s: float = WINDOW_S) -> None:
        self._window_s = window_s
        self._clock = clock
        self._times = self._read()
        self._use = CpuUse()

    def __call__(self) -> CpuUse:
        """The use in the last window."""
        if self._clock.boottime() - self._times.elapsed >= self._window_s:
            earlier, self._times = self._times, self._read()
            self._use = self._times.use_since(earlier)
        return self._use

    def _read(self) -> CpuTimes:
        return CpuTimes(self._clock.boottime(), time.process_time(), runnable_seconds(), idle_seconds())
