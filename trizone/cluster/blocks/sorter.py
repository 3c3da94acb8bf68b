"""Sorts more rows than fit into memory, in short steps.

Rows gather in memory, and are written to a temporary file as a sorted *run* of small *chunks*. Reading merges the runs,
and holds up to two chunks of each. Without a usable file the sorter is simply full after one run: its user then loads
the rows in more rounds, which is slower but needs no space.

Restores, imports and index backfills use it. A row is a tuple (row key, item size, JSON). `JobSteps` makes the work
yield to clients: `rest` pauses while they are active, and `begin` keeps a wait for the disk from counting as work.
"""

from bisect import bisect_right
from collections import deque
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from heapq import nsmallest
from operator import itemgetter
from typing import Final

from trizone.cluster.blocks.rows import BlockRow, decode_rows, encode_rows
from trizone.cluster.blocks.scratch import Extent, Scratch, ScratchFile
from trizone.cluster.runtime.pace import JobSteps

RUN_BYTES, RUN_ROWS = 4 << 20, 4096
"""Sorting so many rows takes about two milliseconds."""
CHUNK_BYTES, CHUNK_ROWS = 32 << 10, 64
CHUNKS_PER_STEP: Final = 8
MERGE_BYTES_MAX = 8 << 20
"""The sorter is full when one chunk of each run takes this much memory: at about 1 GiB of rows of 1 KB."""
RUNS_MAX: Final = 256
"""The same for small rows, whose objects take far more memory than their bytes."""
PAGE_ROWS = 512
"""Merging takes at most about this many rows at a time."""
RUN_PAGE_ROWS_MIN: Final = 8
"""Each page costs a pass over all runs. With fewer rows of each, many runs would give tiny pages."""

_key: Final = itemgetter(0)


@dataclass(slots=True)
class _SortedRun:
    """The rows of a run that are in memory, and the chunks that follow them."""

    rows: list[BlockRow] = field(default_factory=list)
    chunks: deque[Extent] = field(default_factory=deque)
    chunk_rows: int = 0
    """The number of rows in the last chunk that was read. The run gets another only when it has at most so many."""


class Sorter:
    """Takes rows until it `is_full`, and then yields them by key. Of several rows with one key, the last one stays."""

    def __init__(self, scratch: Scratch | None, *, encrypted: bool) -> None:
        self.size = 0
        """The bytes of all rows that were added."""
        self.is_full = False
        self._scratch = scratch
        self._encrypted = encrypted
        self._file: ScratchFile | None = None
        self._runs: list[_SortedRun] = []
        self._rows: dict[bytes, BlockRow] = {}
        self._run_began_at = 0  # the value of `size` when the current run began
        self._merge_bytes = 0

    async def add(self, rows: Sequence[BlockRow], steps: JobSteps) -> None:
        """Add a few rows."""
        for row in rows:
            self._rows[row[0]] = row
            self.size += len(row[0]) + len(row[2])
        if len(self._rows) >= RUN_ROWS or self.size - self._run_began_at >= RUN_BYTES:
            await self._end_run(steps)

    async def pages(self, steps: JobSteps) -> AsyncIterator[list[BlockRow]]:
        """Yield all rows in order, in lists that are never empty. Call it once. Raises OSError."""
        runs = [*self._runs, _SortedRun(self._take_sorted())]
        self._runs = []
        while runs := [run for run in runs if run.rows or run.chunks]:
            await self._refill(runs, steps)
            yield _take_lowest(runs)

    async def discard(self) -> None:
        """Free the temporary file without delaying the event loop."""
        if self._file is not None:
            await self._file.discard()

    def close(self) -> None:
        """Free the temporary file at once."""
        if self._file is not None:
            self._file.close()

    def _take_sorted(self) -> list[BlockRow]:
        rows, self._rows = self._rows, {}
        return [rows[key] for key in sorted(rows)]

    async def _end_run(self, steps: JobSteps) -> None:
        """Move the rows from memory to the file. If that is not possible, keep them and become full."""
        self._run_began_at = self.size
        await steps.rest()
        run = _SortedRun(self._take_sorted())
        self._runs.append(run)
        if self._scratch is None:
            self.is_full = True
            return
        self._file = self._file or ScratchFile(self._scratch, encrypted=self._encrypted)
        chunks, extents = list(_chunks(run.rows)), []
        try:
            for at in range(0, len(chunks), CHUNKS_PER_STEP):
                await steps.rest()
                extents += await self._file.append(list(map(encode_rows, chunks[at : at + CHUNKS_PER_STEP])))
                steps.begin()
        except OSError as error:
            self._scratch.note_failure(error)
            self.is_full = True
            return
        run.rows, run.chunks = [], deque(extents)
        self._merge_bytes += max(extent.length for extent in extents)
        self.is_full |= self._merge_bytes >= MERGE_BYTES_MAX or len(self._runs) >= RUNS_MAX

    async def _refill(self, runs: Sequence[_SortedRun], steps: JobSteps) -> None:
        """Give each run at least one row. Every read takes several chunks, which go to the runs that end soonest."""
        while not all(run.rows for run in runs):
            assert self._file is not None
            unread = [run for run in runs if run.chunks and len(run.rows) <= run.chunk_rows]
            wanted = nsmallest(CHUNKS_PER_STEP, unread, key=lambda run: run.rows[-1][0] if run.rows else b"")
            await steps.rest()
            found = await self._file.read([run.chunks.popleft() for run in wanted])
            steps.begin()
            for run, rows in zip(wanted, map(decode_rows, found), strict=True):
                run.rows += rows
                run.chunk_rows = len(rows)


@asynccontextmanager
async def discarding(sorter: Sorter) -> AsyncIterator[Sorter]:
    """Provide the sorter, and free its file afterwards."""
    try:
        yield sorter
        await sorter.discard()
    finally:
        sorter.close()


def _chunks(rows: list[BlockRow]) -> Iterator[list[BlockRow]]:
    start, size = 0, 0
    for end, row in enumerate(rows, 1):
        size += len(row[2])
        if size >= CHUNK_BYTES or end - start >= CHUNK_ROWS or end == len(rows):
            yield rows[start:end]
            start, size = end, 0


def _take_lowest(runs: Sequence[_SortedRun]) -> list[BlockRow]:
    """Remove and return the rows that no row of a later chunk can precede. Later runs replace earlier ones' rows."""
    each_max = max(RUN_PAGE_ROWS_MIN, PAGE_ROWS // len(runs))
    # Each run offers up to `each_max` rows. Up to the lowest of their last keys, all rows are in memory.
    bound = min(run.rows[min(each_max, len(run.rows)) - 1][0] for run in runs)
    taken: dict[bytes, BlockRow] = {}
    for run in runs:
        if run.rows[0][0] <= bound:
            count = bisect_right(run.rows, bound, key=_key)
            for row in run.rows[:count]:
                taken[row[0]] = row
            del run.rows[:count]
    return [taken[key] for key in sorted(taken)]
