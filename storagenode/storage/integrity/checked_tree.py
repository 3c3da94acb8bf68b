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
        number, depth = self.state.rows.root, self.state.rows.depth
        path: list[tuple[bytes, int]] = []  # the branches from the root down, each with the child that was taken
        for _ in range(depth - 1):
            index = first_above(branch := self.page(number), 1, key) - 1  # a branch's first node has no key
            path.append((branch, index))
            number = child_at(branch, index)
        if depth:
            yield self.page(number)
        while path:
            branch, index = path.pop()
            if 0 <= index + step < node_count(branch):
                path.append((branch, index + step))
                while len(path) < depth - 1:
                    branch = self.page(child_at(*path[-1]))
                    path.append((branch, 0 if step > 0 else node_count(branch) - 1))
                yield self.page(child_at(*path[-1]))

    def require_value(self, leaf: bytes, key: bytes) -> None:
        """Check the overflow pages of a leaf's row, if it has that row and the row has any."""
        if (index := first_above(leaf, 0, key) - 1) >= 0 and key_at(leaf, index) == key:
            size, first = value_at(leaf, index)
            if first:
                self.require_overflow(first, size)

    def require_overflow(self, first: int, size: int) -> None:
        """Check the pages of a large value."""
        for number in range(first, first + overflow_pages(size, self._page_bytes)):
            self.page(number)
