"""Bounds how much a store's file grows while a long read transaction *pins* it, as for a checkpoint or a transfer.

No page is reused under a pin, so each put adds about 2 pages if many share a commit, and 14 if it has its own. A pin
has a *limit* for that growth, and an *allowance* that rises to it as the pin's work advances. Near the allowance the
work *hurries*, and the store gathers its writes into fewer commits. At the allowance, committed entries are held until
the work has advanced. They are not answered yet, so reads go on. No write waits for a *stalled* reader, such as a
transfer whose receiver hangs. That one keeps its pin only up to the limit.
"""

import asyncio
from collections.abc import Callable
from math import inf
from typing import Final

from trizone.storagenode.core.store_errors import StoreError
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.storage.store import WriteBatch

READER_BYTES_MIN: Final = 4 << 20
"""A reader may let its file double, or grow by this much."""
ROOM_BYTES_MIN: Final = 1 << 20
"""A pin takes at most half of the disk's space above the reserve, or this much, so that deletes go on."""
FIRST_SHARE: Final = 1 / 4
"""The part of the limit that is allowed before any work is done."""
NEAR_SHARE: Final = 2 / 3
"""The part of the allowance from which writes are gathered."""
GATHER_S: Final = 0.025
"""The time between two commits while writes are gathered. At 1,000 puts a second, each then adds under 3 pages."""
STALLED_S: Final = 2.0
"""A reader has stalled if it has not advanced for so long."""
WATCH_INTERVAL_S: Final = 0.05


class PinBound:
    """Slows one replica's writes for one pin, until it is closed. Its owner calls `check` often."""

    def __init__(self, parts: NodeParts, hosted: HostedReplica, limit_bytes: int, *, is_gradual: bool) -> None:
        """Work that is not gradual, as a checkpoint's, has its whole limit from the start, and never stalls."""
        self.hurries = False
        """Whether the growth was near the allowance at the last `check`."""
        self.holds = False
        """Whether it had reached the allowance."""
        self.is_closed = self._gathers = False
        self._parts, self._queue = parts, hosted.applying
        self._limit_bytes = limit_bytes
        self._done_share, self._advanced_at = (0.0, parts.clock.boottime()) if is_gradual else (1.0, inf)
        self._passes_to = 0  # the last position that has waited for its turn

    def advanced(self, done_share: float) -> None:
        """Note that this share of the work is done."""
        if done_share > self._done_share:
            self._done_share, self._advanced_at = done_share, self._parts.clock.boottime()

    def check(self, grown_bytes: int) -> bool:
        """Start or stop gathering and holding, now that the pin has cost so much. Return whether it may stay."""
        space = self._parts.space
        spare = 0 if space.short else max(0, space.free - self._parts.settings.disk_reserve_bytes)
        limit = min(self._limit_bytes, max((spare + grown_bytes) // 2, ROOM_BYTES_MIN))
        allowance = limit * (FIRST_SHARE + (1 - FIRST_SHARE) * self._done_share)
        self.hurries = grown_bytes >= NEAR_SHARE * allowance  # also if stalled: it may be waiting for a rate limit
        if self._parts.clock.boottime() - self._advanced_at >= STALLED_S:
            self._slow(gathers=False, holds=False)
            return grown_bytes < limit
        self._slow(gathers=self.hurries, holds=grown_bytes >= allowance)
        return True

    def close(self) -> None:
        """Let the store commit as often as it likes."""
        self.is_closed, self.hurries = True, False
        self._slow(gathers=False, holds=False)

    def _slow(self, *, gathers: bool, holds: bool) -> None:
        if gathers != self._gathers:
            self._queue.gatherers += 1 if gathers else -1
            (self._queue.mirrors.append if gathers else self._queue.mirrors.remove)(self._admit)
        self._gathers, self.holds = gathers, holds

    async def _admit(self, _batch: WriteBatch) -> None:
        """Let the held entries pass together, at the next tick at which the allowance is not used up."""
        queue, clock = self._queue, self._parts.clock
        while queue.held and (self.holds or (self._gathers and queue.held[0].position > self._passes_to)):
            await asyncio.sleep(GATHER_S - (0 if self.holds else clock.boottime() % GATHER_S))
            self._passes_to = queue.held[-1].position if queue.held else 0


def bound_reader(parts: NodeParts, hosted: HostedReplica, end: Callable[[], object]) -> PinBound:
    """Return the bound for a reader that is about to pin the store. Raises StoreError.

    A task measures the file until the bound is closed. If a stalled reader reaches its limit, or the store is closed
    or replaced, it closes the bound and calls `end`, which must end the pin.
    """
    first_bytes, swaps = hosted.store.space().file, hosted.lifecycle.swaps
    bound = PinBound(parts, hosted, max(first_bytes, READER_BYTES_MIN), is_gradual=True)

    def may_stay() -> bool:
        if hosted.dropped or hosted.lifecycle.swaps != swaps:
            return False
        try:
            return bound.check(hosted.store.space().file - first_bytes)
        except StoreError:  # the reader or the next write reports it
            return False

    async def watch() -> None:
        while not bound.is_closed and may_stay():  # noqa: ASYNC110  no event tells of a file's growth
            await asyncio.sleep(WATCH_INTERVAL_S)
        if not bound.is_closed:
            bound.close()
            end()

    parts.tasks.essential(watch())
    return bound
