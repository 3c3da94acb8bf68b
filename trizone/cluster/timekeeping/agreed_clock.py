"""The clock of a service. Its wall time is the region's agreed time, which a `TimeKeeper` sets.

A *calendar* is a machine's own wall clock, which may be wrong or jump. The *agreed time* is the median of the zones'
calendars. It is kept as an *origin*, the time at which the monotonic boot clock was 0. `Trust` rises from UNCHECKED
through GUESSED and HELD (an earlier agreement, carried on) to AGREED.

Two artificial differences exist. A *shift* is an injected fault of this process's calendar. A *test's offset* moves the
time of a whole test cluster, through an `AdvancingClock`.
"""

import asyncio
from typing import Final

from trizone.cluster.runtime.clock import AdvancingClock, Clock, Trust
from trizone.cluster.timekeeping.agreement import TimeEstimate

SLEEP_S: Final = 30.0
"""A clock that was not set for so long is UNCHECKED again, because the machine has probably been suspended.

Linux times a suspend by the hardware clock, which can be wrong.
"""
STAMP_WAIT_S: Final = 3.0
"""How long writes wait until some process tells the agreed time. They then go on with the best estimate."""


class AgreedClock:
    """Shows the machine's calendar until it is first set, and then runs on the boot clock. Any thread may read it.

    Services on one `AdvancingClock` share a process, and so have nothing to compare until a fault shifts one of them.
    """

    def __init__(self, machine: Clock) -> None:
        self.boottime = machine.boottime
        self.is_shared = isinstance(machine, AdvancingClock)
        self.comparison_wanted = asyncio.Event()
        self._machine = machine
        self._advanced = machine if isinstance(machine, AdvancingClock) else AdvancingClock()  # whose offset is 0
        self._shift_s = 0.0
        self._origin: float | None = None
        self._trust = Trust.AGREED if self.is_shared else Trust.UNCHECKED
        self._is_known = self.is_shared
        self._valid_until = float("inf")
        self._stamps_wait_until: float | None = None

    def machine(self, address: str) -> str:
        """Return the id of the machine's boot clock."""
        return self._machine.machine(address)

    def wall(self) -> float:
        """Return the agreed seconds since the Unix epoch, or the best estimate of them."""
        if (origin := self._origin) is None:
            return self._machine.wall() + self._shift_s
        return origin + self.boottime() + self._advanced.offset

    def signing_time(self) -> float:
        """Return the agreed time without a test's offset, or the local calendar while there is none."""
        origin = self.held_origin()
        return self.calendar() if origin is None else origin + self.boottime()

    def trust(self) -> Trust:
        """Return how far `wall` can be relied on."""
        return self._trust if self.boottime() < self._valid_until else Trust.UNCHECKED

    def may_stamp(self) -> bool:
        """Return whether a write may store `wall` as its timestamp now.

        While the time is unchecked or guessed, the first call asks for a comparison, and the answer is False for at
        most `STAMP_WAIT_S` from then.
        """
        if self._is_known and self.boottime() < self._valid_until:
            return True
        if self._stamps_wait_until is None:
            self._stamps_wait_until = self.boottime() + STAMP_WAIT_S
            self.comparison_wanted.set()
        return self.boottime() >= self._stamps_wait_until

    def calendar(self) -> float:
        """Return this process's own calendar, without a test's offset."""
        return self._machine.signing_time() + self._shift_s

    def held_origin(self) -> float | None:
        """Return the agreed time at boot time 0, or None if this process knows of no agreement."""
        return self._origin if self.trust() >= Trust.HELD else None

    def offset_s(self) -> float:
        """Return how far this process's calendar is ahead of the time that it uses."""
        return 0.0 if (origin := self._origin) is None else self.calendar() - self.boottime() - origin

    def set(self, estimate: TimeEstimate) -> None:
        """Use the result of a comparison."""
        self._origin, self._trust = estimate
        self._valid_until = self.boottime() + SLEEP_S
        self._is_known = estimate.trust >= Trust.HELD
        if self._is_known:
            self._stamps_wait_until = None

    def follow_calendar(self) -> None:
        """Trust the local calendar without any comparison."""
        self._origin = None
        self._trust = Trust.AGREED
        self._is_known = True
        self._valid_until = float("inf")

    def shift(self, seconds: float) -> None:
        """Make the calendar wrong by so much, for an injected fault. Any call ends `is_shared`."""
        if self.is_shared:
            self.is_shared = False
            self.set(TimeEstimate(self.calendar() - self.boottime(), Trust.AGREED))
        self._shift_s = seconds
        self.comparison_wanted.set()
