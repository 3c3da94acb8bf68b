"""Reads the free list of an LMDB file, which maps the id of a transaction to a count and so many page numbers. Pure."""

import struct
import sys
from array import array
from operator import gt, lt
from typing import Final

from trizone.cluster.lmdb.meta import HEADER_BYTES, META_PAGES, NO_PAGE, FileState, PageFault, Read
from trizone.cluster.lmdb.pages import (
    BRANCH,
    LEAF,
    PageNodes,
    child_at,
    header,
    key_at,
    node_count,
    read_nodes,
    value_at,
)

_NUMBER_BYTES: Final = 8
_LEVELS_MAX: Final = 8
"""No free list is deeper. This bounds a count in a damaged one."""


class FreeList:
    """Reads and checks the free list of a state, level by level in the file's order. Raises PageFault."""

    def __init__(self, read: Read, state: FileState) -> None:
        self.is_free = bytearray(state.pages)
        """1 for each page that it lists, and 0 for the others."""
        self.own_pages: set[int] = set()
        """Its branches and leaves."""
        self._read, self._state = read, state
        self._entries = self._overflow_pages = 0
        tree = state.free
        level = [] if tree.root == NO_PAGE else [(tree.root, 1, state.transaction + 1)]
        for _ in range(tree.depth - 1):
            level = [child for each in sorted(level) for child in self._take_branch(*each)]
        for each in sorted(level):
            self._take_leaf(*each)
        found = len(self.own_pages) - len(level), len(level), self._overflow_pages, self._entries
        if found != (tree.branches, tree.leaves, tree.overflow_pages, tree.entries):
            raise PageFault("the free list does not have the size that the meta page records")

    def _open(self, number: int, kind: int, low: int, high: int) -> tuple[bytes, PageNodes, list[int]]:
        """Return a page, its nodes and their transactions, which must rise from `low` to below `high`."""
        state = self._state
        if number in self.own_pages or not META_PAGES <= number < state.pages:
            raise PageFault(f"the free list reaches page {number} twice, or beyond the file")
        self.own_pages.add(number)
        page, nodes = read_nodes(self._read, number, kind, state)
        keys = nodes.keys[kind == BRANCH :]  # LMDB ignores the first key of a branch
        if any(len(key) != _NUMBER_BYTES for key in keys):
            raise PageFault(f"page {number} of the free list has a damaged key")
        transactions = list(array("Q", b"".join(keys)))
        if not all(map(lt, [low - 1, *transactions], [*transactions, high])):
            raise PageFault(f"page {number} of the free list has its keys out of order")
        return page, nodes, transactions

    def _take_branch(self, number: int, low: int, high: int) -> list[tuple[int, int, int]]:
        _, nodes, keys = self._open(number, BRANCH, low, high)
        return list(zip(nodes.children, [low, *keys], [*keys, high], strict=True))

    def _take_leaf(self, number: int, low: int, high: int) -> None:
        page, nodes, _ = self._open(number, LEAF, low, high)
        for size, place, count in nodes.values:
            self._entries += 1
            self._overflow_pages += count
            if count:
                self._take_record(self._read(place * self._state.page_bytes + HEADER_BYTES, size), number)
            else:
                self._take_record(page[place : place + size], number)

    def _take_record(self, value: bytes, leaf: int) -> None:
        """Mark the pages of one transaction: a count, so many falling numbers, and perhaps room that LMDB has left."""
        numbers = array("Q", b"" if len(value) % _NUMBER_BYTES else value)
        if not numbers or numbers[0] >= len(numbers):
            raise PageFault(f"page {leaf} of the free list has a record of the wrong size")
        pages, is_free = numbers[1 : 1 + numbers[0]], self.is_free
        if not all(map(gt, [self._state.pages, *pages], [*pages, META_PAGES - 1])):
            raise PageFault(f"page {leaf} of the free list has a record that is out of order")
        for number in pages:
            if is_free[number]:
                raise PageFault(f"page {number} is listed as free twice")
            is_free[number] = 1


def used_pages(read: Read, page_bytes: int, is_free: bytearray, first: int, count: int) -> bytearray:
    """Return consecutive pages, with zeros for the free ones. It reads once, from the first used one to the last."""
    end = min(first + count, len(is_free))
    data = bytearray((end - first) * page_bytes)
    if (low := is_free.find(0, first, end)) < 0:
        return data
    high = is_free.rfind(0, first, end) + 1
    found = read(low * page_bytes, (high - low) * page_bytes)
    if len(found) < (high - low) * page_bytes:
        raise PageFault(f"page {high - 1} is beyond the file's end")
    data[(low - first) * page_bytes : (high - first) * page_bytes] = found
    zeros = bytes(page_bytes)
    while (low := is_free.find(1, low + 1, high)) >= 0:
        data[(low - first) * page_bytes : (low - first + 1) * page_bytes] = zeros
    return data


def freed_pages(read: Read, state: FileState, after: int) -> int:
    """Count the pages that the transactions after this one have freed. It reads only their nodes. Raises PageFault."""
    try:
        return 0 if state.free.root == NO_PAGE else _freed_below(read, state, state.free.root, after, _LEVELS_MAX)
    except (struct.error, OverflowError) as error:
        raise PageFault("the list of free pages is damaged") from error


def _freed_below(read: Read, state: FileState, number: int, after: int, levels: int) -> int:
    """Do the same for the subtree at page `number`, from its highest key down. A value's size gives its count."""
    if not levels or number >= state.pages:
        raise PageFault("the list of free pages is damaged")
    page = read(number * state.page_bytes, state.page_bytes)
    is_branch, freed = header(page)[2] & BRANCH, 0
    for index in reversed(range(node_count(page))):
        if is_branch:  # its key is the child's lowest, so the child comes before the key can end the loop
            freed += _freed_below(read, state, child_at(page, index), after, levels - 1)
        if int.from_bytes(key_at(page, index), sys.byteorder) <= after:
            break
        if not is_branch:
            freed += value_at(page, index)[0] // _NUMBER_BYTES - 1
    return freed
