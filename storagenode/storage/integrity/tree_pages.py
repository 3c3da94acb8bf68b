"""Parses the pages of a store's tree strictly, for a walk that reads them without LMDB. Pure.

`checkpoints/pages.py` describes the pages. Each begins with its own number and the id of the transaction that wrote it.
So a page that was part of some state, and has no later id, is still what it was in that state, although no transaction
protects it any more.

A parser returns None for a page that was reused, or that is unusual in any way. It never reports damage: the walk then
reads the page's keys through LMDB.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from operator import lt
from typing import Final, NamedTuple, TypeAlias

from trizone.storagenode.storage.paging.tree import DEPTH_MAX, VALUE_BYTES_MAX

_HEADER: Final = struct.Struct("=QQ2xHHH")
"""The page's number, its transaction, its flags, and where its free space begins and ends after the header."""
_OVERFLOW_HEADER: Final = struct.Struct("=QQ2xHI")
"""The same, with the number of pages in place of the free space."""
_NODE: Final = struct.Struct("=IHH")
"""A value's size or a child's number, flags or the upper part of that number, and the key's size."""
_OVERFLOW: Final = struct.Struct("=QQQ")
"""What a leaf holds in place of a large value: its first page, its transaction, and the number of its pages."""
_TREE: Final = struct.Struct("=100xHH32xQQQ")
"""Picks out of a meta page the flags, depth and root of the tree of rows, the last page and the transaction."""
_BRANCH, _LEAF, _OVERFLOW_PAGE = 1, 2, 4
_HAS_OVERFLOW: Final = 1
_NO_PAGE: Final = 0
"""A meta page's number, which every parser refuses."""

Subtree: TypeAlias = tuple[int, bytes, bytes]
"""A page's number, and the bounds low <= key < high of the keys for which lookups lead to it."""


class LargeValue(NamedTuple):
    """A row whose value lies on overflow pages."""

    key: bytes
    size: int
    first_page: int
    pages: int


class TreeState(NamedTuple):
    """The tree of rows after one transaction."""

    flags: int
    depth: int
    root: int
    last_page: int
    transaction: int

    @classmethod
    def decode(cls, meta: bytes) -> TreeState:
        """Parse a meta page."""
        return cls._make(_TREE.unpack_from(meta))

    def next_leaves(
        self, read: Callable[[int], bytes], keys: tuple[bytes, bytes], low: bytes, branches: int
    ) -> list[Subtree]:
        """Return the leaves from that of the key `low` on, in order, as far as so many neighbouring branches list them.

        `keys` bounds all keys, and `read` returns a page. The keys of an unusual branch count as one unreadable leaf.
        """
        if self.flags or not 0 < self.depth <= DEPTH_MAX:
            return [(_NO_PAGE, *keys)]
        level = [(self.root, *keys)]
        for height in range(self.depth - 1, 0, -1):
            parents, level = level[: branches if height == 1 else 1], []
            for parent in parents:
                children = self._children(read(parent[0]), parent) if parent[0] <= self.last_page else None
                level += [child for child in children or [(_NO_PAGE, *parent[1:])] if child[2] > low]
        return [leaf if leaf[0] <= self.last_page else (_NO_PAGE, *leaf[1:]) for leaf in level]

    def _children(self, page: bytes, branch: Subtree) -> list[Subtree] | None:
        number, low, high = branch
        numbers, bounds = [], []
        for node in _nodes(page, number, self.transaction, _BRANCH):
            lower, upper, key_bytes = _NODE.unpack_from(page, node)
            if (end := node + _NODE.size + key_bytes) > len(page):
                return None
            numbers.append(upper << 32 | lower)
            bounds.append(page[node + _NODE.size : end])
        bounds = [low, *bounds[1:], high]  # LMDB ignores the first node's key
        if len(numbers) < 2 or not all(map(lt, bounds, bounds[1:])):
            return None
        return list(zip(numbers, bounds, bounds[1:], strict=False))


def leaf_rows(
    page: bytes, leaf: Subtree, transaction: int
) -> tuple[list[tuple[bytes, bytes]], list[LargeValue]] | None:
    """Return the rows of a leaf, apart from those with large values, if lookups find all of them."""
    number, low, high = leaf
    rows, large, last = [], [], b""
    for node in _nodes(page, number, transaction, _LEAF):
        size, flags, key_bytes = _NODE.unpack_from(page, node)
        key = page[node + _NODE.size : node + _NODE.size + key_bytes]
        if key <= last or key < low:
            return None
        last, value_at = key, node + _NODE.size + key_bytes + key_bytes % 2
        if not flags and value_at + size <= len(page):
            rows.append((key, page[value_at : value_at + size]))
        elif flags == _HAS_OVERFLOW and (value := _large_value(page, value_at, key, size)):
            large.append(value)
        else:
            return None
    return (rows, large) if b"" < last < high else None


def overflow_value(pages: bytes, value: LargeValue, transaction: int) -> bytes | None:
    """Return a large value from its pages."""
    if len(pages) < _OVERFLOW_HEADER.size + value.size:
        return None
    number, written_by, flags, count = _OVERFLOW_HEADER.unpack_from(pages)
    if (number, flags, count) != (value.first_page, _OVERFLOW_PAGE, value.pages) or written_by > transaction:
        return None
    return pages[_OVERFLOW_HEADER.size : _OVERFLOW_HEADER.size + value.size]


def _large_value(leaf: bytes, at: int, key: bytes, size: int) -> LargeValue | None:
    if at + _OVERFLOW.size > len(leaf) or size > VALUE_BYTES_MAX:
        return None
    first_page, _, pages = _OVERFLOW.unpack_from(leaf, at)
    is_usual = pages == (_OVERFLOW_HEADER.size + size - 1) // len(leaf) + 1 and first_page < 1 << 48
    return LargeValue(key, size, first_page, pages) if is_usual else None


def _nodes(page: bytes, number: int, transaction: int, kind: int) -> list[int]:
    """Return the offsets of a page's nodes, or none unless it is the expected page and has room for their headers."""
    if len(page) < _HEADER.size:
        return []
    found, written_by, flags, lower, upper = _HEADER.unpack_from(page)
    if found != number or flags != kind or written_by > transaction or lower % 2:
        return []
    if not 0 < lower <= upper <= len(page) - _HEADER.size:
        return []
    offsets = struct.unpack_from(f"={lower // 2}H", page, _HEADER.size)
    if min(offsets) < upper or max(offsets) > len(page) - _HEADER.size - _NODE.size:
        return []
    return [_HEADER.size + offset for offset in offsets]
