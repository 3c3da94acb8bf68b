"""Finds the pages that one commit has written and freed, from the free lists before and after it. Pure.

A commit takes its pages from the oldest records of the list, or from the file's end. It puts back what is left of those
records, and adds one under its own id for the pages that it has freed. Only the changed pages of both lists are read.
"""

import sys
from collections.abc import Callable
from functools import lru_cache
from typing import Final, NamedTuple

from trizone.cluster.lmdb.meta import HEADER_BYTES, NO_PAGE, FileState, PageFault, Read, Tree
from trizone.cluster.lmdb.pages import children_of, raw_nodes, row_of

PARSED_PAGES: Final = 32
"""The pages that one commit writes are those that the next one replaces, so the last few stay parsed."""

type ReadPage = Callable[[int], bytes]


class CommitPages(NamedTuple):
    """The pages that only the new state uses, and those that only the former one did."""

    written: set[int]
    freed: set[int]


def pages_of_commit(
    before: FileState, former_page: ReadPage, after: FileState, read: Read, was_free: bytearray
) -> CommitPages:
    """Compare two consecutive states. Raises PageFault, and on damaged pages also `PARSE_ERRORS`.

    `former_page` returns a page of the state `before`, of which `was_free` flags the free ones.
    """
    kept: set[int] = set()  # the subtrees that both lists share

    def new_page(number: int) -> bytes:
        if number >= after.pages:
            raise PageFault("the list of free pages is damaged")
        return read(number * after.page_bytes, after.page_bytes)

    def is_new(number: int) -> bool:
        if number >= before.pages or was_free[number]:
            return True
        kept.add(number)
        return False

    new = _records(after.free, new_page, is_new)
    former = _records(before.free, former_page, lambda number: number not in kept)
    taken, left, freed = set(range(before.pages, after.pages)), set[int](), set[int]()
    for node in former - new:
        taken.update(_decode(node, former_page)[1])
    for node in new - former:
        transaction, pages = _decode(node, new_page)
        (freed if transaction == after.transaction else left).update(pages)
    taken -= left
    commit = CommitPages(taken - freed, freed - taken)  # a page may be taken and freed again within the transaction
    if len(commit.written) - len(commit.freed) != _used(after) - _used(before):
        raise PageFault("the list of free pages does not fit the size of the trees")
    return commit


def _records(tree: Tree, page: ReadPage, is_changed: Callable[[int], bool]) -> set[bytes]:
    """Return the raw nodes of a free list's changed leaves."""
    level = [] if tree.root == NO_PAGE else [tree.root]
    for _ in range(tree.depth - 1):
        level = [child for number in filter(is_changed, level) for child in _children(page(number))]
    return set[bytes]().union(*[_nodes(page(number)) for number in filter(is_changed, level)])


@lru_cache(PARSED_PAGES)
def _children(branch: bytes) -> list[int]:
    return children_of(branch)


@lru_cache(PARSED_PAGES)
def _nodes(leaf: bytes) -> frozenset[bytes]:
    return frozenset(raw_nodes(leaf))


def _decode(node: bytes, page: ReadPage) -> tuple[int, list[int]]:
    """Return the transaction of a record, and its pages. LMDB may leave room after them."""
    key, value, first, count = row_of(node)
    if count:
        value = b"".join(map(page, range(first, first + count)))[HEADER_BYTES:]
    if len(value) % 8:
        raise PageFault("the list of free pages has a record of the wrong size")
    numbers = memoryview(value).cast("Q")
    return int.from_bytes(key, sys.byteorder), numbers[1 : 1 + numbers[0]].tolist()


def _used(state: FileState) -> int:
    return sum(tree.branches + tree.leaves + tree.overflow_pages for tree in (state.free, state.rows))
