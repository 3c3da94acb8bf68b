"""Bounds how much a store's file grows while a transfer pins it.

No page is reused under a pin, so each put adds about 2 pages if many share a commit, and 14 if it has its own. The
*allowance* for that rises with the part that is sent. Beyond it the transfer *hurries*, and the store gathers its
writes into fewer commits. At the *limit* the pin ends.
"""

import asyncio
from math import inf
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.store import WriteBatch

LIMIT_BYTES_MIN: Final = 4 << 20
"""A file may double, or grow by this much, if the disk has twice that above its reserve."""
FIRST_SHARE, SENT_SHARE = 1 / 8, 1 / 2
"""The allowance is the first share of the limit, and gains the second in the course of the transfer."""
GATHER_S: Final = 0.025
"""The time between two commits while writes are gathered. At 1,000 puts a second, each then adds under 3 pages."""
STALLED_S: Final = 2.0
"""Writes do not wait for a transfer that has not advanced for so long."""


class PinGrowth:
    """Follows the file of one replica from its pin on, until it is closed."""

    def __init__(self, hosted: HostedReplica, clock: Clock, spare_bytes: int) -> None:
        """`spare_bytes` is the disk's free space above its reserve."""
        self._hosted, self._clock = hosted, clock
        self._pinned_bytes = hosted.store.space().file
        self._limit_bytes = min(max(self._pinned_bytes, LIMIT_BYTES_MIN), spare_bytes // 2)
        self._sent_share = 0.0
        self._advanced_at = -inf
        self._is_gathering = False
        self._passes_to = 0  # the last position that has waited for its turn
        self.hurries = False
        """Whether the file was beyond its allowance at the last `check`."""

    def advanced(self, sent_share: float) -> None:
        """Note that this share of the file is sent."""
        self._sent_share, self._advanced_at = sent_share, self._clock.boottime()

    def check(self, spare_bytes: int) -> bool:
        """Measure the file, start or stop gathering, and return whether the pin may stay. Raises StoreError.

        Other pins and the log take space too, so the growth must also stay within the `spare_bytes` that are left.
        """
        grown = self._hosted.store.space().file - self._pinned_bytes
        self.hurries = grown > (FIRST_SHARE + SENT_SHARE * self._sent_share) * self._limit_bytes
        self._gather(self.hurries and self._clock.boottime() - self._advanced_at < STALLED_S)
        return grown <= min(self._limit_bytes, spare_bytes)

    def close(self) -> None:
        """Let the store commit as often as it likes."""
        self.hurries = False
        self._gather(False)

    def _gather(self, is_wanted: bool) -> None:
        if is_wanted != self._is_gathering:
            self._is_gathering, queue = is_wanted, self._hosted.applying
            queue.gatherers += 1 if is_wanted else -1
            (queue.mirrors.append if is_wanted else queue.mirrors.remove)(self._admit)

    async def _admit(self, _batch: WriteBatch) -> None:
        """Let the held entries pass together at the next tick. They are not answered yet, so no read needs them."""
        queue = self._hosted.applying
        if queue.held and queue.held[0].position > self._passes_to:
            await asyncio.sleep(GATHER_S - self._clock.boottime() % GATHER_S)
            self._passes_to = queue.held[-1].position if queue.held else 0
