"""Reads and writes the two meta pages of an LMDB file, which its transactions overwrite in turn."""

import struct
from collections.abc import Callable
from typing import Final, NamedTuple

from trizone.cluster.runtime.disk import File

DATA_FILE: Final = "data.mdb"
"""LMDB's name for the one file of an environment."""
META_PAGES: Final = 2
NO_PAGE: Final = (1 << 64) - 1
"""The root of an empty tree."""
DEPTH_MAX: Final = 32
"""LMDB's own limit."""

PAGE_START: Final = "=QQ2xH"
"""The format of what every page begins with: its number, the transaction that wrote it, and its kind."""
HEADER_BYTES: Final = struct.calcsize(PAGE_START) + 4

_META: Final = struct.Struct(PAGE_START + "4xII16x" + "IHHQQQQQ" * 2 + "QQ")
"""Then come the magic number, the version, both trees, the last page and the transaction. The rest is unused.

Each tree begins with a spare field, of which the first holds the size of a page.
"""
META_BYTES: Final = _META.size
_NUMBER: Final = struct.Struct("=Q")
_META_KIND, _MAGIC, _VERSION = 8, 0xBEEFC0DE, 3
_ORDER_FLAGS, _INTEGER_KEYS = 0x7E, 8
_PAGE_SIZES: Final = frozenset(1 << power for power in range(8, 17))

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


def decode_meta(data: bytes) -> FileState:
    """Parse the beginning of a meta page, and check only its length. Raises PageFault."""
    if len(data) < _META.size:
        raise PageFault("a meta page is cut short")
    fields = _META.unpack_from(data)
    return FileState(fields[5], Tree._make(fields[6:13]), Tree._make(fields[14:21]), fields[21] + 1, fields[22])


def newest_state(read: Read) -> FileState:
    """Check both meta pages, and return the state that LMDB would open. Raises PageFault."""
    first = _checked_meta(read(0, _META.size), 0)
    second = _checked_meta(read(first.page_bytes, _META.size), 1)
    if first.page_bytes != second.page_bytes:
        raise PageFault("the meta pages disagree on the size of a page")
    state = second if first.transaction < second.transaction else first
    if state.pages < META_PAGES or state.rows.flags or state.free.flags & _ORDER_FLAGS != _INTEGER_KEYS:
        raise PageFault("the newer meta page is damaged")
    for tree in (state.free, state.rows):
        if any(tree[1:-1]) if tree.root == NO_PAGE else not 0 < tree.depth <= DEPTH_MAX:
            raise PageFault("the newer meta page has a tree of an impossible size")
    return state


def _checked_meta(data: bytes, number: int) -> FileState:
    state, fields = decode_meta(data), _META.unpack_from(data)
    named, _, kind, magic, version = fields[:5]
    is_meta = (named, kind, magic, version) == (number, _META_KIND, _MAGIC, _VERSION)
    is_in_turn = not state.transaction or state.transaction % META_PAGES == number
    fits = state.page_bytes in _PAGE_SIZES and fields[13] <= state.page_bytes - HEADER_BYTES  # the rows' spare field
    if not (is_meta and is_in_turn and fits):
        raise PageFault(f"meta page {number} is damaged")
    return state


def read_meta(file: File, page_bytes: int, transaction: int) -> bytes:
    """Return the meta page of the newest transaction, without its unused rest. Raises PageFault."""
    data = file.read_at(transaction % META_PAGES * page_bytes, _META.size)
    state = decode_meta(data)
    if (state.transaction, state.page_bytes) != (transaction, page_bytes):
        raise PageFault("the store's files have lost its last transactions")
    return data


def meta_pages(data: bytes) -> dict[int, bytes]:
    """Return both meta pages for the state that `read_meta` has returned, by number.

    LMDB expects an even transaction in the first, and an odd one in the second.
    """
    state, pages = decode_meta(data), {}
    for transaction in (state.transaction - 1, state.transaction):
        number = transaction % META_PAGES
        page = _NUMBER.pack(number) + data[_NUMBER.size : -_NUMBER.size] + _NUMBER.pack(transaction)
        pages[number] = page.ljust(state.page_bytes, b"\0")
    return pages


def write_metas(file: File, data: bytes) -> None:
    """Make both meta pages name the state that `read_meta` has returned."""
    for number, page in meta_pages(data).items():
        file.write_at(number * len(page), page)


def read_roots(file: File, state: FileState) -> bytes:
    """Return the root pages of the free list and of the rows."""
    roots = (tree.root for tree in (state.free, state.rows) if tree.root < state.pages)  # an empty tree has none
    return b"".join(file.read_at(root * state.page_bytes, state.page_bytes) for root in roots)
