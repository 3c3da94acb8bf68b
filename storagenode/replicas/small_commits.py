"""Decides when a large store commits a few rows at once, and when their pages are sent to the disk. Pure.

A commit pauses the event loop, so reads wait for it, and a checkpoint sends its unsynced pages in one burst, so the
log's syncs wait for that. *Small commits* avoid both: a replica applies its entries once they have about `ROWS` rows,
and `upkeep/checkpointing.py` writes their pages back at once. While a checkpoint pins a store, no commit overwrites a
page, so none is written back twice.

Small commits share fewer pages, and send up to half as much again to the disk. So they stop while the node is cold, and
while its disk is busy with them for most of the time. A replica that is written too fast for them keeps large ones too.
"""

from collections.abc import Callable
from math import inf
from typing import Final

from trizone.storagenode.storage.write_batch import Applied

ROWS: Final = 24
"""A commit of so many takes one or two milliseconds."""
ROW_BYTES: Final = 64
"""What a row takes in an entry besides its item."""
BYTES_MAX: Final = 48 << 10
"""Bounds a small commit of large items."""
INTERVAL_S: Final = 0.02
"""The least time between two small commits on a node."""
OVERSIZE: Final = 3
"""A replica that has gathered so many times a small commit by then needs the savings of a large one."""
DISK_WINDOW_S, DISK_SHARE_MAX, DISK_REST_S = 2.0, 0.6, 30.0
"""If write-backs take more than this share of such a window, small commits stop for the last time."""


def commit_bytes(applied: Applied) -> int:
    """Return the size of the entries that make a small commit in a store with these items."""
    return min(ROWS * (applied.size // (applied.items or 1) + ROW_BYTES), BYTES_MAX)


class SmallCommits:
    """The pace of one node. `is_cold()` returns whether it lacks pages."""

    def __init__(self, is_cold: Callable[[], bool]) -> None:
        self.on_unsent: Callable[[int], None] = lambda _partition: None
        """Asks for the write-back of a partition's store."""
        self._is_cold = is_cold
        self._next_at = self._resting_until = self._window_began_at = -inf
        self._window_busy_s = 0.0

    def are_allowed(self, now: float) -> bool:
        """Return whether the node's memory and disk can afford them."""
        return now >= self._resting_until and not self._is_cold()

    def take_turn(self, replica: int, waiting_bytes: int, applied: Applied, now: float) -> bool:
        """Return whether the replica with this id commits its waiting entries now, and if so, note that."""
        if now < self._next_at:
            return False
        size = commit_bytes(applied)
        # The replicas of a partition differ in their limits, so that they do not pause at the same moments.
        if not (size * (4 + replica % 3) // 5 <= waiting_bytes < size * OVERSIZE and self.are_allowed(now)):
            return False
        self._next_at = now + INTERVAL_S
        return True

    def note_write_back(self, began_at: float, now: float) -> None:
        """Note how long a write-back has taken, and stop small commits for a while if the disk does not keep up."""
        if began_at - self._window_began_at > DISK_WINDOW_S:
            self._window_began_at, self._window_busy_s = began_at, 0.0
        self._window_busy_s += now - began_at
        if self._window_busy_s > DISK_SHARE_MAX * DISK_WINDOW_S:
            self._resting_until = now + DISK_REST_S
