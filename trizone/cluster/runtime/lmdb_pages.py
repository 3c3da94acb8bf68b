"""Parses the pages of a file of LMDB 1.0 that has one plain tree, and trusts none of their bytes. Pure.

The file begins with two *meta pages*. The newer one describes two B-trees: the rows, and the *free list*, which maps a
transaction to the pages that it has freed. A branch or leaf has a header, the offsets of its *nodes* in key order, an
unused *gap*, and the nodes. A large value lies in a run of *overflow* pages, of which only the first has a header.
Integers are in the machine's byte order.
"""

import struct
from array import array
from collections.abc import Callable
from operator import gt, lt
from typing import Final, NamedTuple

META_PAGES: Final = 2
HEADER_BYTES: Final = 24
BRANCH, LEAF, OVERFLOW = 1, 2, 4
NO_PAGE: Final = (1 << 64) - 1
DEPTH_MAX: Final = 32

header: Final = struct.Struct("=QQ2xHHH").unpack_from
"""Returns a page's number, transaction and kind, and the start and end of its gap, which count from the header's end.
An overflow page has the length of its run in their place."""
run_length: Final = struct.Struct("=20xI").unpack_from

_META: Final = struct.Struct("=Q10xH4xII16x" + "IHHQQQQQ" * 2 + "QQ")
_META_KIND, _MAGIC, _VERSION = 8, 0xBEEFC0DE, 3
_ORDER_FLAGS, _INTEGER_KEYS = 0x7E, 8
_PAGE_SIZES: Final = frozenset(1 << power for power in range(8, 17))
_node: Final = struct.Struct("=IHH").unpack_from
"""Returns a value's size and flags, or the two parts of a child's number, and then the key's size."""
_reference: Final = struct.Struct("=Q8xQ").unpack_from
NODE_BYTES, REFERENCE_BYTES, _NUMBER_BYTES = 8, 24, 8
_IN_OVERFLOW: Final = 1

type Read = Callable[[int, int], bytes]
"""Returns so many bytes from an offset, or fewer at the file's end."""


class PageFault(Exception):  # noqa: N818
    """A file is damaged. The text says where."""


class Tree(NamedTuple):
    """What a meta page says of one tree."""

    flags: int
    depth: int
    branches: int
    leaves: int
    overflow_pages: int
    entries: int
    root: int


class FileState(NamedTuple):
    """The content of a meta page."""

    page_bytes: int
    free: Tree
    rows: Tree
    pages: int
    """The file's length in pages. Free ones at its end need not exist."""
    transaction: int


class PageNodes(NamedTuple):
    """The content of a branch or leaf."""

    keys: list[bytes]
    children: list[int]
    values: list[tuple[int, int, int]]
    """The size of each value, and its offset in the page and 0, or else its first overflow page and their number."""


def newest_state(read: Read) -> FileState:
    """Check both meta pages, and return the state that LMDB would open. Raises PageFault."""
    first = _state(read(0, _META.size), 0)
    second = _state(read(first.page_bytes, _META.size), 1)
    if first.page_bytes != second.page_bytes:
        raise PageFault("the meta pages disagree on the size of a page")
    state = second if first.transaction < second.transaction else first
    if state.pages < META_PAGES or state.rows.flags or state.free.flags & _ORDER_FLAGS != _INTEGER_KEYS:
        raise PageFault("the newer meta page is damaged")
    for tree in (state.free, state.rows):
        if any(tree[1:-1]) if tree.root == NO_PAGE else not 0 < tree.depth <= DEPTH_MAX:
            raise PageFault("the newer meta page has a tree of an impossible size")
    return state


def _state(data: bytes, number: int) -> FileState:
    if len(data) < _META.size:
        raise PageFault(f"meta page {number} is cut short")
    fields = _META.unpack_from(data)
    page_bytes, rows_padding, last_page, transaction = fields[4], fields[12], fields[20], fields[21]
    if fields[:4] != (number, _META_KIND, _MAGIC, _VERSION) or page_bytes not in _PAGE_SIZES:
        raise PageFault(f"meta page {number} is damaged")
    if rows_padding > page_bytes - HEADER_BYTES or (transaction and transaction % META_PAGES != number):
        raise PageFault(f"meta page {number} is damaged")
    return FileState(page_bytes, Tree(*fields[5:12]), Tree(*fields[13:20]), last_page + 1, transaction)


def kind_of(page: bytes, number: int, state: FileState) -> int:
    """Check the header of the page with this number, and return its kind. Raises PageFault."""
    if len(page) < state.page_bytes:
        raise PageFault(f"page {number} is beyond the file's end")
    named, transaction, kind, _, _ = header(page)
    if named != number or transaction > state.transaction or kind not in (BRANCH, LEAF, OVERFLOW):
        raise PageFault(f"page {number} has a damaged header")
    return int(kind)


def nodes_of(page: bytes, state: FileState) -> PageNodes:
    """Parse a branch or leaf. Raises PageFault unless its nodes fill it behind the gap, and name pages of the file."""
    number, _, kind, lower, upper = header(page)
    size, nodes = state.page_bytes, PageNodes([], [], [])
    keys, children, values = nodes
    left = size - HEADER_BYTES - upper
    if not 0 < lower <= upper or lower % 2 or left < 0:
        raise PageFault(f"page {number} has a damaged header")
    try:
        for offset in struct.unpack_from(f"={lower // 2}H", page, HEADER_BYTES):
            at = HEADER_BYTES + offset
            low, high, key_bytes = _node(page, at)
            keys.append(page[at + NODE_BYTES : at + NODE_BYTES + key_bytes])
            end = at + NODE_BYTES + key_bytes + key_bytes % 2
            if kind == BRANCH:
                children.append(child := high << 32 | low)
                is_sound = META_PAGES <= child < state.pages
            elif high:
                first, count = _reference(page, end)
                values.append((low, first, count))
                end += REFERENCE_BYTES
                # LMDB keeps the length of a run whose value shrinks within one transaction, as in the free list.
                fits = HEADER_BYTES + low <= count * size
                is_sound = high == _IN_OVERFLOW and fits and META_PAGES <= first <= state.pages - count
            else:
                values.append((low, end, 0))
                end += low + low % 2
                is_sound = True
            if not is_sound or offset < upper or offset % 2 or end > size:
                raise PageFault(f"page {number} has a damaged node")
            left -= end - at
    except struct.error:
        raise PageFault(f"page {number} has a node beyond its end") from None
    if left:
        raise PageFault(f"the nodes of page {number} do not fill it")
    return nodes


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
        page = self._read(number * state.page_bytes, state.page_bytes)
        if kind_of(page, number, state) != kind:
            raise PageFault(f"page {number} of the free list is of the wrong kind")
        nodes = nodes_of(page, state)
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
