"""Decides when a large store commits a few rows at once, and when their pages are sent to the disk. Pure.

A commit pauses the event loop, so reads wait for it, and a checkpoint sends its unsynced pages in one burst, so the
log's syncs wait for that. *Small commits* avoid both: a replica applies its entries once they have about `ROWS` rows,
and `upkeep/checkpointing.py` writes their pages back at once. While a checkpoint pins a store, no commit overwrites a
page, so none is written back twice.

Small commits share fewer pages, and send up to half as much again to the disk. So a node has large commits, and no
early write-backs, while it is cold or saturated with writes, and after its disk was busy with them most of the time.
"""

from collections.abc import Callable
from math import inf
from typing import Final

from trizone.storagenode.storage.write_batch import Applied

ROWS: Final = 24
"""A commit of so many takes one or two milliseconds."""
ROW_BYTES: Final = 64
"""What a row takes in an entry besides its item."""
BYTES_MIN, BYTES_MAX = 8 << 10, 48 << 10
"""The bounds of a small commit. Tiny items take less time each, and large ones more."""
INTERVAL_S: Final = 0.02
"""The least time between two small commits on a node."""
LOAD_WINDOW_S, LOAD_MAX, BUSY_LOAD_MAX = 0.25, 32, 16
"""A node is saturated if the entries of such a window would fill so many small commits: about 3,000 rows a second, or
half as many while it is short of CPU."""
COLD_WINDOW_S, PAGE_READS_MAX = 1.0, 50
"""A node is cold if it reads more pages than this in such a window."""
DISK_WINDOW_S, DISK_SHARE_MAX, DISK_REST_S = 2.0, 0.6, 10.0
"""If write-backs take more than this share of such a window, small commits stop for the last time."""
_GOLDEN_RATIO: Final = 0.618
"""The fractions of its multiples are spread evenly."""


def commit_bytes(applied: Applied) -> int:
    """Return the size of the entries that make a small commit in a store with these items."""
    row_bytes = applied.size // (applied.items or 1) + ROW_BYTES
    return min(max(ROWS * row_bytes, BYTES_MIN), BYTES_MAX)


class SmallCommits:
    """The pace of one node. `page_reads()` counts its reads of pages that were not in memory."""

    def __init__(self, page_reads: Callable[[], int], has_spare_cpu: Callable[[], bool]) -> None:
        self.on_unsent: Callable[[int], None] = lambda _partition: None
        """Asks for the write-back of a partition's store."""
        self._has_spare_cpu = has_spare_cpu
        self._page_reads, self._seen_reads = page_reads, 0
        self._next_at = self._resting_until = -inf
        self._load, self._reads = _WindowSum(LOAD_WINDOW_S), _WindowSum(COLD_WINDOW_S)
        self._disk_busy_s = _WindowSum(DISK_WINDOW_S)

    def are_allowed(self, now: float) -> bool:
        """Return whether the node can afford them."""
        if reads := self._page_reads() - self._seen_reads:
            self._seen_reads += reads
            if self._reads.add(reads, now) > PAGE_READS_MAX:
                self._rest(now + 2 * COLD_WINDOW_S)
        return now >= self._resting_until

    def is_due(self, replica: int, applied: Applied, added_bytes: int, waiting_bytes: int, now: float) -> bool:
        """Count the entries that were added to the queue of the replica with this id. Return whether it commits now."""
        size = commit_bytes(applied)
        load = self._load.add(added_bytes / size, now)
        if load > LOAD_MAX or (load > BUSY_LOAD_MAX and not self._has_spare_cpu()):
            self._rest(now + 2 * LOAD_WINDOW_S)
        # The replicas of a partition differ in their limits, so that they do not pause at the same moments.
        limit = size * (0.8 + 0.4 * (replica * _GOLDEN_RATIO % 1))
        if now < self._next_at or waiting_bytes < limit or not self.are_allowed(now):
            return False
        self._next_at = now + INTERVAL_S
        return True

    def note_write_back(self, began_at: float, now: float) -> None:
        """Note how long a write-back has taken, and stop small commits for a while if the disk does not keep up."""
        if self._disk_busy_s.add(now - began_at, began_at) > DISK_SHARE_MAX * DISK_WINDOW_S:
            self._rest(now + DISK_REST_S)

    def _rest(self, until: float) -> None:
        self._resting_until = max(self._resting_until, until)


class _WindowSum:
    """Adds amounts up, and begins again from 0 after so many seconds."""

    def __init__(self, seconds: float) -> None:
        self._seconds, self._ends_at, self._sum = seconds, -inf, 0.0

    def add(self, amount: float, now: float) -> float:
        if now >= self._ends_at:
            self._ends_at, self._sum = now + self._seconds, 0.0
        self._sum += amount
        return self._sum
