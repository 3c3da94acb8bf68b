"""Reads from the archive a table's items at a past time, or its net changes in a period, in key order.

Restores, exports and the verification of backups use it. The archive stores a table as *runs*, immutable objects of
sorted rows with an index of their blocks. Some runs form a snapshot, and the others hold changes. To *fold* an item's
changes is to reduce them to one row, which then overrides the item's row in the snapshot.

It folds the changes of one range of keys at a time, so memory holds only that range and the runs' indexes.

Times are milliseconds since the epoch. A parameter `keys` is a range of row keys, but the `keys` of a manifest or of
`Contents` are the table's encryption keys.
"""

from bisect import bisect_left, bisect_right
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Iterator, Sequence
from functools import partial
from heapq import heappop, heappush
from operator import attrgetter
from typing import Final, NamedTuple

from trizone.cluster.archive.encoding import (
    CHANGES,
    ITEMS,
    ArchiveDamagedError,
    Block,
    ChangeRow,
    ItemRow,
    last_key_of,
)
from trizone.cluster.archive.folder import NotArchivedError, TableFolder, in_order
from trizone.cluster.archive.manifest import Contents, Run
from trizone.cluster.archive.periods import Period
from trizone.cluster.archive.records import ArchivedPeriod
from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.key_range import KeyRange
from trizone.dynamo import codec
from trizone.dynamo.keys import next_key

RANGE_BYTES = 16 << 20
"""About how many bytes of changes, before compression, are folded at a time, unless many runs overlap (`_ranges`)."""
RANGE_BYTES_MAX = 128 << 20
PAGE_BYTES: Final = 256 << 10
PAGE_ROWS = 500
"""A page ends at this many records or at `PAGE_BYTES`, whichever comes first."""
RUNS_AHEAD: Final = 4
"""How many of a snapshot's runs a tally fetches at once."""
_BEFORE: Final = 2
_AFTER: Final = 3
"""The places of the stored item before and after a change in a `ChangeRow`, which is (key, time, before, after)."""

type _ChangesByKey = dict[bytes, ChangeRow]


class PastItem(NamedTuple):
    """An item's row key, its size in DynamoDB's bytes and its canonical JSON."""

    key: bytes
    size: int
    body: bytes


class NetChange(NamedTuple):
    """An item before and after a period, and the time of its last change. An absent image is empty."""

    key: bytes
    size: int
    time: int
    old: bytes
    new: bytes


class Tally(NamedTuple):
    """What the rows up to `last_key` add to a table's items and size, and the size of the images that were `read`."""

    last_key: bytes
    items: int
    size: int
    read: int


async def items_of(folder: TableFolder, source: ArchivedPeriod, keys: KeyRange) -> AsyncGenerator[list[PastItem]]:
    """Yield pages of the items in `keys` as of the end of the period of `source`. Raises as `items_at` does.

    This is `items_at` with the choice of runs and with recovery from damage. After a damaged or missing object, it
    reads the manifest again, because the run may have been merged into another meanwhile, and takes an earlier snapshot
    if that helps. It resumes behind the last page, and gives up when the same object fails twice.
    """
    damaged: set[str] = set()
    while True:
        contents = await folder.contents(source, damaged)
        try:
            async for page in items_at(folder, contents, keys):
                keys = KeyRange(next_key(page[-1].key), keys.high)  # where the next attempt would resume
                yield page
        except ArchiveDamagedError as error:
            if error.name in damaged:
                raise
            damaged.add(error.name)
        else:
            return


async def items_at(folder: TableFolder, contents: Contents, keys: KeyRange) -> AsyncGenerator[list[PastItem]]:
    """Yield pages of the items in `keys` as of `contents.time`, from exactly the runs that `contents` names.

    `contents.period` spans the changes to fold: those between the snapshot and that time, and those made while the
    snapshot was read. Raises ObjectStoreError and CorruptItem.
    """
    async for rows in _rows_at(folder, contents, keys, 1):
        for page in _pages(_items(rows)):
            yield page


async def tally_items(folder: TableFolder, contents: Contents, keys: KeyRange) -> AsyncGenerator[Tally]:
    """Verify the items that `items_at` would yield, and yield their totals. Raises likewise."""
    async for rows in _rows_at(folder, contents, keys, RUNS_AHEAD):
        items, size = codec.verified_totals(rows)
        yield Tally(rows[-1][0], items, size, size)


async def tally_changes(
    folder: TableFolder, contents: Contents, period: Period, keys: KeyRange
) -> AsyncGenerator[Tally]:
    """Verify the changes of a period, and yield what they add to the totals. Raises as `items_at` does.

    It reads every run of `contents` that ends in the period or later.
    """
    runs, cipher = [run for run in contents.changes if run.last >= period.first], await folder.cipher(contents.keys)
    async for _, changes in _folded_changes(folder, cipher, runs, period, keys, _first_before_last_after):
        for page in _slices(sorted(changes)):
            old_items, old_size = codec.verified_totals([(key, changes[key][_BEFORE]) for key in page])
            items, size = codec.verified_totals([(key, changes[key][_AFTER]) for key in page])
            yield Tally(page[-1], items - old_items, size - old_size, size + old_size)


async def _rows_at(
    folder: TableFolder, contents: Contents, keys: KeyRange, runs_ahead: int
) -> AsyncIterator[list[ItemRow]]:
    """Yield the stored rows as of `contents.time`, also those of absent items, in lists that are never empty."""
    runs, fold = contents.snapshot, partial(state_at, contents.time)
    cipher = await folder.cipher(contents.keys)
    async for part, changes in _folded_changes(folder, cipher, contents.changes, contents.period, keys, fold):
        changed_keys, merged_count = sorted(changes), 0
        async for rows in _snapshot_rows(folder, cipher, runs, part, runs_ahead):
            end = bisect_right(changed_keys, rows[-1][0])
            changed = {key: changes[key][_AFTER] for key in changed_keys[merged_count:end]}
            merged_count = end
            yield sorted((dict(rows) | changed).items()) if changed else rows
        for page in _slices(changed_keys[merged_count:]):  # they lie behind the snapshot's last row in this range
            yield [(key, changes[key][_AFTER]) for key in page]


def _slices(keys: list[bytes]) -> Iterator[list[bytes]]:
    return (keys[start : start + PAGE_ROWS] for start in range(0, len(keys), PAGE_ROWS))


def state_at(time: int, known: ChangeRow | None, change: ChangeRow) -> ChangeRow:
    """Fold the item's next `change` into `known`, the result so far, to get a row that ends with its state at `time`.

    The last change up to `time` decides. If there is none, the first later change is undone, because the snapshot may
    have been read after it.
    """
    key, changed_at, before, after = change
    return (key, changed_at, b"", after) if changed_at <= time else known or (key, changed_at, b"", before)


async def changes_in(folder: TableFolder, period: Period, keys: KeyRange) -> AsyncIterator[list[NetChange]]:
    """Yield pages of the items in `keys` that differ between the two ends of the period.

    Raises NotArchivedError if the archive does not cover the period, and otherwise as `items_at` does.
    """
    manifest = await folder.manifest()
    if not manifest.covers(period):
        raise NotArchivedError
    period = Period(period.first + 1, period.last)  # a change at the first instant belongs to the starting state
    runs, cipher = await folder.change_runs(manifest, period), await folder.cipher(manifest.keys)
    async for _, changes in _folded_changes(folder, cipher, runs, period, keys, _first_before_last_after):
        for page in _pages(_net_changes(changes)):
            yield page


def _first_before_last_after(known: ChangeRow | None, change: ChangeRow) -> ChangeRow:
    """Fold two changes of an item into one, from the state before the first to the state after the second."""
    return change if known is None else (change[0], change[1], known[_BEFORE], change[_AFTER])


def _net_changes(changes: _ChangesByKey) -> Iterator[NetChange]:
    """Yield the folded changes in key order, verified and decoded, skipping items that ended as they began."""
    for key in sorted(changes):
        _, time, before, after = changes[key]
        # `before` is empty for a new item. `after` never is: a delete leaves a tombstone, a header without a body.
        (old_size, old), (new_size, new) = codec.opened(key, before) if before else (0, b""), codec.opened(key, after)
        if old != new:
            yield NetChange(key, old_size + new_size, time, old, new)


def _items(rows: Iterable[ItemRow]) -> Iterator[PastItem]:
    """Verify and decode stored rows. A row without a body stands for an absent item, and is skipped."""
    return (PastItem(key, *codec.opened(key, stored)) for key, stored in rows if len(stored) > codec.HEADER_SIZE)


def _pages[Record: (PastItem, NetChange)](records: Iterable[Record]) -> Iterator[list[Record]]:
    page, size = [], 0
    for record in records:
        page.append(record)
        size += record.size
        if size >= PAGE_BYTES or len(page) >= PAGE_ROWS:
            yield page
            page, size = [], 0
    if page:
        yield page


async def _snapshot_rows(
    folder: TableFolder, cipher: TableCipher | None, runs: Sequence[Run], keys: KeyRange, runs_ahead: int
) -> AsyncIterator[list[ItemRow]]:
    """Yield the snapshot's rows within `keys`, in order and in lists that are never empty."""

    async def fetch(run: Run) -> AsyncIterator[list[ItemRow]]:
        return await folder.fetch_rows(run, _overlapping(await folder.index(run, cipher), keys), ITEMS, cipher)

    first, last = (bisect_left(runs, key, key=partial(last_key_of, cipher=cipher)) for key in (keys.low, keys.high))
    async for blocks in in_order([partial(fetch, run) for run in runs[first : last + 1]], runs_ahead):
        async for rows in blocks:
            is_inside = rows and keys.low <= rows[0][0] and rows[-1][0] < keys.high
            if inside := rows if is_inside else [row for row in rows if keys.low <= row[0] < keys.high]:
                yield inside


async def _folded_changes(
    folder: TableFolder,
    cipher: TableCipher | None,
    runs: Sequence[Run],
    period: Period,
    keys: KeyRange,
    fold: Callable[[ChangeRow | None, ChangeRow], ChangeRow],
) -> AsyncIterator[tuple[KeyRange, _ChangesByKey]]:
    """Yield consecutive ranges that make up `keys`, each with one folded row per item that changed in the period.

    `fold` needs an item's changes in the order in which they were made, so `runs` must be oldest first.
    """

    async def rows_of(run: Run, blocks: list[Block]) -> list[ChangeRow]:
        return [row async for rows in folder.rows(run, blocks, CHANGES, cipher) for row in rows]

    indexes = [index async for index in in_order([partial(folder.index, run, cipher) for run in runs])]
    for part in _ranges([block for index in indexes for block in _overlapping(index, keys)], keys):
        folded: _ChangesByKey = {}
        wanted = zip(runs, (_overlapping(index, part) for index in indexes), strict=True)
        async for rows in in_order([partial(rows_of, run, blocks) for run, blocks in wanted if blocks]):
            for row in rows:
                if period.first <= row[1] <= period.last and part.low <= row[0] < part.high:
                    folded[row[0]] = fold(folded.get(row[0]), row)
        yield part, folded


def _ranges(blocks: list[Block], keys: KeyRange) -> Iterator[KeyRange]:
    """Cut `keys` so that the blocks that begin in one range have about `RANGE_BYTES`, or more if many cross its end.

    The next range reads those blocks again. With random keys they are one of every run, so ranges of a fixed size would
    cost the square of the changes. A range therefore holds twice their bytes, up to `RANGE_BYTES_MAX`.
    """
    low, size, crossing_size = keys.low, 0, 0
    crossing: list[tuple[bytes, int]] = []  # a heap of the last keys and sizes
    for block in sorted(blocks):
        while crossing and crossing[0][0] < block.first_key:
            crossing_size -= heappop(crossing)[1]
        if size >= min(max(RANGE_BYTES, 2 * crossing_size), RANGE_BYTES_MAX) and block.first_key > low:
            yield KeyRange(low, block.first_key)
            low, size = block.first_key, 0
        heappush(crossing, (block.last_key, block.raw_size))
        size, crossing_size = size + block.raw_size, crossing_size + block.raw_size
    yield KeyRange(low, keys.high)


def _overlapping(index: list[Block], keys: KeyRange) -> list[Block]:
    """Return the blocks of a run's index that may hold keys of the range."""
    first = bisect_left(index, keys.low, key=attrgetter("last_key"))
    return index[first : bisect_left(index, keys.high, key=attrgetter("first_key"))]
