"""The clock interface. Services read the time only through it.

A service does not rely on its machine's wall clock. It compares the clocks of the region's zones and uses their median,
the *agreed time* (`trizone.cluster.timekeeping`). The simple clocks here compare nothing.
"""

import os
import time
from abc import ABC, abstractmethod
from dataclasses import dataclass
from enum import IntEnum
from functools import partial
from typing import Protocol

from trizone.cluster.settings import is_loopback
from trizone.cluster.system.kernel import BOOT_CLOCK, boot_clock_id


class Trust(IntEnum):
    """How far a clock's wall time can be relied on. See docs/developing/time.md."""

    UNCHECKED = 0
    """It has not been compared with another zone since the process started or woke up."""
    GUESSED = 1
    """The zones differ or only one is left, and no process remembers an agreement. It may be far behind."""
    HELD = 2
    """The zones differ or are silent, and the boot clock carries their last agreement on."""
    AGREED = 3
    """Two zones confirm it, or there is no other clock."""


class Clock(Protocol):
    """A monotonic clock that includes suspends, and the wall clock."""

    def boottime(self) -> float:
        """Monotonic seconds. They advance during suspend, but not while a hypervisor pauses the machine.

        Leases and timeouts use this clock.
        """
        ...

    def machine(self, address: str) -> str:
        """An id that two processes have in common only if their `boottime` pauses together; empty if that is unknown.

        `address` is where its peers reach this process.
        """
        ...

    def wall(self) -> float:
        """Seconds since the Unix epoch: in a service, the region's agreed time. It jumps if most zones' clocks do."""
        ...

    def signing_time(self) -> float:
        """The time for signatures and HTTP dates. Other programs check those, so it lacks a test's offset."""
        ...

    def trust(self) -> Trust:
        """How far `wall` can be relied on."""
        ...

    def may_stamp(self) -> bool:
        """Whether a write may store `wall` now. If not, it may within a few seconds."""
        ...


def may_delete_by_age(clock: Clock) -> bool:
    """Return whether the time is certain enough to delete what it shows as expired."""
    return clock.trust() is Trust.AGREED


def knows_time(clock: Clock) -> bool:
    """Return whether the time comes from an agreement, so that ages may later be counted from it."""
    return clock.trust() >= Trust.HELD


class SoleClock(ABC):
    """The base of a clock that is compared with no other, and so is always trusted."""

    @abstractmethod
    def wall(self) -> float:
        """Wall-clock seconds since the Unix epoch."""

    def machine(self, address: str) -> str:  # noqa: ARG002
        """Unknown."""
        return ""

    def signing_time(self) -> float:
        """The same as `wall`."""
        return self.wall()

    def trust(self) -> Trust:
        """Always `Trust.AGREED`."""
        return Trust.AGREED

    def may_stamp(self) -> bool:
        """Always True."""
        return True


class SystemClock(SoleClock):
    """The machine's clocks."""

    boottime = staticmethod(partial(time.clock_gettime, BOOT_CLOCK))  # a request reads it several times

    def machine(self, address: str) -> str:
        """The boot's id, but only on loopback: virtual machines that were cloned with their memory share that id."""
        return boot_clock_id() if is_loopback(address) else ""

    def wall(self) -> float:
        """Wall-clock seconds since the Unix epoch."""
        return time.time()


@dataclass
class AdvancingClock(SystemClock):
    """For tests: its wall clock is `offset` seconds ahead of the machine's."""

    offset: float = 0.0

    def machine(self, address: str) -> str:
        """The same in all services on this clock, also where a sandbox hides the boot: they share a process."""
        return super().machine(address) or f"process {os.getpid()}"

    def wall(self) -> float:
        """Wall-clock seconds since the Unix epoch."""
        return time.time() + self.offset

    def signing_time(self) -> float:
        """The machine's time."""
        return time.time()
