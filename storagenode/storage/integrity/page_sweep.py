"""Hands out scattered pages in the order of their file, so that one large read brings many of them. Pure."""

import heapq
from array import array
from bisect import bisect_right
from collections.abc import Callable, Iterator
from typing import Final

from trizone.cluster.lmdb.meta import FileState

WINDOW_BYTES: Final = 256 << 10
"""The most that a cloud volume counts as one operation."""

type ReadPages = Callable[[range], bytes]
"""Returns some consecutive pages of a file, or nothing if they cannot all be read."""


class PageSweep:
    """Runs of pages that are to be read, numbered from 0 as they are added. It keeps about 15 bytes for each.

    The file is divided into *windows* of `WINDOW_BYTES`. A run belongs to the window in which it begins.
    """

    def __init__(self, page_bytes: int) -> None:
        self._page_bytes = page_bytes
        self._window_pages = max(1, WINDOW_BYTES // page_bytes)
        self._starts, self._stops = array("H"), array("H")  # in pages, from the start of the run's window
        self._states: list[FileState] = []
        self._first_runs: list[int] = []  # of each of the states, which many runs share
        self._runs: dict[int, array[int]] = {}  # by window
        self._windows: list[int] = []  # a heap

    def __bool__(self) -> bool:
        return bool(self._windows)

    @property
    def density(self) -> float:
        """The share of its windows' pages at which a run begins, as long as none was taken."""
        return len(self._starts) / (self._window_pages * len(self._windows))

    def add(self, first_page: int, pages: int, state: FileState) -> None:
        """Add a run that belongs to this state of the file."""
        window, start = divmod(first_page, self._window_pages)
        if (runs := self._runs.get(window)) is None:
            runs = self._runs[window] = array("I")
            heapq.heappush(self._windows, window)
        if not self._states or state is not self._states[-1]:
            self._states.append(state)
            self._first_runs.append(len(self._starts))
        runs.append(len(self._starts))
        self._starts.append(start)
        self._stops.append(start + pages)

    def next_reads(self, windows: int) -> list[range]:
        """Return the pages that `take` will read for so many windows."""
        first_of_heap = self._windows[: 1 << windows]
        return [self._span(window) for window in heapq.nsmallest(windows, first_of_heap)]

    def take(self, windows: int, read: ReadPages) -> Iterator[tuple[int, int, FileState, bytes]]:
        """Remove the runs of the next windows, and yield the number, first page, state and bytes of each.

        The caller may stop at any time. The runs that it has not got stay.
        """
        for _ in range(min(windows, len(self._windows))):
            span = self._span(window := self._windows[0])
            data, runs, base = read(span), self._runs[window], window * self._window_pages
            while runs:
                run = runs.pop()
                if not runs:
                    del self._runs[heapq.heappop(self._windows)]
                start, stop = base + self._starts[run], base + self._stops[run]
                content = data[(start - span.start) * self._page_bytes : (stop - span.start) * self._page_bytes]
                yield run, start, self._states[bisect_right(self._first_runs, run) - 1], content

    def _span(self, window: int) -> range:
        runs, base = self._runs[window], window * self._window_pages
        return range(base + min(map(self._starts.__getitem__, runs)), base + max(map(self._stops.__getitem__, runs)))
