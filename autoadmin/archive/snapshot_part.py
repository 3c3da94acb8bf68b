"""Copies one range of a table's keys to the archive in key order, which splits do not change.

Such a range is a *part* of a snapshot (snapshot.py). Each step reads from a partition's leader, and uploads one *run*,
an object of sorted rows.

Verifications serve nodes of release 0.7.0 (`trizone/cluster/requests/sources.py`). What such a leader has sent counts
only once it has verified the same file in the same term. Otherwise the part goes back and reads it again.
"""

from collections.abc import Awaitable, Callable
from typing import Final

import msgspec
from msgspec.structs import replace

from trizone.autoadmin.archive.context import ArchiverContext
from trizone.autoadmin.archive.partitions import read_items
from trizone.cluster.archive import manifest as manifests
from trizone.cluster.archive.encoding import RunBuilder, row_count
from trizone.cluster.archive.manifest import Run
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.requests.sources import CHECKED, more_rounds
from trizone.cluster.runtime.pace import JobSteps

VERIFY_STEP_BYTES: Final = 48 << 10
"""A step of a verification beside clients counts as a read of this size."""


class Unverified(msgspec.Struct, frozen=True):
    """The items from `start` on, which one source has sent."""

    source: tuple[int, int, bytes]
    """The partition, its leader's term, and the name of its store's file."""
    start: bytes
    size: int = 0
    items: int = 0
    is_due: bool = False
    """Whether the next request asks the leader to verify its store."""


class CopiedKeys(msgspec.Struct, frozen=True):
    """The keys from `low` to `position` are in `runs` runs. The first `verified_runs` end at `verified_to`."""

    low: bytes
    position: bytes
    verified_to: bytes
    runs: int = 0
    verified_runs: int = 0
    unverified: Unverified | None = None
    rounds: int = 1
    """About how many verifications each partition gets at least. Each lost source raises it."""

    @classmethod
    def at(cls, low: bytes) -> CopiedKeys:
        """Return that of a part that has read nothing."""
        return cls(low, low, low)

    def gone_back(self) -> CopiedKeys:
        """Return the progress without the runs that have unverified items."""
        rounds = more_rounds(self.rounds)
        return replace(self, position=self.verified_to, runs=self.verified_runs, unverified=None, rounds=rounds)

    def advanced(self, position: bytes, runs: int, unverified: Unverified | None) -> CopiedKeys:
        """Return the progress after a step, which has ended at `position` with so many runs in all."""
        after = replace(self, position=position, runs=runs, unverified=unverified)
        if unverified is None:
            return replace(after, verified_to=position, verified_runs=runs)
        if unverified.start >= self.position:  # the earlier steps' items have passed
            return replace(after, verified_to=self.position, verified_runs=self.runs)
        return after

    def has_full_round(self, unverified: Unverified, partition_items: int) -> bool:
        """Return whether to have these items verified before the partition's others are read.

        Their share is not taken in bytes, because the rows of small items add up to many times a partition's size.
        """
        return unverified.size >= manifests.RUN_BYTES and unverified.items > partition_items / self.rounds


class PartCopy:
    """The copying of the keys from `progress.low` to `high`, which is the end of a partition."""

    def __init__(
        self, table: int, context: ArchiverContext, progress: CopiedKeys, high: bytes, runs: list[Run]
    ) -> None:
        self.progress = progress
        self.high = high
        self.runs = runs
        self.seen: dict[KeyRange, int] = {}
        """The log position at which each partition was last read, by its keys."""
        self.is_verifying = False
        """Whether the last step has left a verification open at the leader."""
        self._table = table
        self._context = context

    @property
    def is_read(self) -> bool:
        """Whether all items are uploaded and verified."""
        return self.progress.verified_to >= self.high

    @property
    def next_key(self) -> bytes:
        """A key of the partition that the next request goes to."""
        unverified = self.progress.unverified
        return unverified.start if unverified else self.progress.position

    async def step(self, upload: Callable[[RunBuilder], Awaitable[Run]], node: int = 0) -> bool:
        """Read about one run of items from `node`, and upload it. Return False if the part had to go back instead.

        Each request either reads a page of items or, once that is due, advances the leader's verification. Raises
        ApiError and the errors of `upload`, and can then be repeated.
        """
        context, builder = self._context, RunBuilder()
        # Progress stays in these two variables until the upload has succeeded.
        start, unverified = self.progress.position, self.progress.unverified
        checked = 0  # the cost of this step's verifications, in bytes
        # Limits this task's share of the CPU: `rest` pauses for the work since `begin`, which is called after waits.
        steps = JobSteps(context.share)
        while (start < self.high or unverified) and max(builder.raw_size, checked) < manifests.RUN_BYTES:
            verifies = unverified is not None and unverified.is_due
            at = unverified.start if unverified and verifies else start
            began_at = context.clock.boottime()
            page = await read_items(context.calls, self._table, at, verifies=verifies)
            steps.begin()
            reply = page.reply.statistics
            found = reply.archive
            source = page.partition.id, found.epoch, found.source
            unverified = unverified or Unverified(source, start)
            if unverified.source != source:  # a split, a new leader or another file
                self.progress = self.progress.advanced(start, len(self.runs), unverified).gone_back()
                self.is_verifying = False
                del self.runs[self.progress.runs :]  # the sweep deletes their objects
                return False
            self.is_verifying = found.verifying
            if found.verifying:  # the leader has not finished its verification
                checked += VERIFY_STEP_BYTES
                request_s = context.clock.boottime() - began_at  # on a busy node, mostly waiting for disk and turn
                await context.pace_backup(VERIFY_STEP_BYTES, busy=found.busy, node=node, early_s=request_s)
            elif verifies:  # the store is intact
                unverified = None
            else:
                if found.last_key:  # the page is not empty
                    builder.add(found.rows, start, found.last_key)
                    await steps.rest()
                    await context.pace_backup(len(found.rows), busy=found.busy, node=node)
                self.seen[KeyRange(page.partition.low, page.partition.high)] = found.position
                start = page.rest.low if page.rest else ALL_KEYS.high
                if found.source == CHECKED:
                    unverified = None
                    continue
                size, items = unverified.size + len(found.rows), unverified.items + row_count(found.rows)
                unverified = replace(unverified, size=size, items=items)
                if start >= page.partition.high or self.progress.has_full_round(unverified, reply.items):
                    unverified = replace(unverified, is_due=True)
                    if builder.raw_size and page.partition.high >= self.high:
                        break  # if the upload fails, no verification stays open
        if builder.raw_size:
            self.runs.append(await upload(builder))
        self.progress = self.progress.advanced(start, len(self.runs), unverified)
        return True
