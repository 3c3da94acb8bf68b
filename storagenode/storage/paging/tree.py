"""Follows the B-tree of a file of LMDB 1.0 as far as it is in memory, and names the pages at which it must stop. Pure.

`cluster/lmdb/pages.py` describes the pages. Besides its own rows, a range touches the one after its end, and a delete
that nearly empties a leaf touches a sibling.

Nothing here is verified. Every loop is bounded, and a damaged page only ends the search or leads it astray.
"""

import struct
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final, Protocol

from trizone.cluster.lmdb.meta import DEPTH_MAX, FileState, Tree
from trizone.cluster.lmdb.pages import (
    child_at,
    first_above,
    first_from,
    gap_bytes,
    key_at,
    node_count,
    overflow_pages,
    value_at,
)
from trizone.storagenode.storage.paging.lookups import (
    EXTENT_PAGES_MAX,
    BranchRun,
    PageRun,
    RowAccess,
    RowLookup,
    RowRange,
)

LEAVES_MAX: Final = 128
"""One search of a range ends after so many leaves, which take about a millisecond."""
AHEAD_LEAVES: Final = EXTENT_PAGES_MAX
"""A read that goes on and lacks a leaf fetches at least so many."""
RUN_LEAVES, RUN_AHEAD_PAGES = 4, 2 * EXTENT_PAGES_MAX
"""So many consecutive leaves show a store in key order, of which so many pages are then read unseen."""
AROUND_PAGES: Final = 10
"""A volume of 3,000 IOPS and 125 MB/s reads so many consecutive pages in the time of one request."""
KEPT_BRANCHES_MAX: Final = 32
VALUE_BYTES_MAX: Final = 4 << 20

_WITHIN_LEAF: Final = (RowAccess.READ, RowAccess.WRITE)
type _Path = list[tuple[bytes, int]]
"""The branch pages from the root down, each with the index of the child that was taken."""


class CachedPages(Protocol):
    """The pages of a file that are in memory."""

    page_bytes: int

    def page(self, number: int) -> bytes | None:
        """Return a page, or None if it is not in memory."""
        ...

    def absent(self, first: int, count: int) -> list[int]:
        """Return those of some consecutive pages that are not in memory."""
        ...


class _NoSuchPageError(Exception):
    """A damaged page points beyond the file."""


class TreeSearch:
    """One pass over some lookups, during which the store is not written. It collects the `missing` pages."""

    def __init__(self, file: CachedPages, state: FileState, branches: dict[int, bytes]) -> None:
        """`branches` keeps the first branch pages that were found in memory, for further searches of the same tree."""
        self._branches = branches
        self.missing: list[int] = []
        self.around: list[int] = []
        """Further absent pages, each of which the read of a missing leaf can bring along."""
        self._file = file
        self._tree, self._pages = state.rows, state.pages
        self._ahead = range(0)
        self._deleted_bytes: dict[int, int] = {}  # by leaf
        self._seen: dict[int, bytes | None] = {}

    def unfinished(self, lookups: Sequence[RowLookup]) -> list[RowLookup]:
        """Search for the lookups' pages, and return what is left to look up once the missing ones are read."""
        left: list[RowLookup] = []
        for lookup in lookups if 0 < self._tree.depth <= DEPTH_MAX else ():
            missed = len(self.missing)
            rest, again = None, lookup
            try:
                if isinstance(lookup, RowRange):
                    rest = self._range(lookup)
                elif isinstance(lookup, BranchRun):
                    self._branch_run(lookup)
                elif isinstance(lookup, PageRun):
                    self._page_run(lookup.pages)
                    continue  # one round brings all of them
                elif leaf := self._row(*lookup):
                    again = lookup[0], lookup[1], leaf
            except struct.error, IndexError, _NoSuchPageError:  # LMDB's own read reports the damage
                continue
            if len(self.missing) > missed:
                left.append(again)
            elif rest is not None:
                left.append(rest)
        return left

    def _page(self, number: int, *, is_needed: bool = True) -> bytes | None:
        """Return a page, or note that it is missing. One whose content is not needed may be left unread."""
        if number in self._seen:
            page = self._seen[number]
        elif number >= self._pages:
            raise _NoSuchPageError
        elif not is_needed:
            self.missing += self._file.absent(number, 1)
            return None
        else:
            page = self._seen[number] = self._file.page(number)
        if page is None:
            self.missing.append(number)
        return page

    def _descend(self, key: bytes, path: _Path) -> int | None:
        """Fill `path` with the way to a key. Return the number of its leaf, or None if a branch is missing."""
        number = self._tree.root
        for _ in range(self._tree.depth - 1):
            if (page := self._branches.get(number)) is None:
                if (page := self._page(number)) is None:
                    return None
                if len(self._branches) < KEPT_BRANCHES_MAX:
                    self._branches[number] = page
            index = first_above(page, 1, key) - 1  # a branch's first node has no key
            path.append((page, index))
            number = child_at(page, index)
        return number

    def _next_leaves(self, path: _Path, step: int) -> Iterator[tuple[int, bytes, int]]:
        """Yield the leaves after (1) or before (-1) that of `path`, in order.

        Each comes with the branch and the index of the key that divides it from the one before.
        """
        path, height = path.copy(), len(path)
        while path:
            page, index = path.pop()
            if len(path) + 1 == height:  # the usual case: further children of the same branch
                for at in range(index + step, node_count(page) if step > 0 else -1, step):
                    yield child_at(page, at), page, max(at, at - step)
                continue
            if not 0 <= index + step < node_count(page):
                continue
            path.append((page, index + step))
            while len(path) < height:
                if (branch := self._page(child_at(*path[-1]))) is None:
                    return
                path.append((branch, 0 if step > 0 else node_count(branch) - 1))
            yield child_at(*path[-1]), page, max(index, index + step)

    def _branch_run(self, wanted: BranchRun) -> None:
        """Check the branch pages from which a walk lists its next leaves."""
        path: _Path = []
        self._descend(wanted.low, path)
        if 0 < self._tree.depth - 2 <= len(path):
            parent, index = path[self._tree.depth - 3]
            for at in range(index + 1, min(index + wanted.branches, node_count(parent))):
                self._page(child_at(parent, at), is_needed=False)

    def _page_run(self, pages: range) -> None:
        """Check consecutive pages. If several are missing, all are wanted, so that one read brings them."""
        if pages[-1] < self._pages:
            absent = self._file.absent(pages.start, len(pages))
            self.missing += pages if len(absent) > 1 else absent

    def _row(self, key: bytes, access: RowAccess, fetched_leaf: int = 0) -> int | None:
        """Check the pages of one row. If its leaf is missing, return that leaf's number for the next search."""
        if fetched_leaf and access in _WITHIN_LEAF and (leaf := self._page(fetched_leaf)) is not None:
            above = first_above(leaf, 0, key)
            if above and key_at(leaf, above - 1) == key:
                self._value(leaf, above - 1)
                return None
        path: _Path = []
        if (number := self._descend(key, path)) is None or (leaf := self._page(number)) is None:
            return number
        above = first_above(leaf, 0, key)
        if access is RowAccess.TRIM:
            self._neighbour(path, leaf, -1)
            self._neighbour(path, leaf, node_count(leaf))
        elif above and key_at(leaf, above - 1) == key:
            size = self._value(leaf, above - 1)
            if access is RowAccess.DELETE:
                self._neighbour(path, leaf, above)  # where the cursor ends up
                inline_bytes = size if size < len(leaf) // 2 else 0
                deleted = self._deleted_bytes[number] = self._deleted_bytes.get(number, 0) + len(key) + inline_bytes
                if path and _is_sparse_without(leaf, deleted):
                    parent, index = path[-1]
                    self._page(child_at(parent, index - 1 if index else 1))
        return None

    def _neighbour(self, path: _Path, leaf: bytes, index: int) -> None:
        """Check the row at an index of a leaf, which may lie just beyond either end."""
        if 0 <= index < node_count(leaf):
            self._value(leaf, index)
            return
        for number, _, _ in islice(self._next_leaves(path, -1 if index < 0 else 1), 1):
            if (page := self._page(number)) is not None:
                self._value(page, node_count(page) - 1 if index < 0 else 0)

    def _value(self, leaf: bytes, index: int) -> int:
        """Check a row's overflow pages, and return the size of its value."""
        size, first = value_at(leaf, index)
        if first:
            self._overflow(first, size)
        return size

    def _overflow(self, first: int, size: int) -> None:
        count = overflow_pages(min(size, VALUE_BYTES_MAX), self._file.page_bytes)
        if first + count > self._pages:
            raise _NoSuchPageError
        self.missing += self._file.absent(first, count)

    def _range(self, wanted: RowRange) -> RowRange | None:
        """Check the first leaves of a range. Return the rest of it, which is right only if no page was missing."""
        path: _Path = []
        start, step = (wanted.high, -1) if wanted.reverse else (wanted.low, 1)
        if (number := self._descend(start, path)) is None:
            return None
        budget, leaves = _RangeBudget(wanted, self._tree, self._file.page_bytes), self._next_leaves(path, step)
        for passed in range(LEAVES_MAX):
            # After a miss the range is searched again anyway, so its other leaves need not be parsed now.
            if (leaf := self._page(number, is_needed=not budget.has_missed)) is None:
                budget.pass_missing_leaf()
                if wanted.goes_on:
                    self._read_on(number, step)
                if wanted.reads_around:
                    self._read_around(number)
            else:
                indexes = range(node_count(leaf))[::step]
                if not passed:
                    first = first_from(leaf, start) - wanted.reverse
                    indexes = range(first, indexes.stop, step)
                if self._reaches_end(leaf, indexes, budget):
                    return None
            if budget.is_used_up:
                return None
            if (following := next(leaves, None)) is None:
                return None
            number, branch, divider = following
            # The missing leaf may have the row after the range.
            if leaf is None and budget.is_beyond(key_at(branch, divider)):
                return None
        return budget.rest_from(key_at(branch, divider))

    def _read_on(self, number: int, step: int) -> None:
        """If the leaves up to this missing one are neighbours in the file, want the following pages too."""
        if self.missing[-2:] != [number - step, number]:
            return
        run = range(number - step * (RUN_LEAVES - 1), number + step, step)
        if self.missing[-RUN_LEAVES:] == list(run) and number not in self._ahead:
            first = number if step > 0 else max(0, number - RUN_AHEAD_PAGES)
            self._ahead = range(first, min(first + RUN_AHEAD_PAGES, self._pages))
            self.missing += self._file.absent(first, len(self._ahead))

    def _read_around(self, number: int) -> None:
        """Want the absent pages after a missing one too. A page in memory ends them, since it would split the read."""
        absent = self._file.absent(number, min(AROUND_PAGES, self._pages - number))
        self.around += (page for offset, page in enumerate(absent) if page == number + offset)

    def _reaches_end(self, leaf: bytes, indexes: range, budget: _RangeBudget) -> bool:
        """Check these rows of a leaf as far as the budget goes. Return whether one lies beyond the range."""
        ends_here = bool(indexes) and budget.is_beyond(key_at(leaf, indexes[-1]))
        rows = size = 0
        for index in indexes[: max(0, budget.rows)]:
            value_bytes, first = value_at(leaf, index)  # `_value`, inlined for speed
            if first:
                self._overflow(first, value_bytes)
            rows += 1
            size += value_bytes
            if ends_here and budget.is_beyond(key_at(leaf, index)):
                return True
            if size >= budget.size:
                break
        budget.pass_leaf(rows, size)
        return ends_here and budget.has_missed


class _RangeBudget:
    """The rows and bytes of a range that are still wanted. Those of a missing leaf are estimated."""

    def __init__(self, wanted: RowRange, tree: Tree, page_bytes: int) -> None:
        self.rows, self.size = wanted.rows, wanted.size
        self.has_missed = False
        self._wanted = wanted
        self._leaves = self._leaves_min = 0
        leaves = max(1, tree.leaves)
        self._leaf_rows = max(1, tree.entries // leaves)
        self._leaf_bytes = (leaves + tree.overflow_pages) * page_bytes // (2 * leaves)

    @property
    def is_used_up(self) -> bool:
        return (self.rows <= 0 or self.size <= 0) and self._leaves >= self._leaves_min

    def is_beyond(self, key: bytes) -> bool:
        return key < self._wanted.low if self._wanted.reverse else key >= self._wanted.high

    def pass_leaf(self, rows: int, size: int) -> None:
        if rows and self._leaves:  # a whole leaf nearby is a better estimate than the store's average
            self._leaf_rows, self._leaf_bytes = rows, size
        self._take(rows, size)

    def pass_missing_leaf(self) -> None:
        if not self.has_missed and self._wanted.goes_on:
            self._leaves_min = self._leaves + AHEAD_LEAVES
        self.has_missed = True
        self._take(self._leaf_rows, self._leaf_bytes)

    def _take(self, rows: int, size: int) -> None:
        self.rows -= rows
        self.size -= size
        self._leaves += 1

    def rest_from(self, key: bytes) -> RowRange:
        rest = self._wanted._replace(rows=self.rows, size=self.size)
        return rest._replace(high=key) if rest.reverse else rest._replace(low=key)


def _is_sparse_without(leaf: bytes, row_bytes: int) -> bool:
    """Return whether LMDB may rebalance a leaf that loses some rows. It does so below a quarter of a page."""
    return len(leaf) - gap_bytes(leaf) - row_bytes < len(leaf) // 3
