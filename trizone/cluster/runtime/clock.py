"""The clock interface. Services read the time only through it."""

from __future__ import annotations

import time
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from trizone.cluster.system.kernel import BOOT_CLOCK


class Clock(Protocol):
    """A monotonic clock that includes suspends, and the wall clock."""

    def boottime(self) -> float:
        """Monotonic seconds. They advance during suspend, but not while a hypervisor pauses the machine.

        Leases and timeouts use this clock.
        """
        ...

    def wall(self) -> float:
        """Seconds since the Unix epoch; may jump."""
        ...


class SystemClock:
    """The machine's clocks."""

    boottime = staticmethod(partial(time.clock_gettime, BOOT_CLOCK))  # a request reads it several times

    def wall(self) -> float:
        """Wall-clock seconds since the Unix epoch."""
        return time.time()


@dataclass
class AdvancingClock(SystemClock):
    """For tests: its wall clock is `offset` seconds ahead of the machine's."""

    offset: float = 0.0

    def wall(self) -> float:
        """Wall-clock seconds since the Unix epoch."""
        return time.time() + self.offset


def real_clock(clock: Clock) -> Clock:
    """The clock without a test's offset. Signatures and HTTP dates need it, because other programs check them."""
    return SystemClock() if isinstance(clock, AdvancingClock) else clock
