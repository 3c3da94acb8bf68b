"""A clock that leaves out this process's own stalls, for measuring how long a peer has been silent.

A process that was frozen, swapped out or busy has not read its peers' messages, so that time says nothing about them.
Never use this for a lease, which must expire in real time.
"""

import asyncio

from trizone.cluster.runtime.clock import Clock


class RunningTime:
    """A monotonic clock, in seconds, that advances by at most `step_max_s` between two readings.

    While its owner waits for a peer, it must call `now` more often than that, or run `keep` as a task. Whatever a gap
    between two readings has beyond `step_max_s` then counts as a stall. Twice the owner's polling interval is a
    usual value. A suspension of the machine is a stall too, because the boot time advances during it.
    """

    def __init__(self, clock: Clock, step_max_s: float) -> None:
        self._clock = clock
        self._step_max_s = step_max_s
        self._read_at = clock.boottime()
        self._stalled_s = 0.0

    def now(self) -> float:
        """Return the boot time minus all stalls so far, including one that ends with this reading."""
        now = self._clock.boottime()
        self._stalled_s += max(0.0, now - self._read_at - self._step_max_s)
        self._read_at = now
        return now - self._stalled_s

    async def keep(self) -> None:
        """Read the clock twice per `step_max_s` until cancelled, so that idle time is not mistaken for a stall."""
        while True:
            await asyncio.sleep(self._step_max_s / 2)
            self.now()
