"""Checks the pages on which one write transaction rests, and finds those that it has written. Pure.

LMDB copies each page that it changes, and a copy of a stale page would get a valid checksum. So the pages on the way
to each key are checked before the write. After the commit, the free list names all pages that LMDB has copied or
merged. They are not reused yet, and the remaining ones among them are checked then.
"""

from collections.abc import Collection, Iterator, Sequence
from itertools import filterfalse, islice
from typing import Final, NamedTuple

from trizone.cluster.lmdb.commits import pages_of_commit
from trizone.cluster.lmdb.meta import FileState, PageFault, Read
from trizone.cluster.lmdb.pages import OVERFLOW, child_at, divide_keys, header, key_at, node_count, parsing, run_length
from trizone.storagenode.storage.integrity.page_table import PageTable

BRANCH_CHILDREN_MIN: Final = 2
"""LMDB rebalances a branch that has fewer."""
MOVED_CHILDREN_MAX: Final = 3
"""A rebalanced branch takes its new keys from the lowest leaves of so many children that the write does not change."""


class _Share(NamedTuple):
    """The part of a write's keys that belongs below one page."""

    keys: Sequence[bytes]
    start: int
    end: int
    deleted: frozenset[bytes]


class WriteCheck:
    """The checks of one transaction, which begins on `state`. The methods raise PageFault."""

    def __init__(self, read: Read, table: PageTable, state: FileState) -> None:
        self._read, self._table, self._state, self._page_bytes = read, table, state, state.page_bytes
        self._checked: set[int] = set()
        self._near_deletes: set[int] = set()  # those of them that LMDB need not free, since a key may be absent

    @parsing()
    def require_free_list(self) -> None:
        """Check both ends of the free list. By a stale one, the commit would overwrite the checkpoint's pages."""
        if (free := self._state.free).depth:
            first = last = self._page(free.root)
            for _ in range(free.depth - 1):
                first, last = self._page(child_at(first, 0)), self._page(child_at(last, node_count(last) - 1))

    @parsing()
    def require_keys(self, keys: Sequence[bytes], deleted: Collection[bytes] = ()) -> None:
        """Check the pages that a write of these ascending keys will change. Some of the keys are `deleted`."""
        rows = self._state.rows
        if keys and rows.depth == 1:
            self._page(rows.root)
        elif keys and rows.depth:
            self._require_below(rows.root, rows.depth - 1, _Share(keys, 0, len(keys), frozenset(deleted)))

    def _require_below(self, number: int, height: int, share: _Share) -> bool:
        """Check the ways from a branch to some keys. Return whether it may shrink so far that it is rebalanced."""
        page, keys, deleted = self._page(number), share.keys, share.deleted
        count, shrinking = node_count(page), []
        for index, child, start, end in divide_keys(page, keys, share.start, share.end):
            may_shrink = deleted and not deleted.isdisjoint(keys[start:end])
            if may_shrink:
                self._near_deletes.add(child)
            if height > 1:
                may_shrink = self._require_below(child, height - 1, _Share(keys, start, end, deleted))
            else:
                self._page(child)
            if may_shrink:
                shrinking.append(index)
        for index in shrinking if height > 1 else ():
            for each in range(index, min(index + 2, count)):
                self._require_lowest_leaves(child_at(page, each), height - 1)
        return count - len(shrinking) < BRANCH_CHILDREN_MIN

    def _require_lowest_leaves(self, number: int, height: int) -> None:
        """Check the leaves whose first keys LMDB reads when it moves a branch's first children. It frees none."""
        before, branch = self._checked.copy(), self._page(number)
        leaves = (self._lowest_leaf(child_at(branch, index), height - 1) for index in range(node_count(branch)))
        for leaf in islice(filterfalse(self._checked.__contains__, leaves), MOVED_CHILDREN_MAX):
            self._page(leaf)
        self._near_deletes |= self._checked - before

    def _lowest_leaf(self, number: int, height: int) -> int:
        for _ in range(height):
            number = child_at(self._page(number), 0)
        return number

    @parsing()
    def finish(self, read: Read, state: FileState) -> None:
        """Check the other pages that the commit of `state` has freed, and bring the table up to date."""
        written, freed = pages_of_commit(self._state, self._page, state, read, self._table.is_free)
        others = {number: self._page(number) for number in (freed - self._checked) | (freed & self._near_deletes)}
        # LMDB frees the number in a page's header. In a sibling that it has merged, that may have been damaged.
        if self._near_deletes and not freed.isdisjoint(_pages_towards(read, state, sorted(_last_keys(others)))):
            raise PageFault("a write has freed a page that is still in use")
        self._table.follow(read, state.pages, written, freed)

    def _page(self, number: int) -> bytes:
        self._checked.add(number)
        return self._table.require(number, self._read(number * self._page_bytes, self._page_bytes))


def _last_keys(pages: dict[int, bytes]) -> Iterator[bytes]:
    """Yield the last key of each branch and leaf among some intact pages, which include only whole overflow runs."""
    run_end = 0
    for number, page in sorted(pages.items()):
        if number >= run_end and header(page)[2] == OVERFLOW:
            run_end = number + run_length(page)[0]
        elif number >= run_end:
            yield key_at(page, node_count(page) - 1)


def _pages_towards(read: Read, state: FileState, keys: Sequence[bytes]) -> Iterator[int]:
    """Yield the pages below the root through which lookups of these ascending keys pass. It reads no leaf."""
    level = [(state.rows.root, 0, len(keys))] if keys else []
    for _ in range(state.rows.depth - 1):
        level = [
            share[1:]
            for number, start, end in level
            for share in divide_keys(read(number * state.page_bytes, state.page_bytes), keys, start, end)
        ]
        yield from (number for number, _, _ in level)
