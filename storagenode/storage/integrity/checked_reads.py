"""Reads rows through LMDB, and returns none before the pages on which it rests have passed the page table.

A row that was found rests only on its own pages: if they are in use and are what was written, it is current, however
LMDB got there. An absent row, and a range, also rest on the branches above their leaves.

All reads raise PageFault and `lmdb.Error`.
"""

from collections.abc import Generator
from typing import Any, Protocol

from trizone.cluster.lmdb.mapping import FileMap
from trizone.cluster.lmdb.meta import HEADER_BYTES, PageFault
from trizone.cluster.lmdb.pages import PARSE_ERRORS, first_from, inline_bytes_max, key_at, node_count, parsing
from trizone.storagenode.storage.integrity.checked_tree import CheckedTree

type Transaction = Any
"""LMDB's, or that of a `MemoryEnvironment`. LMDB's type hints do not say that its cursors give bytes."""
type Row = tuple[bytes, bytes]
"""(key, value). No real key is empty."""


class Reading(Protocol):
    """One state of a store's rows, on the disk or in memory."""

    def get(self, key: bytes, /) -> bytes | None:
        """Return the value of a row, or None."""
        ...

    def rows_between(self, low: bytes, high: bytes, *, skipped: int = 0, reverse: bool = False) -> Generator[Row]:
        """Yield the rows with low <= key < high, without the first `skipped` bytes of each key."""
        ...


class CheckedReading:
    """The `Reading` of an LMDB transaction, and of the tree that it sees."""

    def __init__(self, transaction: Transaction, tree: CheckedTree) -> None:
        self.transaction = transaction
        self._tree = tree

    @property
    def is_proved(self) -> bool:
        """Whether the page table is."""
        return self._tree.table.is_proved

    def get(self, key: bytes, /) -> bytes | None:
        """Return the value of a row, or None."""
        if self._tree.state.rows.depth:
            with parsing():
                self._tree.require_value(self._tree.leaf(key), key)
        value: bytes | None = self.transaction.get(key)
        return value

    def rows_between(self, low: bytes, high: bytes, *, skipped: int = 0, reverse: bool = False) -> Generator[Row]:
        """Yield the rows with low <= key < high, without the first `skipped` bytes of each key.

        LMDB's cursor enters a leaf only after that leaf has passed.
        """
        tree, rows, step, index = self._tree, None, -1 if reverse else 1, -1
        inline_max = inline_bytes_max(tree.state.page_bytes)
        try:
            for leaf in tree.leaves(high if reverse else low, step):
                edge = key_at(leaf, 0 if reverse else node_count(leaf) - 1)  # the key at which the cursor leaves it
                if rows is None:
                    if edge >= high if reverse else edge < low:
                        continue
                    rows = self._rows_below(high, leaf) if reverse else self._rows_from(low)
                for row in rows:
                    key, value = row
                    if not low <= key < high:
                        return
                    if len(key) + len(value) > inline_max:
                        index = tree.require_value(leaf, key, index + step)  # large rows often follow each other
                    yield (key[skipped:], value) if skipped else row
                    if key == edge:
                        break
        except PARSE_ERRORS as error:  # an unproved table accepts any page
            raise PageFault("a page is damaged") from error

    def _rows_from(self, low: bytes) -> Any:
        cursor = self.transaction.cursor()
        cursor.set_range(low)
        return cursor.iternext()

    def _rows_below(self, high: bytes, leaf: bytes) -> Any:
        """Return the rows below a key, downwards. The first of them is in this leaf."""
        cursor = self.transaction.cursor()
        cursor.set_range(key_at(leaf, first_from(leaf, high) - 1))
        return cursor.iterprev()


class NewestRows:
    """Gets single rows of the newest state, in a quarter of the time of a descent. A write ends its use.

    Its transaction returns buffers, whose addresses show the pages in which LMDB has found a row.
    """

    def __init__(self, transaction: Transaction, tree: CheckedTree, file: FileMap) -> None:
        self.transaction = transaction
        self._tree, self._file, self._table, self._page_bytes = tree, file, tree.table, tree.state.page_bytes

    def get(self, key: bytes) -> bytes | None:
        """Return the value of a row, or None. It may also raise `PARSE_ERRORS`."""
        if not (value := self.transaction.get(key)):  # an empty value has no address
            self._tree.leaf(key)
            return None if value is None else b""
        size = self._page_bytes
        number, offset = divmod(self._file.offset_of(value), size)
        if offset == HEADER_BYTES:  # only an overflow page has a value there
            self._tree.require_overflow(number, len(value))
            (cursor := self.transaction.cursor()).set_key(key)
            number = self._file.offset_of(cursor.key()) // size
        if self._table.is_free[number]:
            raise PageFault(f"page {number} was reached although it is free")
        self._table.require(number, self._file.read(number * size, size))
        return bytes(value)
