"""Estimates how a store's pages are divided among ranges of keys, from a few of them. Pure.

The pages on the way to each bound are read, so a small range is measured exactly. The subtrees between two such ways
lie within one range, and are sampled: a leaf stands for as many as the product of its branches' children. The result is
scaled to the tree's own counts of pages. `cluster/lmdb/pages.py` describes the pages.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from trizone.cluster.lmdb.meta import META_PAGES, FileState, Read
from trizone.cluster.lmdb.pages import (
    BRANCH,
    LEAF,
    NODE_BYTES,
    REFERENCE_BYTES,
    PageNodes,
    read_nodes,
)

SAMPLED_LEAVES: Final = 16
"""So many leaves stand for the children of one branch that lie within one range."""


def range_shares(read: Read, state: FileState, bounds: Sequence[bytes]) -> list[float]:
    """Return the share of the pages in use before the first of the sorted `bounds`, and from each of them on.

    The meta pages are in no range. Raises PageFault.
    """
    tree, sample = state.rows, _RangeSample(read, state, bounds)
    if not tree.entries:
        return sample.leaves
    sample.divide(tree.root, tree.depth - 1, 0, len(bounds))
    overflow = sample.overflow if any(sample.overflow) else sample.leaves
    total = META_PAGES + tree.branches + tree.leaves + tree.overflow_pages
    per_leaf = (tree.branches + tree.leaves) / (total * sum(sample.leaves))
    per_overflow = tree.overflow_pages / (total * sum(overflow))
    return [leaves * per_leaf + pages * per_overflow for leaves, pages in zip(sample.leaves, overflow, strict=True)]


class _RangeSample:
    """Counts the leaves and the overflow pages of each range. A page's *height* is its distance from the leaves."""

    def __init__(self, read: Read, state: FileState, bounds: Sequence[bytes]) -> None:
        self._read, self._state, self._bounds = read, state, bounds
        self._pages: dict[tuple[int, int], PageNodes] = {}
        self.leaves = [0.0] * (len(bounds) + 1)
        self.overflow = [0.0] * (len(bounds) + 1)

    def divide(self, number: int, height: int, first: int, last: int) -> None:
        """Count a subtree whose keys lie in the ranges from `first` to `last`."""
        nodes = self._open(number, height)
        if not height:
            self._count_leaf(nodes, 1)
            return
        keys = nodes.keys[1:]  # LMDB ignores the first key of a branch
        firsts = [first, *(bisect_right(self._bounds, key) for key in keys)]
        lasts = [*(bisect_left(self._bounds, key) for key in keys), last]
        within = defaultdict(list)
        for child, low, high in zip(nodes.children, firsts, lasts, strict=True):
            if low < high:
                self.divide(child, height - 1, low, high)
            else:
                within[low].append(child)
        for children in within.values():
            self._sample(children, height - 1)

    def _sample(self, subtrees: list[int], height: int) -> None:
        """Count subtrees of one height by evenly spaced leaves."""
        count = SAMPLED_LEAVES if height else min(SAMPLED_LEAVES, len(subtrees))
        for sample in range(count):
            children, weight, place = subtrees, 1 / count, 2 * sample + 1  # of `2 * count`, among the children
            for level in range(height, -1, -1):
                child, place = divmod(place * len(children), 2 * count)
                nodes, weight = self._open(children[child], level), weight * len(children)
                children = nodes.children
            self._count_leaf(nodes, weight)

    def _count_leaf(self, nodes: PageNodes, weight: float) -> None:
        """Divide a leaf, with its empty part, by the sizes of its rows."""
        rows = list(zip(nodes.keys, nodes.values, strict=True))
        sizes = [NODE_BYTES + len(key) + (REFERENCE_BYTES if pages else size) for key, (size, _, pages) in rows]
        per_byte = weight / sum(sizes)
        for (key, (_, _, pages)), size in zip(rows, sizes, strict=True):
            at = bisect_right(self._bounds, key)
            self.leaves[at] += size * per_byte
            self.overflow[at] += pages * weight

    def _open(self, number: int, height: int) -> PageNodes:
        if (number, height) not in self._pages:
            _, self._pages[number, height] = read_nodes(self._read, number, BRANCH if height else LEAF, self._state)
        return self._pages[number, height]
