"""Copies a live table's items to the archive in key order, which splits do not change."""

from __future__ import annotations

from msgspec.structs import astuple

from trizone.autoadmin.archive.context import ArchiverContext
from trizone.autoadmin.archive.partitions import read_partition
from trizone.autoadmin.archive.writer import TableWriter
from trizone.cluster.archive import manifest as manifests
from trizone.cluster.archive.encoding import RunBuilder
from trizone.cluster.archive.manifest import Run, TableSnapshot, with_snapshot
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import unavailable
from trizone.dynamo.keys import next_key


class SnapshotCopy:
    """One snapshot in progress. A failed step can be repeated."""

    def __init__(self, writer: TableWriter, context: ArchiverContext) -> None:
        self._writer = writer
        self._calls = context.calls
        self._pace = context.pace
        self._first = writer.saved.through if writer.saved.is_current else writer.saved.origin
        self._position = ALL_KEYS.low
        self.runs: list[Run] = []

    @property
    def is_read(self) -> bool:
        """Whether all items are uploaded."""
        return self._position >= ALL_KEYS.high

    async def step(self) -> None:
        """Upload the next run. Raises ApiError and ObjectStoreError."""
        builder, start = RunBuilder(), self._position
        while start < ALL_KEYS.high and builder.raw_size < manifests.RUN_BYTES:
            try:
                partition = self._calls.topology.partition_for(self._writer.folder.table, start)
            except LookupError:
                raise unavailable("The table was deleted") from None
            found = (await read_partition(self._calls, partition, storage_pb2.ArchiveRead(items_from=start))).archive
            if found.last_key:
                builder.add(found.rows, start, found.last_key)
                await self._pace(len(found.rows), busy=found.busy)
            start = next_key(found.last_key) if found.more else partition.high
        if builder.raw_size:
            self.runs.append(await self._writer.put_run(builder))
        self._position = start

    async def finish(self) -> None:
        """Add the snapshot to the manifest. The table's changes must have been flushed after the last step."""
        listed = await self._writer.put_list(self.runs, self._first, self._writer.saved.through)
        await self._writer.save(with_snapshot(self._writer.saved, TableSnapshot(*astuple(listed))))
