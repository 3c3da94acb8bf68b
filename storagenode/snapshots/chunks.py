"""Moves a store's copy into a snapshot file, chunk by chunk, and has the store's pages fetched ahead of the copy."""

from math import inf
from mmap import PAGESIZE
from typing import Final

from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.pace import Pace
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.row_sums import ALL
from trizone.storagenode.storage.snapshot_folder import SnapshotWriter
from trizone.storagenode.storage.snapshot_manifest import CHUNK_BYTES
from trizone.storagenode.storage.store import StoreBroken, StoreCopy

AHEAD_BYTES: Final = 2 * CHUNK_BYTES
"""The most that the rows of a chunk take before they are compressed."""
PAGED_LEAD_BYTES: Final = 4 << 20
"""More than LMDB and the pipe buffer of a paged copy."""


class ChunkCopier:
    """Writes one snapshot in stages, so that its rows can be verified while their pages are still in memory."""

    def __init__(
        self,
        hosted: HostedReplica,
        copy: StoreCopy,
        writer: SnapshotWriter,
        executor: BlockingExecutor,
        pace: Pace,
    ) -> None:
        self.error: StoreBroken | None = None
        """Why the copy has ended early. The verification goes on, to tell whether damage is the cause."""
        self._hosted = hosted
        self._copy = copy
        self._writer = writer
        self._executor = executor
        self._pace = pace
        self._has_ended = False
        self._copied_bytes = 0

    async def advance(self, rows: float = inf) -> None:
        """Go on until the copy has read so many rows, or has ended. Raises OSError and ReadInterrupted."""
        while not self._has_ended and self._copy.progress.rows < rows:
            await self._hosted.pages.fetch(self._hosted.store, self._expect_chunk)
            try:
                size = await self._executor.run(self._copy_chunk)
            except StoreBroken as error:
                self.error, size = error, 0
            self._has_ended = not size
            if size:
                await self._pace.take(size)

    def _expect_chunk(self, probe: RowProbe) -> None:
        if self._copy.progress.rows:  # until then its thread has not waited for us
            probe.expect_range(RowRange(self._copy.progress.last_key, ALL[1], AHEAD_BYTES, AHEAD_BYTES))

    def _copy_chunk(self) -> int:
        """Copy the next chunk, and return its size: 0 at the end. Blocks."""
        if self._copied_bytes and not self._copy.progress.rows and self._hosted.pages.is_cold:
            # A paged copy does not tell where it is. In a store in key order, it is as far as it has copied.
            first = (self._copied_bytes + PAGED_LEAD_BYTES) // PAGESIZE
            self._hosted.store.pages.read([range(first, first + CHUNK_BYTES // PAGESIZE)])
        chunk = self._copy.read(CHUNK_BYTES)
        self._copied_bytes += len(chunk)
        if chunk:
            self._writer.write(chunk)
        return len(chunk)
