"""Copies a live table's items to the archive in key order, which splits do not change.

The copy is a *snapshot*, from which backups and past times are restored. table_archiver.py advances it in steps. Each
reads from the partitions' leaders and uploads one *run*, an object of sorted rows.

A damaged store may hide items. So what a leader has sent counts only once that leader has verified the same file in
the same term. Otherwise the copy goes back and reads it again.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from msgspec.structs import astuple

from trizone.autoadmin.archive.context import ArchiverContext
from trizone.autoadmin.archive.partitions import read_items
from trizone.autoadmin.archive.writer import TableWriter
from trizone.cluster.archive import manifest as manifests
from trizone.cluster.archive.encoding import RunBuilder, row_count
from trizone.cluster.archive.manifest import Run, TableSnapshot, with_snapshot
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.requests.sources import more_rounds
from trizone.cluster.runtime.pace import JobSteps

VERIFY_STEP_BYTES: Final = 96 << 10
"""One full step of a verification counts as a read of this size."""
AWAITED_STEP_S: Final = 1.0
"""A step that a request waits for ends after this time. A whole run from a slow disk could outlast that request."""


class _Unverified(NamedTuple):
    """The items from `start` on, which one source has sent."""

    source: tuple[int, int, bytes]
    """The partition, its leader's term, and the name of its store's file, which an older node does not give."""
    start: bytes
    size: int = 0
    items: int = 0
    is_due: bool = False
    """Whether the next request asks the leader to verify its store."""


class SnapshotCopy:
    """One snapshot in progress. A failed step can be repeated."""

    def __init__(self, writer: TableWriter, context: ArchiverContext) -> None:
        self._writer = writer
        self._calls = context.calls
        self._pace = context.pace_backup
        self._share = context.share
        self._rounds = 1  # about how many verifications each partition gets
        # The snapshot's start time. The saved manifest has the table's changes from `origin` up to `through`.
        self._first = writer.saved.through if writer.saved.is_current else writer.saved.origin
        self._position = ALL_KEYS.low
        self._unverified: _Unverified | None = None
        self._starts: list[bytes] = []  # the key at which each run begins
        self.runs: list[Run] = []

    @property
    def is_read(self) -> bool:
        """Whether all items are uploaded and verified."""
        return self._position >= ALL_KEYS.high and self._unverified is None

    async def step(self, is_awaited: Callable[[], bool]) -> None:
        """Read about one run of items and upload it. Raises ApiError and ObjectStoreError.

        Each request either reads a page of items or, once that is due, advances the leader's verification. The run
        is cut short if it takes long while `is_awaited()`.
        """
        builder = RunBuilder()
        # Progress stays in these two variables until the upload has succeeded.
        start = self._position
        unverified = self._unverified
        checked = 0  # the cost of this step's verifications, in bytes
        # Limits this task's share of the CPU: `rest` pauses for the work since `begin`, which is called after waits.
        steps = JobSteps(self._share)
        clock = self._share.clock
        began = clock.boottime()
        while (start < ALL_KEYS.high or unverified) and max(builder.raw_size, checked) < manifests.RUN_BYTES:
            verifies = unverified is not None and unverified.is_due
            at = unverified.start if unverified and verifies else start
            page = await read_items(self._calls, self._writer.folder.table, at, verifies=verifies)
            steps.begin()
            reply = page.reply.statistics
            found = reply.archive
            source = page.partition.id, found.epoch, found.source
            unverified = unverified or _Unverified(source, start)
            if unverified.source != source:  # a split, a new leader or another file
                self._go_back_to(unverified.start)
                self._rounds = more_rounds(self._rounds)
                return
            if found.verifying:  # the leader has not finished its verification
                cost = self._share.step_size(VERIFY_STEP_BYTES)
                checked += cost
                await self._pace(cost, busy=found.busy)
                steps.begin()
            elif verifies:  # the store is intact
                unverified = None
            else:
                if found.last_key:  # the page is not empty
                    builder.add(found.rows, start, found.last_key)
                    await steps.rest()
                    await self._pace(len(found.rows), busy=found.busy)
                    steps.begin()
                start = page.rest.low if page.rest else ALL_KEYS.high
                size = unverified.size + len(found.rows)
                items = unverified.items + row_count(found.rows)
                # Verify at the partition's end, or after 1 / `_rounds` of its items. That share is not taken in bytes,
                # because the rows of small items add up to many times the partition's reported size.
                has_full_round = size >= manifests.RUN_BYTES and items > reply.items / self._rounds
                is_due = has_full_round or start >= page.partition.high
                unverified = unverified._replace(size=size, items=items, is_due=is_due)
            if clock.boottime() - began >= AWAITED_STEP_S and is_awaited():
                break
        if builder.raw_size:
            self.runs.append(await self._writer.put_run(builder))
            self._starts.append(self._position)
        self._position = start
        self._unverified = unverified

    def _go_back_to(self, key: bytes) -> None:
        """Forget the runs with items from this key on. The sweep deletes their objects."""
        key = min(key, self._unverified.start) if self._unverified else key
        while self._position > key and self.runs:
            self._position = self._starts.pop()
            self.runs.pop()
        self._position = min(self._position, key)
        self._unverified = None

    async def finish(self) -> None:
        """Add the snapshot to the manifest. The table's changes must have been flushed after the last step."""
        listed = await self._writer.put_list(self.runs, self._first, self._writer.saved.through)
        await self._writer.save(with_snapshot(self._writer.saved, TableSnapshot(*astuple(listed))))
