"""Reads and writes the meta pages, and reads the free list, of a file of LMDB 1.0.

Checkpoints need this to save and restore a state, and to measure the space that keeping it costs. The file begins with
two *meta pages*, which transactions overwrite in turn. Each names the roots of two B-trees: the rows and the *free
list*. A tree's page has a header, the 16-bit offsets of its *nodes* (entries) in key order, and the nodes themselves.
Integers are in the machine's byte order.
"""

import struct
from typing import Final, NamedTuple

from trizone.cluster.runtime.disk import File
from trizone.storagenode.core.store_errors import StoreBroken

DATA_FILE: Final = "data.mdb"
"""LMDB's name for the one file of an environment."""
META_PAGES: Final = 2
META_BYTES: Final = 160
"""The page header and `MDB_meta`. The rest of a meta page is unused."""

_META: Final = struct.Struct("=48xI36xQ40xQQQ")
"""Picks the fields of `Meta` out of a meta page, and skips the rest."""
_NUMBER: Final = struct.Struct("=Q")
_PAGE_HEADER: Final = struct.Struct("=18xHH2x")
"""The flags, and the bytes that the nodes' offsets take."""
_NODE: Final = struct.Struct("=IHHQ")
"""A value's size or a child's number, the upper part of that number, the key's size, and the key."""
_BRANCH: Final = 1
_NO_PAGE: Final = (1 << 64) - 1
_DEPTH_MAX: Final = 8


class Meta(NamedTuple):
    """The state after one transaction."""

    page_bytes: int
    free_root: int
    main_root: int
    last_page: int
    transaction: int

    @classmethod
    def decode(cls, data: bytes) -> Meta:
        """Parse the beginning of a meta page. Raises StoreBroken if it is too short."""
        if len(data) < META_BYTES:
            raise StoreBroken("a meta page is cut short")
        return cls._make(_META.unpack_from(data))


def read_meta(file: File, page_bytes: int, transaction: int) -> bytes:
    """Return the meta page of the newest transaction, without its unused rest. Raises StoreBroken."""
    data = file.read_at(transaction % META_PAGES * page_bytes, META_BYTES)
    meta = Meta.decode(data)
    if (meta.transaction, meta.page_bytes) != (transaction, page_bytes):
        raise StoreBroken("the store's files have lost its last transactions")
    return data


def write_metas(file: File, data: bytes) -> None:
    """Make both meta pages name this state."""
    for number, page in meta_pages(data).items():
        file.write_at(number * len(page), page)


def meta_pages(data: bytes) -> dict[int, bytes]:
    """Return both meta pages for this state, by number. LMDB expects an even id in the first, and an odd one next."""
    meta, pages = Meta.decode(data), {}
    for transaction in (meta.transaction - 1, meta.transaction):
        number = transaction % META_PAGES
        # The data begins with its page number and ends with its transaction id. Replace both.
        page = _NUMBER.pack(number) + data[_NUMBER.size : -_NUMBER.size] + _NUMBER.pack(transaction)
        pages[number] = page.ljust(meta.page_bytes, b"\0")
    return pages


def read_roots(file: File, meta: Meta) -> bytes:
    """Return the root pages of the free list and of the rows."""
    roots = (root for root in (meta.free_root, meta.main_root) if root <= meta.last_page)  # an empty tree has none
    return b"".join(file.read_at(root * meta.page_bytes, meta.page_bytes) for root in roots)


def freed_pages(file: File, meta: Meta, after: int) -> int:
    """Count the pages in the free list that transactions after this one have freed. Raises StoreBroken."""
    try:
        return 0 if meta.free_root == _NO_PAGE else _freed_below(file, meta, meta.free_root, after, _DEPTH_MAX)
    except (struct.error, OverflowError) as error:
        raise StoreBroken("the list of free pages is damaged") from error


def _freed_below(file: File, meta: Meta, number: int, after: int, depth: int) -> int:
    """Count the pages freed after transaction `after` in the subtree at page `number`, at most `depth` levels deep.

    The list maps a transaction's id to a count and that many page numbers, so a value's size is enough. Nodes are
    visited from the highest key down. A branch's key is the lowest of its child, so that child is visited before the
    key can end the loop. A branch's first node has no key; the page is padded so that it unpacks all the same.
    """
    if not depth or number > meta.last_page:
        raise StoreBroken("the list of free pages is damaged")
    page = file.read_at(number * meta.page_bytes, meta.page_bytes) + bytes(_NUMBER.size)
    flags, offsets_bytes = _PAGE_HEADER.unpack_from(page)
    freed = 0
    for offset in reversed(struct.unpack_from(f"={offsets_bytes // 2}H", page, _PAGE_HEADER.size)):
        value, upper, key_bytes, key = _NODE.unpack_from(page, _PAGE_HEADER.size + offset)
        if flags & _BRANCH:
            freed += _freed_below(file, meta, upper << 32 | value, after, depth - 1)
        if not key_bytes or key <= after:
            break
        if not flags & _BRANCH:
            freed += value // _NUMBER.size - 1
    return freed
