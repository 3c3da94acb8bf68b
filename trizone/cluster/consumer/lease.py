"""Makes one consumer the owner of an event source mapping, and saves its progress.

The lease and the checkpoint are one stored value, `MappingProgress`, which is written conditionally. Every save raises
its version, and so also renews the lease. consumer.py calls `acquire`, `keep` and `release`; the workers call `saved`
and `held`. The `Host` loads and stores the value, which is created with the mapping. An empty `owner` in it means that
the lease is free.

The owner saves every `RENEW_INTERVAL_S`. Others take over once the stored version has not changed for `TAKEOVER_S` on
their own clocks. Checkpoints are safe under any timing, because only the stored owner can save. Timing only keeps two
consumers from calling the function together: an owner makes no call later than `HELD_S` after it began its last good
save.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable
from math import inf
from typing import Final

from msgspec.structs import replace

from trizone.cluster.consumer.ports import Host
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.progress import MappingProgress

RENEW_INTERVAL_S: Final = 2.0
HELD_S: Final = 5.0
TAKEOVER_S: Final = 6.0
POLL_INTERVAL_S: Final = 1.0
RETRY_INTERVAL_S: Final = 0.25

_log = logging.getLogger(__name__)


class Lease:
    """One term of ownership. `owner` must never have been used before."""

    def __init__(self, host: Host, clock: Clock, owner: str) -> None:
        self._host, self._clock, self._owner = host, clock, owner
        self._version = 0  # of the last save that was attempted
        self._held_until = -inf
        self._save_requested = asyncio.Event()
        self._next_save = asyncio.Event()  # set once the next save to begin has succeeded

    async def acquire(self) -> MappingProgress:
        """Wait until the lease is free or has expired, take it, and return the progress that was stored.

        Nothing is stored if the mapping is being deleted. This then waits until the consumer cancels it.
        """
        seen_version, seen_at = -1, 0.0
        while True:
            with contextlib.suppress(ApiError):
                began, stored = self._clock.boottime(), await self._host.load()
                if stored is not None and stored.version != seen_version:
                    seen_version, seen_at = stored.version, self._clock.boottime()
                # The stored owner is this one if an earlier save took effect but its answer was lost.
                if stored is not None and (stored.owner in ("", self._owner) or began - seen_at > TAKEOVER_S):
                    self._version = stored.version
                    if await self._save(stored, self._owner, holder=""):
                        return stored
            await asyncio.sleep(self._seconds_to_next_tick(POLL_INTERVAL_S))

    async def keep(self, progress: Callable[[], MappingProgress]) -> None:
        """Save `progress()` every `RENEW_INTERVAL_S`, and whenever `saved` asks for it.

        Return once the lease is lost.
        """
        while True:
            await wait_at_most(self._save_requested, self._seconds_to_next_tick(RENEW_INTERVAL_S))
            self._save_requested.clear()
            this_save, self._next_save = self._next_save, asyncio.Event()
            while not this_save.is_set():
                try:
                    if not await self._save(progress(), self._owner, self._owner):
                        self._held_until = -inf
                        return
                    this_save.set()
                except ApiError as error:
                    _log.debug("a trigger's progress is not saved yet: %s", error)
                    await asyncio.sleep(RETRY_INTERVAL_S)

    async def saved(self) -> None:
        """Request a save, and return once the progress as of now is stored.

        If the lease is lost, this never returns: the consumer cancels its workers when `keep` ends.
        """
        self._save_requested.set()
        await self._next_save.wait()

    @property
    def is_held(self) -> bool:
        """Whether no other consumer can own the mapping now. It has no meaning after `release`."""
        return self._clock.boottime() < self._held_until

    async def held(self) -> None:
        """Return as soon as `is_held` is true, renewing the lease if it has run out."""
        while not self.is_held:
            await self.saved()

    async def release(self, progress: MappingProgress) -> None:
        """Save for the last time, so that the next owner need not wait.

        The workers must have stopped. Raises ApiError.
        """
        await self._save(progress, "", self._owner)

    async def _save(self, progress: MappingProgress, owner: str, holder: str) -> bool:
        """Store the progress with `owner` as its owner, and extend the lease. Return False if the condition fails.

        `owner` is what is written, and `holder` is the condition: the stored value must be an earlier version that
        `holder` owns. An empty `holder` accepts any owner, but only the version just before the one being written.
        """
        self._version += 1
        began, now_ms = self._clock.boottime(), int(self._clock.wall() * 1000)
        is_saved = await self._host.save(replace(progress, version=self._version, owner=owner, saved_ms=now_ms), holder)
        if is_saved:
            self._held_until = began + HELD_S
        return is_saved

    def _seconds_to_next_tick(self, interval_s: float) -> float:
        """Return the time until the clock's next multiple of `interval_s`.

        So all leases of a process act at the same moments, and their requests share messages and log entries.
        """
        left = interval_s - self._clock.boottime() % interval_s
        return left if left > interval_s / 10 else left + interval_s  # a timer may fire a little early
