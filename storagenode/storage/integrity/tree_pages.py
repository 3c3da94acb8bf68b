"""Reads the tree of a store's rows from its pages, for a walk that does without LMDB where it can. Pure.

Each page begins with its own number and the id of the transaction that wrote it (`cluster/lmdb/pages.py`). So a page
that was part of some state, and has no later id, is still what it was in that state, although no transaction protects
it any more.

These functions return None for a page that was reused, or that is unusual in any way. They never report damage: the
walk then reads the page's keys through LMDB.
"""

from collections.abc import Callable
from operator import lt
from typing import Final, NamedTuple

from trizone.cluster.lmdb.meta import HEADER_BYTES, FileState, PageFault
from trizone.cluster.lmdb.pages import BRANCH, LEAF, OVERFLOW, PageNodes, checked_nodes, kind_of, run_length
from trizone.storagenode.storage.paging.tree import VALUE_BYTES_MAX

_UNREADABLE: Final = 0
"""Stands for the leaves below an unusual branch. It is a meta page's number, so it never passes for one of them."""

type Subtree = tuple[int, bytes, bytes]
"""A page's number, and the bounds low <= key < high of the keys for which lookups lead to it."""


class LargeValue(NamedTuple):
    """A row whose value lies on overflow pages."""

    key: bytes
    size: int
    first_page: int
    pages: int


def next_leaves(
    state: FileState, read: Callable[[int], bytes], keys: tuple[bytes, bytes], low: bytes, branches: int
) -> list[Subtree]:
    """Return the leaves from that of the key `low` on, in order, as far as so many neighbouring branches list them.

    `keys` bounds all keys, and `read` returns a page.
    """
    level = [(state.rows.root if state.rows.root < state.pages else _UNREADABLE, *keys)]
    for height in range(state.rows.depth - 1, 0, -1):
        parents, level = level[: branches if height == 1 else 1], []
        for parent in parents:
            children = _children(state, read(parent[0]), parent) or [(_UNREADABLE, *parent[1:])]
            level += [child for child in children if child[2] > low]
    return level


def _children(state: FileState, page: bytes, branch: Subtree) -> list[Subtree] | None:
    number, low, high = branch
    if (nodes := _nodes(state, page, number, BRANCH)) is None:
        return None
    bounds = [low, *nodes.keys[1:], high]  # LMDB ignores the first key
    if len(nodes.children) < 2 or not all(map(lt, bounds, bounds[1:])):
        return None
    return list(zip(nodes.children, bounds, bounds[1:], strict=False))


def leaf_rows(
    state: FileState, page: bytes, leaf: Subtree
) -> tuple[list[tuple[bytes, bytes]], list[LargeValue]] | None:
    """Return the rows of a leaf, and apart from them those with large values, if lookups find all of them."""
    number, low, high = leaf
    if (nodes := _nodes(state, page, number, LEAF)) is None:
        return None
    keys = nodes.keys
    if not (low <= keys[0] and keys[-1] < high and all(map(lt, keys, keys[1:]))):
        return None
    rows, large = [], []
    for key, (size, place, pages) in zip(keys, nodes.values, strict=True):
        if not pages:
            rows.append((key, page[place : place + size]))
        elif pages * state.page_bytes <= VALUE_BYTES_MAX:
            large.append(LargeValue(key, size, place, pages))
        else:
            return None
    return rows, large


def overflow_value(state: FileState, pages: bytes, value: LargeValue) -> bytes | None:
    """Return a large value from its pages."""
    try:
        is_usual = kind_of(pages, value.first_page, state) == OVERFLOW and run_length(pages) == (value.pages,)
    except PageFault:
        return None
    return pages[HEADER_BYTES : HEADER_BYTES + value.size] if is_usual else None


def _nodes(state: FileState, page: bytes, number: int, kind: int) -> PageNodes | None:
    try:
        return checked_nodes(page, number, kind, state)
    except PageFault:
        return None
