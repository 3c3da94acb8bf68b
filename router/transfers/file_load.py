"""Loads the objects under a prefix into a table, in the order of their keys and rows.

An import sorts its rows in *rounds*, and loads each round as blocks. A bulk put writes them as clients do.

Batches and operation ids depend only on the files. A worker that resumes at a checkpoint therefore repeats the same
writes with the same ids, and partitions skip those that they remember.

A round is as many rows as are sorted together; a *block* is a run of sorted rows that a partition stores at once. Only
an import's table is `loading`, that is, new and still closed to clients. `JobSteps` divides the work into *steps* with
rests between them, to leave the router time for clients; `begin` keeps a wait from counting as work.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from trizone.api.bulk_put import BulkWrite, put_of
from trizone.cluster.blocks.sorter import Sorter
from trizone.cluster.objects.store import ObjectInfo, ObjectStore
from trizone.cluster.runtime.pace import JobSteps
from trizone.cluster.runtime.tasks import read_ahead
from trizone.dynamo.capacity import write_units
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.indexes import projection_of
from trizone.dynamo.table import Table
from trizone.dynamo.values import load
from trizone.formats.bookmarks import Bookmark
from trizone.formats.reader import missing_library
from trizone.formats.rows import FileRow, ReadOptions
from trizone.formats.streams import COMPRESSED_SUFFIXES
from trizone.router.jobs.bulk_writes import nth_operation_id, write_all
from trizone.router.jobs.new_table import IndexPace, begin_round, loads_blocks
from trizone.router.jobs.run import JobFailedError, JobRun
from trizone.router.transfers.object_rows import ObjectRows
from trizone.router.transfers.transfer import Transfer, TransferCounts

OBJECTS_MAX: Final = 50_000
"""DynamoDB's quota."""
BATCH_ROWS = 600
BATCH_BYTES: Final = 768 << 10
STEP_ROWS, STEP_BYTES = 96, 96 << 10
"""So much is parsed and checked in one step."""
FIRST_ROUND_S = 0.2
"""Later rounds read for as long as all before them, if the sorter allows. So an interruption loses about half of
the work at most, and a round's rows are dense among those that the stores have."""
ROUNDS_MIN, RESUMED_ROUNDS_MIN, ROUND_BYTES_MIN = 20, 100, 32 << 20
"""A round also ends after such a share of the files, if it has so many bytes. That bounds the loss in a large import.

Each round rewrites pages all over the stores, so only an import that has been interrupted takes the smaller ones.
"""
MESSAGE_LENGTH_MAX: Final = 1_000


class LoadPosition(msgspec.Struct, frozen=True, omit_defaults=True):
    """A checkpoint: the first `rows` of the object `key` are done, and all objects before it."""

    key: str = ""
    etag: str = ""
    rows: int = 0
    finished: bool = False
    before: TransferCounts | None = None
    """The counts before the object `key`. Releases up to 0.5.0 did not store them."""
    bookmark: Bookmark | None = None
    """Where parsing resumes in that object. Without one, its first `rows` are parsed again and dropped."""


class BadRow(NamedTuple):
    """A row that was not written. `item_index` counts the object's rows from 0."""

    key: str
    item_index: int
    line: int
    message: str


@dataclass
class _Batch:
    """Consecutive rows. `origins` has each write's object key, row index and line; `length` is the items' bytes."""

    table: Table
    writes: list[BulkWrite] = field(default_factory=list)
    origins: list[tuple[str, int, int]] = field(default_factory=list)
    bad: list[BadRow] = field(default_factory=list)
    rows: int = 0
    length: int = 0
    expansion: int = 0
    """What decompression has added to the objects that end in this batch."""

    def add(self, key: str, index: int, row: FileRow, first_id: int) -> int:
        """Add a row as a write or as a bad row. Return the length of its item, or 0 if it is bad."""
        self.rows += 1
        try:
            write = None if row.error else put_of(self.table, row.item)
        except ApiError as error:
            write, row.error = None, error.message or error.type
        if write is None:
            self.bad.append(BadRow(key, index, row.line, row.error[:MESSAGE_LENGTH_MAX]))
            return 0
        write.operation_id = nth_operation_id(first_id, index)
        self.writes.append(write)
        self.origins.append((key, index, row.line))
        self.length += len(write.item)
        return len(write.item)


class _LoadProgress(NamedTuple):
    """A checkpoint, and the counts of the rows before it."""

    position: LoadPosition
    counts: TransferCounts

    def rewound(self) -> _LoadProgress:
        """Return the progress at the start of the checkpoint's object."""
        before = self.position.before
        if before is None:  # only the number of that object's rows is known
            items = self.counts.items - self.position.rows
            before = replace(self.counts, items=items) if items else TransferCounts()
        return _LoadProgress(LoadPosition(self.position.key, before=before), replace(before, total=self.counts.total))


class _Round(NamedTuple):
    """Sorted rows, and the progress once they are stored."""

    sorter: Sorter
    progress: _LoadProgress


def _with_vector_bytes(counts: TransferCounts, table: Table, written: Sequence[BulkWrite]) -> TransferCounts:
    """Add the sizes of the written items' entries in vector indexes to the counts.

    Only a bulk put reports them, so an import does not work them out.
    """
    if table.loading or not table.vector_indexes:
        return counts
    sizes, projections = Counter(counts.vector_bytes), [projection_of(table, each) for each in table.vector_indexes]
    for write in written:
        item = load(write.item)
        for projection in projections:
            if entry := projection.entry(write.key, item, write.item, write.size):
                sizes[projection.index.name] += entry.size
    return replace(counts, vector_bytes=dict(sizes))


def position_of(run: JobRun) -> LoadPosition:
    """Where the job resumes."""
    return msgspec.json.decode(run.checkpoint or b"{}", type=LoadPosition)


async def list_objects(store: ObjectStore, prefix: str) -> list[ObjectInfo]:
    """The objects that have or should have content, sorted. Raises ObjectStoreError and JobFailedError."""
    objects = []
    async for each in store.list(prefix):
        if each.size or each.key.endswith(COMPRESSED_SUFFIXES):  # an empty one of those is cut off
            objects.append(each)
        if len(objects) > OBJECTS_MAX:
            raise JobFailedError("LimitExceeded", f"The prefix matches more than {OBJECTS_MAX} objects")
    return sorted(objects)


@dataclass(frozen=True)
class FileLoad:
    """The load of a job. `report` gets each batch's bad rows, with the counts before that batch."""

    run: JobRun
    store: ObjectStore
    objects: Sequence[ObjectInfo]
    options: ReadOptions
    report: Callable[[TransferCounts, list[BadRow]], Awaitable[None]]
    units_per_second: int = 0

    async def load(self) -> None:
        """Write all rows after the checkpoint, and keep the counts in the job's details."""
        if advice := missing_library(self.options.format):  # another router may have started the job
            raise JobFailedError("InternalServerError", advice)
        total = sum(each.size for each in self.objects)
        counts = replace(self.run.job.details(Transfer).counts, total=total)
        start = position_of(self.run)
        progress = _LoadProgress(start, counts)
        if any(each.key == start.key and each.etag != start.etag for each in self.objects):
            progress = progress.rewound()  # the object has changed, or was copied with another time
        if loads_blocks(self.run):
            await self._load_blocks(progress)
        else:
            await self._load_writes(progress)

    async def _load_blocks(self, start: _LoadProgress) -> None:
        """Store one round while the next is read."""
        steps = JobSteps(self.run.context.share)
        pace = IndexPace(self.run, steps)
        sorters: list[Sorter] = []
        try:
            async with read_ahead(self._rounds(start, sorters)) as rounds:
                async for sorter, progress in rounds:
                    loader = await begin_round(self.run)
                    steps.begin()
                    await loader.load(pace.pages(sorter.pages(steps)), steps, self._round_reporter(progress.counts))
                    self._advance(*progress)
                    await sorter.discard()
                    sorters.remove(sorter)
        except OSError as error:
            raise unavailable(f"The rows cannot be sorted: {error.strerror}") from error
        finally:
            for sorter in sorters:
                sorter.close()

    def _round_reporter(self, after: TransferCounts) -> Callable[[bytes, int], None]:
        """Return a function that reports a round's stored blocks as progress. The checkpoint moves only at its end."""
        before, stored = self.run.job.details(Transfer).counts, 0

        def report(_last_key: bytes, count: int) -> None:
            nonlocal stored
            stored += count
            gained = (after.read - before.read) * stored // max(stored, after.items - before.items)
            self.run.advance(before.read + gained, after.total or 0, self.run.checkpoint)

        return report

    async def _rounds(self, progress: _LoadProgress, sorters: list[Sorter]) -> AsyncIterator[_Round]:
        """Read, check and sort the rows after the checkpoint. Each new sorter is added to `sorters`."""
        context, steps = self.run.context, JobSteps(self.run.context.share)
        sorter, began = None, context.clock.boottime()
        ends_at = began + FIRST_ROUND_S
        read_before = progress.counts.read
        share = (progress.counts.total or 0) // (RESUMED_ROUNDS_MIN if read_before else ROUNDS_MIN)
        async for batch, position, read in self._batches(progress.position, steps):
            if sorter is None:
                sorter = Sorter(context.scratch, encrypted=batch.table.encryption is not None)
                sorters.append(sorter)
            await sorter.add([(write.key, write.size, write.item) for write in batch.writes], steps)
            progress = await self._count(batch, {}, progress, position, read)
            has_share = read - read_before >= share and sorter.size >= ROUND_BYTES_MIN
            if position.finished or sorter.is_full or has_share or context.clock.boottime() >= ends_at:
                yield _Round(sorter, progress)
                # The next round may take as long as all rounds so far.
                sorter, ends_at, read_before = None, 2 * context.clock.boottime() - began, read
                steps.begin()

    async def _load_writes(self, progress: _LoadProgress) -> None:
        """Write one batch while the next is read."""
        context = self.run.context
        due, steps = context.clock.boottime(), JobSteps(context.share)
        async with read_ahead(self._batches(progress.position, steps)) as batches:
            async for batch, position, read in batches:
                due = await self._pace(batch, due)
                rejected = await write_all(context, batch.table, batch.writes)
                progress = await self._count(batch, rejected, progress, position, read)
                self._advance(*progress)

    def _advance(self, position: LoadPosition, counts: TransferCounts) -> None:
        run = self.run
        run.job = run.job.with_details(replace(run.job.details(Transfer), counts=counts))
        run.advance(counts.read, counts.total or 0, msgspec.json.encode(position))

    async def _pace(self, batch: _Batch, due: float) -> float:
        """Wait until the rate limit allows the batch. Returns that time."""
        if not self.units_per_second:
            return due
        now = self.run.context.clock.boottime()
        due = max(now, due + sum(write_units(0, write.size) for write in batch.writes) / self.units_per_second)
        await asyncio.sleep(due - now)
        return due

    async def _count(
        self, batch: _Batch, rejected: dict[bytes, ApiError], progress: _LoadProgress, end: LoadPosition, read: int
    ) -> _LoadProgress:
        """Report the bad rows of a batch that reaches up to `end`, and return the progress after it."""
        pairs = list(zip(batch.writes, batch.origins, strict=True))
        bad = batch.bad + [BadRow(*at, rejected[write.key].message) for write, at in pairs if write.key in rejected]
        if bad:
            await self.report(progress.counts, sorted(bad))
        counts = replace(progress.counts, expansion=progress.counts.expansion + batch.expansion)
        before = progress.position.before
        if end.key != progress.position.key:  # the batch has begun another object
            earlier = [write for write, (key, _, _) in pairs if key != end.key and write.key not in rejected]
            before = self._added(counts, earlier, sum(row.key != end.key for row in bad))
        counts = self._added(counts, [write for write in batch.writes if write.key not in rejected], len(bad))
        return _LoadProgress(replace(end, before=before), replace(counts, read=read))

    def _added(self, counts: TransferCounts, written: Sequence[BulkWrite], errors: int) -> TransferCounts:
        """Return the counts with these items and this number of bad rows added."""
        counts = _with_vector_bytes(counts, self.run.context.table(self.run.job.table), written)
        size = counts.size + sum(write.size for write in written)
        return replace(counts, items=counts.items + len(written) + errors, errors=counts.errors + errors, size=size)

    async def _batches(self, start: LoadPosition, steps: JobSteps) -> AsyncIterator[tuple[_Batch, LoadPosition, int]]:
        """Yield each batch after the checkpoint, the position after it, and the bytes read so far."""
        arn = self.run.job.details(Transfer).arn
        table = self.run.context.table(self.run.job.table)
        batch, read = _Batch(table), sum(each.size for each in self.objects if each.key < start.key)
        step_rows = step_bytes = 0  # what is left of the step
        for info in (each for each in self.objects if each.key >= start.key):
            source = ObjectRows(self.store, info, steps)
            first_id = int.from_bytes(blake2b(msgspec.json.encode([arn, info]), digest_size=8).digest())
            passed = start if info.key == start.key else LoadPosition()
            async for index, row in source.rows(self.options, passed.rows, passed.bookmark):
                step_bytes -= batch.add(info.key, index, row, first_id) or STEP_BYTES  # a bad row may be large
                step_rows -= 1
                if step_rows <= 0 or step_bytes <= 0:
                    await steps.rest()
                    step_rows, step_bytes = steps.share.step_size(STEP_ROWS), steps.share.step_size(STEP_BYTES)
                if batch.rows >= BATCH_ROWS or batch.length >= BATCH_BYTES:
                    end = LoadPosition(info.key, info.etag, index + 1, bookmark=source.bookmark)
                    yield batch, end, read + source.consumed
                    batch = _Batch(table)
                    steps.begin()
            read += info.size
            batch.expansion += source.expansion(self.options)
        yield batch, LoadPosition(finished=True), read
