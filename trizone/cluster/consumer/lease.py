"""Makes one consumer the owner of a mapping, and saves its progress.

The owner saves every `RENEW_S`. Others take over once the stored version has not changed for `TAKEOVER_S` on their own
clocks. Checkpoints are safe under any timing, because only the stored owner can save. Timing only keeps two consumers
from calling the function together: an owner makes no call later than `HELD_S` after it began its last good save.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Callable
from math import inf
from typing import Final

from msgspec.structs import replace

from trizone.cluster.consumer.ports import Host
from trizone.cluster.runtime.clock import Clock
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.progress import MappingProgress

RENEW_S: Final = 2.0
HELD_S: Final = 5.0
TAKEOVER_S: Final = 6.0
POLL_INTERVAL_S: Final = 1.0
RETRY_S: Final = 0.25

_log = logging.getLogger(__name__)


class Lease:
    """One term of ownership. `owner` must never have been used before."""

    def __init__(self, host: Host, clock: Clock, owner: str) -> None:
        self._host, self._clock, self._owner = host, clock, owner
        self._version = 0
        self._until = -inf
        self._wanted = asyncio.Event()
        self._next_save = asyncio.Event()

    async def acquire(self) -> MappingProgress:
        """Wait until the lease is free, and take it."""
        seen, since = -1, 0.0
        while True:
            with contextlib.suppress(ApiError):
                began, stored = self._clock.boottime(), await self._host.load()
                if stored is not None and stored.version != seen:
                    seen, since = stored.version, self._clock.boottime()
                if stored is not None and (stored.owner in ("", self._owner) or began - since > TAKEOVER_S):
                    self._version = stored.version
                    if await self._save(stored, self._owner, holder=""):
                        return stored
            await asyncio.sleep(self._until_tick(POLL_INTERVAL_S))

    async def keep(self, progress: Callable[[], MappingProgress]) -> None:
        """Save the progress when it is wanted or due. Returns once the lease is lost."""
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self._until_tick(RENEW_S)):
                    await self._wanted.wait()
            self._wanted.clear()
            this_save, self._next_save = self._next_save, asyncio.Event()
            while not this_save.is_set():
                try:
                    if not await self._save(progress(), self._owner, self._owner):
                        self._until = -inf
                        return
                    this_save.set()
                except ApiError as error:
                    _log.debug("a trigger's progress is not saved yet: %s", error)
                    await asyncio.sleep(RETRY_S)

    async def saved(self) -> None:
        """Return once the progress as of now is stored."""
        self._wanted.set()
        await self._next_save.wait()

    @property
    def is_held(self) -> bool:
        """Whether no other consumer can own the mapping now."""
        return self._clock.boottime() < self._until

    async def held(self) -> None:
        """Return at a moment at which it `is_held`."""
        while not self.is_held:
            await self.saved()

    async def release(self, progress: MappingProgress) -> None:
        """Save for the last time, so that the next owner need not wait. Raises ApiError."""
        await self._save(progress, "", self._owner)

    async def _save(self, progress: MappingProgress, owner: str, holder: str) -> bool:
        self._version += 1
        began, now_ms = self._clock.boottime(), int(self._clock.wall() * 1000)
        is_saved = await self._host.save(replace(progress, version=self._version, owner=owner, saved_ms=now_ms), holder)
        if is_saved:
            self._until = began + HELD_S
        return is_saved

    def _until_tick(self, interval_s: float) -> float:
        """All leases of a process act at the same moments, so that their requests share messages and log entries."""
        left = interval_s - self._clock.boottime() % interval_s
        return left if left > interval_s / 10 else left + interval_s  # a timer may fire a little early
