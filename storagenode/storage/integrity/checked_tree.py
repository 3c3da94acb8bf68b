"""Descends the tree of one state of a store, and compares each page with the page table before it looks inside. Pure.

If a branch is what was written, so are the numbers of its children. The pages that this class returns are therefore
those of the state, and LMDB, which takes the same way, reads no others.
"""

from collections.abc import Iterator

from trizone.cluster.lmdb.meta import FileState, Read
from trizone.cluster.lmdb.pages import child_at, first_above, key_at, node_count, overflow_pages, value_at
from trizone.storagenode.storage.integrity.page_table import PageTable


class CheckedTree:
    """The rows of a state that a transaction keeps. The methods raise PageFault."""

    def __init__(self, read: Read, table: PageTable, state: FileState) -> None:
        self.table, self.state = table, state
        self._read, self._page_bytes = read, state.page_bytes

    def page(self, number: int) -> bytes:
        """Return a page of the state."""
        return self.table.require(number, self._read(number * self._page_bytes, self._page_bytes))

    def leaves(self, key: bytes, step: int) -> Iterator[bytes]:
        """Yield the leaf in which a key belongs, and then those after (1) or before (-1) it."""
        if (rows := self.state.rows).depth == 1:
            yield self.page(rows.root)
        elif rows.depth:
            yield from self._leaves_below(rows.root, rows.depth - 1, key, step)

    def _leaves_below(self, number: int, height: int, key: bytes | None, step: int) -> Iterator[bytes]:
        """Do the same below a branch. Without a key, begin at its first or last leaf."""
        read, require, size = self._read, self.table.require, self._page_bytes
        branch = self.page(number)
        count = node_count(branch)
        edge, end = (0, count) if step > 0 else (count - 1, -1)
        first = edge if key is None else first_above(branch, 1, key) - 1  # a branch's first node has no key
        for index in range(first, end, step):
            child = child_at(branch, index)
            if height > 1:
                yield from self._leaves_below(child, height - 1, key if index == first else None, step)
            else:
                yield require(child, read(child * size, size))

    def leaf(self, key: bytes) -> bytes:
        """Return the leaf in which a key belongs. The tree must have a row."""
        page = self.page(self.state.rows.root)
        for _ in range(self.state.rows.depth - 1):
            page = self.page(child_at(page, first_above(page, 1, key) - 1))
        return page

    def require_value(self, leaf: bytes, key: bytes, guess: int = -1) -> int:
        """Check the overflow pages of a leaf's row, if it has that row and the row has any. Return the row's index.

        A right `guess` of that index saves a search.
        """
        index = guess
        if not (0 <= index < node_count(leaf) and key_at(leaf, index) == key):
            index = first_above(leaf, 0, key) - 1
            if index < 0 or key_at(leaf, index) != key:
                return -1
        size, first = value_at(leaf, index)
        if first:
            self.require_overflow(first, size)
        return index

    def require_overflow(self, first: int, size: int) -> None:
        """Check the pages of a large value."""
        read, require, page_bytes = self._read, self.table.require, self._page_bytes
        for number in range(first, first + overflow_pages(size, page_bytes)):
            require(number, read(number * page_bytes, page_bytes))
