"""Checks the pages on which one write transaction rests, and finds those that it has written. Pure.

LMDB copies each page that it changes, and a copy of a stale page would get a valid checksum. So the pages on the way
to each key are checked before the write. After the commit, the free list names all pages that LMDB has copied or
merged. They are not reused yet, and the remaining ones among them are checked then.
"""

from collections.abc import Collection, Sequence
from itertools import filterfalse, islice
from typing import Final, NamedTuple

from trizone.cluster.lmdb.commits import pages_of_commit
from trizone.cluster.lmdb.meta import FileState, Read
from trizone.cluster.lmdb.pages import OVERFLOW, child_at, divide_keys, header, node_count, parsing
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
        self._siblings: set[int] = set()  # of the pages that deletes may shrink

    def require_keys(self, keys: Sequence[bytes], deleted: Collection[bytes] = ()) -> None:
        """Check the pages that a write of these ascending keys will change. Some of the keys are `deleted`."""
        rows = self._state.rows
        if keys and rows.depth == 1:
            self._page(rows.root)
        elif keys and rows.depth:
            with parsing():
                self._require_below(rows.root, rows.depth - 1, _Share(keys, 0, len(keys), frozenset(deleted)))

    def _require_below(self, number: int, height: int, share: _Share) -> bool:
        """Check the ways from a branch to some keys. Return whether it may shrink so far that it is rebalanced."""
        page, keys, deleted = self._page(number), share.keys, share.deleted
        count, shrinking = node_count(page), []
        for index, child, start, end in divide_keys(page, keys, share.start, share.end):
            if height > 1:
                if self._require_below(child, height - 1, _Share(keys, start, end, deleted)):
                    shrinking.append(index)
                continue
            self._page(child)
            if deleted and not deleted.isdisjoint(keys[start:end]):
                shrinking.append(index)
        for index in shrinking:
            around = [child_at(page, each) for each in range(max(index - 1, 0), min(index + 2, count))]
            self._siblings.update(around)
            for branch in around[bool(index) :] if height > 1 else ():
                self._require_lowest_leaves(branch, height - 1)
        return count - len(shrinking) < BRANCH_CHILDREN_MIN

    def _require_lowest_leaves(self, number: int, height: int) -> None:
        """Check the leaves whose first keys LMDB reads when it moves a branch's first children. It frees none."""
        branch = self._page(number)
        leaves = (self._lowest_leaf(child_at(branch, index), height - 1) for index in range(node_count(branch)))
        for leaf in islice(filterfalse(self._checked.__contains__, leaves), MOVED_CHILDREN_MAX):
            self._page(leaf)

    def _lowest_leaf(self, number: int, height: int) -> int:
        for _ in range(height):
            number = child_at(self._page(number), 0)
        return number

    @parsing()
    def finish(self, read: Read, state: FileState) -> None:
        """Check the other pages that the commit of `state` has freed, and bring the table up to date."""
        written, freed = pages_of_commit(self._state, self._page, state, read, self._table.is_free)
        strangers = [each for each in freed - self._checked if self._is_unexpected(each)]
        # LMDB frees the number in a page's header. If that is damaged, the page that it has merged is still unchecked.
        for number in self._siblings if strangers else ():
            self._page(number)
        self._table.follow(read, state.pages, written, freed)

    def _is_unexpected(self, number: int) -> bool:
        """Check a freed page, and return whether it is a branch or leaf that no delete explains."""
        named, _, kind, _, _ = header(self._page(number))
        return named == number and kind != OVERFLOW and number not in self._siblings

    def _page(self, number: int) -> bytes:
        self._checked.add(number)
        return self._table.require(number, self._read(number * self._page_bytes, self._page_bytes))
