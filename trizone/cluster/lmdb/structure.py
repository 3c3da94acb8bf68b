"""Checks the pages of an LMDB file in their own order, and without LMDB, which may crash on a damaged one.

Each page is checked as it comes, and leaves a few bytes in memory. At the end these must add up to the trees of the
meta page, so that every page is either reached once or listed as free once.
"""

import errno
import os
from array import array
from collections.abc import Iterator
from contextlib import closing
from operator import lt
from typing import Final

from trizone.cluster.lmdb.free_list import FreeList, used_pages
from trizone.cluster.lmdb.meta import (
    DATA_FILE,
    HEADER_BYTES,
    META_PAGES,
    NO_PAGE,
    FileState,
    PageFault,
    Read,
    newest_state,
)
from trizone.cluster.lmdb.pages import BRANCH, LEAF, OVERFLOW, kind_of, nodes_of, run_length
from trizone.cluster.runtime.local_disk import LocalDisk

READ_BYTES: Final = 256 << 10
"""One operation of a cloud volume."""
STEP_PAGES: Final = 2048
"""The pages that one step of `finish` accounts for, in about a millisecond."""
EDGE_BYTES: Final = 128
"""So much of a leaf's first and last key stays in memory. Leaves that agree this far are read again."""
ABSENT_PAGES_MAX: Final = 1 << 20
"""Free pages may be missing at a file's end. A meta page that claims more is damaged, and must not cost memory."""

_BLANK: Final = 0
_UNORDERED: Final = 8
"""Marks a page whose keys do not rise as bytes. Those of the free list need not, since they are integers."""
_ACCOUNTED: Final = 16
_BLANK_HEADER: Final = bytes(HEADER_BYTES)
_FREE_IF_BLANK: Final = bytes([1]) + bytes(255)


class StructureCheck:
    """The check of one file. Pass all of it to `take`, and then run `finish`. Both raise PageFault.

    Keys must rise within each page. With `read`, by which a few leaves are read again, they must also rise from leaf to
    leaf. That costs memory of about 3 % of the file instead of 0.3 %.
    """

    def __init__(self, state: FileState, read: Read | None = None) -> None:
        self.state = state
        self._taken = 0  # pages
        self._kinds = bytearray(state.pages)
        self._kinds[:META_PAGES] = [_ACCOUNTED] * META_PAGES
        self._run_end = META_PAGES  # of the pages that have no header of their own
        self._runs = array("I", [0]) * state.pages  # by its first page, the length of an overflow run
        self._claimed_runs = array("I", [0]) * state.pages  # the same, as the leaves have it
        self._children: dict[int, array[int]] = {}
        self._edges = [b""] * state.pages if read else []  # the first key's length, that key, and the last
        self._read = read
        self._entries = self._overflow_pages = 0

    def take(self, data: bytes) -> None:
        """Check the file's next pages, in which the free ones are zeros."""
        size, kinds = self.state.page_bytes, self._kinds
        first, self._taken = self._taken, self._taken + len(data) // size
        if self._taken > self.state.pages or len(data) % size:
            raise PageFault("the file is longer than its meta page says")
        for number, at in enumerate(range(0, len(data), size), first):
            if number < self._run_end:
                kinds[number] = _ACCOUNTED
            elif not data.startswith(_BLANK_HEADER, at):
                kinds[number] = self._take_page(data[at : at + size], number)

    def is_branch(self, number: int) -> bool:
        """Return whether a page that was taken is a branch."""
        return number in self._children

    def _take_page(self, page: bytes, number: int) -> int:
        """Check a page that is in use, and return its kind."""
        kind = kind_of(page, number, self.state)
        if kind == OVERFLOW:
            (count,) = run_length(page)
            if not 0 < count <= self.state.pages - number:
                raise PageFault(f"page {number} begins a run of an impossible length")
            self._runs[number], self._run_end = count, number + count
            self._overflow_pages += count
            return _ACCOUNTED
        keys, children, values = nodes_of(page, self.state)
        if kind == BRANCH:
            self._children[number] = array("I", children)
            del keys[0]  # LMDB ignores it
        elif self._read:
            first = keys[0][:EDGE_BYTES]
            self._edges[number] = b"%c%b%b" % (len(first), first, keys[-1][:EDGE_BYTES])
        self._entries += len(values)
        for _, start, count in values:
            if count:
                if self._claimed_runs[start]:
                    raise PageFault(f"page {start} is reached twice")
                self._claimed_runs[start] = count
        return kind if all(map(lt, keys, keys[1:])) else kind | _UNORDERED

    def finish(self, free: FreeList) -> Iterator[bool]:
        """Account for all pages, and yield True after each short step."""
        state, kinds = self.state, self._kinds
        if self._taken < state.pages:
            raise PageFault("the file is shorter than its meta page says")
        if (blank := kinds.translate(_FREE_IF_BLANK)) != free.is_free:
            number = next(at for at, is_free in enumerate(free.is_free) if is_free != blank[at])
            raise PageFault(f"page {number} " + ("is blank, but not free" if blank[number] else "is used, but free"))
        if self._runs != self._claimed_runs:
            raise PageFault("the overflow pages are not those that the leaves name")
        for number in free.own_pages:
            kinds[number] = _ACCOUNTED
        leaves = previous = 0
        for leaves, number in enumerate(self._leaves(), 1):
            if previous and self._read and not self._precedes(self._read, previous, number):
                raise PageFault(f"pages {previous} and {number} have their keys out of order")
            previous = number
            if not leaves % STEP_PAGES:
                yield True
        if kinds.count(_ACCOUNTED) + kinds.count(_BLANK) != state.pages:
            number = next(at for at, kind in enumerate(kinds) if kind not in (_ACCOUNTED, _BLANK))
            raise PageFault(f"page {number} is neither reached nor free")
        branches, rows = len(self._children) - state.free.branches, state.rows
        found = branches, leaves, self._overflow_pages - state.free.overflow_pages, self._entries - state.free.entries
        if found != (rows.branches, rows.leaves, rows.overflow_pages, rows.entries):
            raise PageFault("the tree of rows does not have the size that the meta page records")

    def _leaves(self) -> Iterator[int]:
        """Yield the leaves of the rows in key order, and mark them and their branches as accounted for."""
        rows, kinds = self.state.rows, self._kinds
        path = [] if rows.root == NO_PAGE else [iter((rows.root,))]
        while path:
            if (number := next(path[-1], None)) is None:
                path.pop()
                continue
            expected = LEAF if len(path) == rows.depth else BRANCH
            if number >= len(kinds) or kinds[number] != expected:
                raise PageFault(f"page {number} is reached twice, is free, or has the wrong kind or order of keys")
            kinds[number] = _ACCOUNTED
            if expected == LEAF:
                yield number
            else:
                path.append(iter(self._children[number]))

    def _precedes(self, read: Read, left: int, right: int) -> bool:
        """Return whether the last key of one leaf is below the first key of another."""
        before, after = self._edges[left], self._edges[right]
        last, first = before[1 + before[0] :], after[1 : 1 + after[0]]
        if last == first:
            size = self.state.page_bytes
            last = nodes_of(read(left * size, size), self.state).keys[-1]
            first = nodes_of(read(right * size, size), self.state).keys[0]
        return last < first


def structural_damage(folder: str) -> str:
    """Return the first fault in the closed environment in `folder`, or "" if there is none. Raises OSError."""
    path = f"{folder}/{DATA_FILE}"
    if not os.path.exists(path) or not os.path.getsize(path):
        return ""
    try:
        with closing(LocalDisk().open(path)) as file:
            _check_file(file.read_at, file.size())
    except PageFault as fault:
        return str(fault)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        return f"a page cannot be read: {error.strerror}"
    return ""


def _check_file(read: Read, file_bytes: int) -> None:
    state = newest_state(read)
    if state.pages > file_bytes // state.page_bytes + ABSENT_PAGES_MAX:
        raise PageFault("the file is shorter than its meta page says")
    free, check = FreeList(read, state), StructureCheck(state, read)
    count = READ_BYTES // state.page_bytes
    for first in range(0, state.pages, count):
        check.take(bytes(used_pages(read, state.page_bytes, free.is_free, first, count)))
    for _ in check.finish(free):
        pass
