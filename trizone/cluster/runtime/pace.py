"""Keeps background work from delaying clients' requests.

Every job yields through a `TimeShare`: it works in short steps, and while clients are active it rests between them.
`Pace` enforces the rate limits that settings name. Rebuilds and repairs follow only those, since they restore safety.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from trizone.cluster.runtime.clock import Clock

HURRY: Final = 8
"""The speed-up factor when the log is nearly full, since refusing writes would be worse."""
BUSY_RATE: Final = 0.25
"""The part of a rate limit that is left under load."""
SAMPLE_INTERVAL_S: Final = 0.25
CLIENTS_LINGER_S: Final = 1.5
"""How long after their last sign clients count as active."""
REST_MAX_S: Final = 0.25
"""Every job makes progress, also after a step that only seemed long because the operating system interrupted it."""
REST_MIN_S: Final = 0.001
"""A shorter rest is put off until more has added up, because the event loop's timers cannot resolve it."""
STEP_DIVISOR: Final = 4
"""While clients are active, steps are this many times smaller."""


class ClientActivity:
    """Tells whether any client has been active lately. `counter` rises with the requests that this process sees."""

    def __init__(self, clock: Clock, counter: Callable[[], float] = lambda: 0) -> None:
        self._clock = clock
        self._counter = counter
        self._count = 0.0
        self._counted_at = float("-inf")
        self._active_until = float("-inf")

    def __call__(self) -> bool:
        """Return whether there was a sign of clients in the last `CLIENTS_LINGER_S`."""
        now = self._clock.boottime()
        if (passed := now - self._counted_at) >= SAMPLE_INTERVAL_S:
            count = self._counter()
            if count != self._count and passed <= CLIENTS_LINGER_S:  # an older count does not say when it rose
                self.note()
            self._count, self._counted_at = count, now
        return now < self._active_until

    def note(self) -> None:
        """Record a sign of clients, such as another process's report of them."""
        self._active_until = self._clock.boottime() + CLIENTS_LINGER_S


class TimeShare:
    """Limits background work to `share` of the time while `has_clients()`, and not at all otherwise."""

    def __init__(self, clock: Clock, has_clients: Callable[[], bool], share: float) -> None:
        self.clock = clock
        self.has_clients = has_clients
        self._share = share
        self._rests_until = float("-inf")

    def step_size(self, alone: int) -> int:
        """Return the rows or bytes for the next step: `alone` without clients, and fewer while some are active."""
        return max(1, alone // STEP_DIVISOR) if self.has_clients() else alone

    def record(self, began: float, ended: float) -> None:
        """Count a step of work, which postpones the next one."""
        if self.has_clients():
            due = max(self._rests_until, began) + (ended - began) / self._share
            self._rests_until = min(due, ended + REST_MAX_S)

    def rest_s(self, now: float) -> float:
        """Return how long the next step must wait."""
        seconds = self._rests_until - now
        return seconds if seconds >= REST_MIN_S and self.has_clients() else 0.0


class JobSteps:
    """Divides the work of one task into steps, which count against a share that other tasks may use too."""

    def __init__(self, share: TimeShare) -> None:
        self.share = share
        self.begin()

    def begin(self) -> None:
        """Begin the step now. Call it after waiting for a disk or another process, which is no work."""
        self._began = self.share.clock.boottime()

    def end(self) -> None:
        """End the step. Whatever the task awaits before `resume` counts as rest."""
        self.share.record(self._began, self.share.clock.boottime())

    async def resume(self) -> None:
        """Let other tasks run for the remaining rest, and at least one turn of the event loop. Then begin a step."""
        await asyncio.sleep(self.share.rest_s(self.share.clock.boottime()))
        self.begin()

    async def rest(self) -> None:
        """End the step, rest, and begin the next."""
        self.end()
        await self.resume()


class Pace:
    """One rate limit for all bulk work of a process, in bytes per second.

    The limit is raised while `is_urgent()`, and otherwise multiplied by `busy_rate` while `is_busy()`. Unless
    `limits_idle`, it holds only while `is_busy()`.
    """

    def __init__(
        self,
        bytes_per_second: int,
        clock: Clock,
        is_busy: Callable[[], bool],
        busy_rate: float = BUSY_RATE,
        *,
        is_urgent: Callable[[], bool] = lambda: False,
        limits_idle: bool = True,
    ) -> None:
        self.is_busy = is_busy
        self._busy_rate = busy_rate
        self._limits_idle = limits_idle
        self.bytes_per_second = bytes_per_second
        self._is_urgent = is_urgent
        self._clock = clock
        self._free_at = float("-inf")

    async def take(self, count: int, *, early_s: float = 0.0) -> None:
        """Wait until `count` bytes that were just moved fit the rate.

        A caller whose next step will take `early_s` may begin it so much earlier. The rate holds also if that step is
        quicker, because the next wait is then longer.
        """
        await asyncio.sleep(max(0.0, self.charge(count) - early_s))

    def charge(self, count: int) -> float:
        """Count bytes that were just moved; return the seconds until they fit the rate."""
        now = self._clock.boottime()
        rate: float = self.bytes_per_second
        is_busy = self.is_busy()
        if not (self._limits_idle or is_busy):
            return 0.0
        if self._is_urgent():
            rate *= HURRY
        elif is_busy:
            rate *= self._busy_rate
        self._free_at = max(self._free_at, now) + count / rate
        return self._free_at - now
