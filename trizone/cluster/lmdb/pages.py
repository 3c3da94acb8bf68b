"""Parses the branches, leaves and overflow pages of an LMDB file. Pure.

A branch or leaf has a header, the offsets of its *nodes* in key order, an unused *gap*, and the nodes. LMDB ignores the
first key of a branch. A large value lies in a run of *overflow* pages, of which only the first has a header.

`nodes_of` parses a whole page, and trusts none of its bytes. The functions from `node_count` on look at single nodes,
for searches, and check nothing: on a damaged page they return nonsense, or raise `PARSE_ERRORS`.
"""

import struct
from bisect import bisect, bisect_left
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import pairwise, repeat
from typing import Final, NamedTuple

from trizone.cluster.lmdb.meta import HEADER_BYTES, META_PAGES, PAGE_START, FileState, PageFault, Read

BRANCH, LEAF, OVERFLOW = 1, 2, 4
PARSE_ERRORS: Final = (struct.error, IndexError)

_GAP_AT: Final = struct.calcsize(PAGE_START)
header: Final = struct.Struct(PAGE_START + "HH").unpack_from
"""Returns a page's number, transaction and kind, and the start and end of its gap, which count from the header's end.
An overflow page has the length of its run in their place."""
run_length: Final = struct.Struct(f"={_GAP_AT}xI").unpack_from

_OFFSET, _NODE, _REFERENCE = struct.Struct("=H"), struct.Struct("=IHH"), struct.Struct("=Q8xQ")
_OFFSET_BYTES, NODE_BYTES, REFERENCE_BYTES = _OFFSET.size, _NODE.size, _REFERENCE.size
_word: Final = _OFFSET.unpack_from
_node: Final = _NODE.unpack_from
"""Returns a value's size and flags, or the two parts of a child's number, and then the key's size."""
_reference: Final = _REFERENCE.unpack_from
"""Returns the first overflow page of a value, and their number."""
_KEY_AT: Final = HEADER_BYTES + NODE_BYTES
_IN_OVERFLOW: Final = 1


class PageNodes(NamedTuple):
    """The content of a branch or leaf."""

    keys: list[bytes]
    children: list[int]
    values: list[tuple[int, int, int]]
    """The size of each value, and its offset in the page and 0, or else its first overflow page and their number."""


@contextmanager
def parsing() -> Iterator[None]:
    """Raise PageFault if the block, which checks nothing, fails on a damaged page."""
    try:
        yield
    except PARSE_ERRORS as error:
        raise PageFault("a page is damaged") from error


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


def checked_nodes(page: bytes, number: int, kind: int, state: FileState) -> PageNodes:
    """Parse what must be the branch or leaf with this number. Raises PageFault."""
    if kind_of(page, number, state) != kind:
        raise PageFault(f"page {number} is of the wrong kind")
    return nodes_of(page, state)


def read_nodes(read: Read, number: int, kind: int, state: FileState) -> tuple[bytes, PageNodes]:
    """Read the branch or leaf with this number, and return it with its nodes. Raises PageFault."""
    page = read(number * state.page_bytes, state.page_bytes) if number < state.pages else b""
    return page, checked_nodes(page, number, kind, state)


def small_value(read: Read, key: bytes, state: FileState) -> bytes | None:
    """Look up a row, checking each page. Return its value, or None unless that lies in a leaf. Raises PageFault."""
    number = state.rows.root
    for _ in range(state.rows.depth - 1):
        _, nodes = read_nodes(read, number, BRANCH, state)
        number = nodes.children[bisect(nodes.keys, key, lo=1) - 1]
    leaf, nodes = read_nodes(read, number, LEAF, state)
    if key not in nodes.keys:
        return None
    size, offset, pages = nodes.values[nodes.keys.index(key)]
    return None if pages else leaf[offset : offset + size]


def row_space(key_bytes: int, value_bytes: int, page_bytes: int) -> tuple[int, int]:
    """Return the bytes that LMDB gives a row in its leaf, and the number of its overflow pages."""
    before_value = NODE_BYTES + key_bytes + key_bytes % 2
    if key_bytes + key_bytes % 2 + value_bytes > inline_bytes_max(page_bytes) + 1:
        return _OFFSET_BYTES + before_value + REFERENCE_BYTES, overflow_pages(value_bytes, page_bytes)
    return _OFFSET_BYTES + before_value + value_bytes + value_bytes % 2, 0


def inline_bytes_max(page_bytes: int) -> int:
    """Return the size of key and value up to which a row always lies in its leaf. Keys are padded to an even size."""
    return ((page_bytes - HEADER_BYTES) // 2 & -2) - _OFFSET_BYTES - NODE_BYTES - 1


def overflow_pages(value_bytes: int, page_bytes: int) -> int:
    """Return the length of the run that a large value needs."""
    return -(-(HEADER_BYTES + value_bytes) // page_bytes)


def node_count(page: bytes) -> int:
    """Return the number of a branch's children, or of a leaf's rows."""
    return int(_word(page, _GAP_AT)[0]) // _OFFSET_BYTES


def gap_bytes(page: bytes) -> int:
    """Return the free space of a branch or leaf."""
    _, _, _, lower, upper = header(page)
    return int(upper - lower)


def key_offset(page: bytes, index: int) -> int:
    """Return the place of one node's key in its page."""
    return int(_KEY_AT + _word(page, HEADER_BYTES + 2 * index)[0])


def key_at(page: bytes, index: int) -> bytes:
    """Return the key of one node."""
    at = _KEY_AT + _word(page, HEADER_BYTES + 2 * index)[0]
    return page[at : at + _word(page, at - 2)[0]]


def child_at(branch: bytes, index: int) -> int:
    """Return the page number of one child."""
    low, high, _ = _node(branch, HEADER_BYTES + _word(branch, HEADER_BYTES + 2 * index)[0])
    return int(high << 32 | low)


def value_at(leaf: bytes, index: int) -> tuple[int, int]:
    """Return the size of one row's value, and its first overflow page or 0."""
    at = HEADER_BYTES + _word(leaf, HEADER_BYTES + 2 * index)[0]
    size, flags, key_bytes = _node(leaf, at)
    return size, _reference(leaf, at + NODE_BYTES + key_bytes + key_bytes % 2)[0] if flags & _IN_OVERFLOW else 0


def raw_nodes(page: bytes) -> list[bytes]:
    """Return the nodes of a branch or leaf as they lie in it, in no order. That is far faster than parsing them."""
    body = page[HEADER_BYTES:]
    offsets = sorted(memoryview(body).cast("H")[: node_count(page)])
    return [body[start:end] for start, end in pairwise([*offsets, len(body)])]


def children_of(branch: bytes) -> list[int]:
    """Return the page numbers of all children."""
    nodes = map(
        _node, repeat(branch[HEADER_BYTES:]), struct.unpack_from(f"={node_count(branch)}H", branch, HEADER_BYTES)
    )
    return [high << 32 | low for low, high, _ in nodes]


def row_of(node: bytes) -> tuple[bytes, bytes, int, int]:
    """Return the key in a leaf's raw node, and its value and two zeros, or else the value's overflow run."""
    size, flags, key_bytes = _node(node)
    key, at = node[NODE_BYTES : NODE_BYTES + key_bytes], NODE_BYTES + key_bytes + key_bytes % 2
    if not flags & _IN_OVERFLOW:
        return key, node[at : at + size], 0, 0
    first, count = _reference(node, at)
    return key, b"", first, count


def first_above(page: bytes, low: int, key: bytes) -> int:
    """Return the index of the first node from `low` on whose key is greater. It inlines `key_at` for speed."""
    words = memoryview(page).cast("H")
    offsets = words[HEADER_BYTES // 2 :]
    high = words[_GAP_AT // 2] // 2
    while low < high:
        middle = (low + high) // 2
        at = offsets[middle] + _KEY_AT
        if page[at : at + words[at // 2 - 1]] <= key:
            low = middle + 1
        else:
            high = middle
    return low


def divide_keys(branch: bytes, keys: Sequence[bytes], start: int, end: int) -> Iterator[tuple[int, int, int, int]]:
    """Divide the ascending `keys[start:end]` among a branch's children, in one binary search for all of them.

    For each child that gets some, yield its index, its page number, and the start and end of its share.
    """
    words = memoryview(branch).cast("H")
    offsets = words[HEADER_BYTES // 2 :]
    later = [(0, words[_GAP_AT // 2] // 2, start, end)]
    while later:
        low, high, start, end = later.pop()
        while high - low > 1:
            middle = (low + high) // 2
            at = offsets[middle] + _KEY_AT
            cut = bisect_left(keys, branch[at : at + words[at // 2 - 1]], start, end)
            if cut == start:
                low = middle
                continue
            if cut < end:
                later.append((middle, high, cut, end))
            high, end = middle, cut
        child, upper_part, _ = _node(branch, HEADER_BYTES + offsets[low])
        yield low, upper_part << 32 | child, start, end


def first_from(leaf: bytes, key: bytes) -> int:
    """Return the index of the first row whose key is not below this one."""
    above = first_above(leaf, 0, key)
    return above - 1 if above and key_at(leaf, above - 1) == key else above
