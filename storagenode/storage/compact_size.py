"""Estimates the size of the file that a compaction would build, from a sample of a store's leaves. Pure.

A compaction appends the rows in order, which fills each page until the next row does not fit. The estimate packs the
rows of evenly spaced leaves in the same way. A leaf stands for as many as the product of its branches' children, so it
does not matter how full those are. `cluster/lmdb/pages.py` describes the pages.
"""

from collections.abc import Iterator
from functools import cache
from typing import Final

from trizone.cluster.lmdb.meta import HEADER_BYTES, META_PAGES, FileState, Read
from trizone.cluster.lmdb.pages import (
    BRANCH,
    LEAF,
    PageNodes,
    read_nodes,
    row_space,
)
from trizone.storagenode.storage.row_form import Convert

SAMPLED_LEAVES: Final = 256
VALUE_BYTES_PER_LEAF: Final = 16 << 10
"""How much of the large values is read on average, to see how they shrink."""


def compact_bytes(read: Read, state: FileState, convert: Convert | None = None) -> int:
    """Return the estimate for a pinned state, whose rows the copy passes through `convert`. Raises PageFault."""
    tree, room = state.rows, state.page_bytes - HEADER_BYTES
    if not tree.entries:
        return META_PAGES * state.page_bytes
    sizes, left = _RowSizes(read, state, convert), room
    weights = leaf_bytes = overflow_before = overflow_after = 0
    for weight, page, nodes in _sample(read, state):
        weights += weight
        overflow_before += weight * sum(pages for _, _, pages in nodes.values)
        for key, size in sizes.of(page, nodes):
            node, run = row_space(len(key), size, state.page_bytes)
            overflow_after += weight * run
            wasted, left = (left, room - node) if node > left else (0, left - node)
            leaf_bytes += weight * (node + wasted)
    pages = (tree.leaves + tree.branches) * leaf_bytes / (weights * room)
    pages += tree.overflow_pages * (overflow_after / overflow_before if overflow_before else 1)
    return round(META_PAGES + pages) * state.page_bytes


def _sample(read: Read, state: FileState) -> Iterator[tuple[int, bytes, PageNodes]]:
    """Yield evenly spaced leaves in order, each with its weight."""
    children_of = cache(lambda number: read_nodes(read, number, BRANCH, state)[1].children)
    count = max(1, min(SAMPLED_LEAVES, state.rows.leaves))
    for sample in range(count):
        number, weight, place = state.rows.root, 1, 2 * sample + 1  # of `2 * count`, within the page's subtree
        for _ in range(state.rows.depth - 1):
            children = children_of(number)
            child, place = divmod(place * len(children), 2 * count)
            number, weight = children[child], weight * len(children)
        yield weight, *read_nodes(read, number, LEAF, state)


class _RowSizes:
    """Finds the sizes that values have in the copy. Most large ones are not read, and shrink as the others have."""

    def __init__(self, read: Read, state: FileState, convert: Convert | None) -> None:
        self._read, self._page_bytes, self._convert = read, state.page_bytes, convert
        self._allowed = 0  # the bytes of large values that may have been read by now
        self._before = self._after = 0  # the sizes of those that were

    def of(self, page: bytes, nodes: PageNodes) -> Iterator[tuple[bytes, int]]:
        """Yield the key and the value's size of each row in a leaf."""
        self._allowed += VALUE_BYTES_PER_LEAF
        may_read = self._before < self._allowed
        for key, (size, place, pages) in zip(nodes.keys, nodes.values, strict=True):
            if self._convert is None:
                yield key, size
            elif not pages:
                yield key, len(self._convert([(key, page[place : place + size])])[0][1])
            elif may_read:
                value = self._read(place * self._page_bytes + HEADER_BYTES, size)
                after = len(self._convert([(key, value)])[0][1])
                self._before, self._after, may_read = self._before + size, self._after + after, False
                yield key, after
            else:
                yield key, size * self._after // max(1, self._before)
