"""A walk that verifies a store's rows in the order of its file, while the store is written. Pure.

Random writes scatter the leaves, so a walk by key needs a read of the disk for each. This one makes *passes* over
consecutive ranges of keys. Most stores need only one. A pass has three stages:

1. *Plan*: read the branch pages, and list each leaf with the bounds of its keys.
2. *Sweep*: read those leaves, and then their large values, in the order of the file.
3. *Gaps*: read through LMDB, by key, whatever the sweep has left out.

No transaction lasts longer than a slice, so the walk does not make the file grow, however slow it is. Instead it
follows the writes. Suppose that page 7 holds the keys c to f. If d is written after the sweep has checked that leaf,
the write's change is added to the walk's sum. If it is written before, the rows have moved to another page, and c to f
become a gap. They also do if page 7 was reused, which its header shows, or if it fails the page table or looks wrong.
So only LMDB's own reads ever find damage, and what the sweep accepts is what they would have returned.
"""

import heapq
import math
from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto
from itertools import islice
from typing import Final

from trizone.cluster.lmdb.meta import FileState, PageFault
from trizone.storagenode.storage.integrity.packed_keys import PackedKeys
from trizone.storagenode.storage.integrity.page_sweep import PageSweep, ReadPages
from trizone.storagenode.storage.integrity.page_table import PageTable
from trizone.storagenode.storage.integrity.tree_pages import LargeValue, leaf_rows, next_leaves, overflow_value
from trizone.storagenode.storage.paging.lookups import BranchRun, PageRun, RowLookup, RowRange, StorePages
from trizone.storagenode.storage.row_sums import ALL, SLICE_BYTES_MAX, KeyRange, RowCheck, RowWalk

MEMORY_BYTES_MAX: Final = 64 << 20
"""The bound on the leaves of one pass, which then has about 4 GB of them. Large values that wait get twice as much."""
LEAF_BYTES, VALUE_BYTES = 24, 280
"""The memory for each of them, besides its key."""
DENSE_LEAVES, DENSE_SHARE = 4096, 0.75
"""A pass ends early if so many leaves fill this share of their windows, as in a store that was written in order."""
ROWS_PER_BRANCH, ROWS_PER_WINDOW, ROWS_PER_GAP = 48, 192, 16
"""Turn the size of a slice, which is given in rows, into that of each stage."""

type CheckRows = Callable[[Iterable[tuple[bytes, bytes]]], RowCheck]
"""Verifies and sums rows, given as they are stored."""


class WalkStage(Enum):
    """What the next slice of a pass does."""

    PLAN = auto()
    SWEEP = auto()
    GAPS = auto()


class FileWalk(RowWalk):
    """Between `begin` and `end`, a slice calls the method of its `stage`: `plan`, `sweep`, or `take` for the `gaps`."""

    def __init__(self, table: PageTable, pages: StorePages) -> None:
        super().__init__()
        self.has_lacked_pages = False
        """Set by a slice that has waited for the disk. No page fault shows that to the node."""
        self._pages = pages
        self._table = table
        self._pass = _Pass(self.low, table)

    @property
    def stage(self) -> WalkStage:
        """What the next slice does."""
        if not self._pass.is_planned:
            return WalkStage.PLAN
        return WalkStage.SWEEP if self._pass.next_sweep else WalkStage.GAPS

    def lookups(self, rows: int) -> list[RowLookup]:
        """Return what the next slice of so many rows will read."""
        if self.stage is WalkStage.PLAN:
            own_rows = [RowRange(*ALL, ROWS_PER_GAP, SLICE_BYTES_MAX, goes_on=False)] if self.is_new else []
            return [*own_rows, BranchRun(self._pass.high, _count(rows, ROWS_PER_BRANCH))]
        if self.stage is WalkStage.SWEEP:
            reads = self._pass.next_sweep.next_reads(_count(rows, ROWS_PER_WINDOW))
            return [PageRun(self._pass.high, pages) for pages in reads]
        return [RowRange(low, high, rows, SLICE_BYTES_MAX, goes_on=False) for low, high in self.gaps(rows)]

    def plan(self, state: FileState | None, read: ReadPages, rows: int) -> None:
        """List further leaves of a state that is pinned meanwhile. Without a state, the rest is left to LMDB."""

        def read_page(number: int) -> bytes:
            return _if_written(self._table, number, read(range(number, number + 1)))

        if state is None:
            self._pass.leave_rest()
            return
        for number, _, high in next_leaves(state, read_page, ALL, self._pass.high, _count(rows, ROWS_PER_BRANCH)):
            self._pass.add_leaf(number, high, state)

    def sweep(self, read: ReadPages, check: CheckRows, rows: int) -> None:
        """Check the next leaves or large values."""
        rows_max, size_max = self.found.rows + rows, self.found.size + SLICE_BYTES_MAX
        for checked in self._pass.sweep(_count(rows, ROWS_PER_WINDOW), read, check):
            self.found.add(checked)
            if self.found.rows >= rows_max or self.found.size >= size_max:
                break

    def gaps(self, rows: int) -> list[KeyRange]:
        """Return the ranges that the next slice reads by key. The last gap of a pass is an empty one at its end."""
        return list(islice(self._pass.gaps(self.low), _count(rows, ROWS_PER_GAP)))

    def end(self) -> None:
        """Merge the slice and the writes made since it began, and begin the next pass after the last gap."""
        if self.has_lacked_pages:
            self.has_lacked_pages = False
            self._pages.suspect()
        if self._pass.is_planned and self.low >= self._pass.high:
            self._pass = _Pass(self.low, self._table)
        super().end()

    def _settle(self, key: bytes, change: int) -> None:
        if key < self.low or self._pass.note_write(key):
            self.found.total += change


class _Pass:
    """Knows which keys of one range the sweep has checked. Leaves are numbered in the order of their keys."""

    def __init__(self, low: bytes, table: PageTable) -> None:
        self.is_planned = False
        self._table, page_bytes = table, table.page_bytes
        self._bounds = PackedKeys(low)  # leaf n has the keys from bound n to bound n + 1
        self._checked, self._written = bytearray(), bytearray()  # a flag for each leaf
        self._leaves, self._leaves_bytes = PageSweep(page_bytes), 0
        self._values, self._values_bytes = PageSweep(page_bytes), 0
        self._large: list[LargeValue] = []  # by their numbers in `_values`
        self._unchecked: dict[bytes, bool] = {}  # the large values in checked leaves, and whether each was written
        self._left_out: list[bytes] = []  # those of them that the sweep has passed over, in order

    @property
    def high(self) -> bytes:
        """The end of the keys that are planned."""
        return self._bounds.last

    @property
    def next_sweep(self) -> PageSweep:
        """The leaves, until they are done or too many large values wait. It is empty once both are done."""
        return self._values if not self._leaves or self._values_bytes > 2 * MEMORY_BYTES_MAX else self._leaves

    def add_leaf(self, number: int, high: bytes, state: FileState) -> None:
        """Plan the page that has the next keys, up to `high`."""
        self._leaves.add(number, 1, state)
        self._extend(high)
        self._leaves_bytes += LEAF_BYTES + len(high)
        # Scattered leaves become dense too once most are planned, and another pass would read the whole file again.
        is_dense = DENSE_LEAVES <= len(self._checked) <= state.rows.leaves // 2 and self._leaves.density >= DENSE_SHARE
        self.is_planned = high == ALL[1] or is_dense or self._has_its_share(state.rows.leaves)

    def _has_its_share(self, leaves: int) -> bool:
        """Return whether this pass is full. A store that needs several divides its leaves evenly between them."""
        planned = len(self._checked)
        passes = math.ceil(leaves * self._leaves_bytes / planned / MEMORY_BYTES_MAX)
        return self._leaves_bytes > MEMORY_BYTES_MAX or (passes > 1 and planned > leaves / passes)

    def leave_rest(self) -> None:
        """Make one gap of all keys that are not planned yet."""
        self._extend(ALL[1])
        self.is_planned = True

    def _extend(self, high: bytes) -> None:
        self._bounds.append(high)
        self._checked.append(False)
        self._written.append(False)

    def note_write(self, key: bytes) -> bool:
        """Return whether a row that was written is checked already. If not, the sweep will leave it out."""
        leaf = self._bounds.floor(key)
        if leaf >= len(self._checked):
            return False
        if not self._checked[leaf]:
            self._written[leaf] = True
            return False
        if key in self._unchecked:
            self._unchecked[key] = True
            return False
        return True

    def sweep(self, windows: int, read: ReadPages, check: CheckRows) -> Iterator[RowCheck]:
        """Yield the checks of those leaves, or large values, in the next windows that are intact and not written."""
        sweep = self.next_sweep
        accept = self._accept_leaf if sweep is self._leaves else self._accept_value
        for number, first_page, state, content in sweep.take(windows, read):
            checked = accept(number, first_page, state, _if_written(self._table, first_page, content), check)
            if sweep is self._values and not sweep:
                self._values, self._values_bytes, self._large = PageSweep(self._table.page_bytes), 0, []
            if checked is not None:
                yield checked

    def _accept_leaf(self, leaf: int, page: int, state: FileState, content: bytes, check: CheckRows) -> RowCheck | None:
        if self._written[leaf]:
            return None
        parsed = leaf_rows(state, content, (page, self._bounds[leaf], self._bounds[leaf + 1]))
        if parsed is None or (checked := check(parsed[0])).damaged_rows:
            return None
        self._checked[leaf] = True
        for value in parsed[1]:
            self._values.add(value.first_page, value.pages, state)
            self._values_bytes += VALUE_BYTES + len(value.key)
            self._large.append(value)
            self._unchecked[value.key] = False
        return checked

    def _accept_value(self, number: int, _: int, state: FileState, content: bytes, check: CheckRows) -> RowCheck | None:
        value = self._large[number]
        stored = None if self._unchecked[value.key] else overflow_value(state, content, value)
        if stored is None or (checked := check([(value.key, stored)])).damaged_rows:
            insort(self._left_out, value.key)
            return None
        del self._unchecked[value.key]
        return checked

    def gaps(self, low: bytes) -> Iterator[KeyRange]:
        """Yield the ranges from `low` on that the sweep has left out, and then the empty one at the end."""
        keys = map(self._left_out.__getitem__, range(bisect_left(self._left_out, low), len(self._left_out)))
        yield from heapq.merge(self._unchecked_leaves(low), ((key, key + b"\0") for key in keys))
        yield self.high, self.high

    def _unchecked_leaves(self, low: bytes) -> Iterator[KeyRange]:
        stop = self._bounds.floor(low)
        while (start := self._checked.find(False, stop)) >= 0:
            if (stop := self._checked.find(True, start)) < 0:
                stop = len(self._checked)
            yield max(low, self._bounds[start]), self._bounds[stop]


def _if_written(table: PageTable, first: int, pages: bytes) -> bytes:
    """Return consecutive pages if they pass the page table, and otherwise nothing."""
    try:
        return table.require_run(first, pages)
    except PageFault, IndexError:
        return b""


def _count(rows: int, rows_each: int) -> int:
    return min(-(-rows // rows_each), 64)
