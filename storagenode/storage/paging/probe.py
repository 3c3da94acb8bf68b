"""Collects the rows that some work is about to use, and finds their missing pages round by round.

Work that knows its rows *expects* them. Other work is *rehearsed*: a function without side effects reads through the
probe as it would through the store. It sees only the rows that are in memory, its result is thrown away, and it is
run again once the others are fetched.
"""

import logging
from collections.abc import Callable, Generator, Iterable
from contextlib import closing
from typing import Final, cast

from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.paging.lookups import (
    EXTENT_PAGES_MAX,
    WALK_EXTENT_PAGES_MAX,
    Extent,
    RowAccess,
    RowLookup,
    RowRange,
    extents_of,
)
from trizone.storagenode.storage.paging.tree import VALUE_BYTES_MAX
from trizone.storagenode.storage.row_sums import RowWalk
from trizone.storagenode.storage.store import Applied, StoreRows, WriteBatch

LOOKUPS_AT_ONCE: Final = 64
"""The lookups of one round, which takes a few milliseconds."""
ROUNDS_MAX: Final = 64
"""The rounds after which some lookups, or a rehearsal, are given up, as when pages are evicted as fast as they come."""
REHEARSED_ROWS, REHEARSED_BYTES = 72, 256 << 10
"""A rehearsal's range is checked in such pieces, after its first row."""

type Forecast = Callable[["RowProbe"], object]
"""Tells a probe which rows some work will use. It changes nothing else, and may be called several times."""

_log = logging.getLogger(__name__)


class RowProbe:
    """The search for the pages of one forecast. Call `next_extents`, and read those, until it `is_done`."""

    def __init__(self, store: LmdbStore, forecast: Forecast) -> None:
        self.is_done = False
        self._store = store
        self._pages = store.pages
        self._forecast = forecast
        self._needs_forecast = True
        self._forecasts = self._rounds = 0
        self._expected: list[RowLookup] = []
        self._current: list[RowLookup] = []
        self._last_extents: list[Extent] = []
        self._extent_pages_max = EXTENT_PAGES_MAX

    def next_extents(self) -> list[Extent]:
        """Search for one round, and return the pages to read. There may be none although it is not done."""
        if not self._current:
            if not self._expected:
                self._run_forecast()
            self._current, self._expected = self._expected[:LOOKUPS_AT_ONCE], self._expected[LOOKUPS_AT_ONCE:]
            self._rounds = 0
        pages, self._current = self._pages.missing(self._current)
        extents = extents_of(pages, self._extent_pages_max)
        self._rounds += 1
        is_in_vain = (bool(extents) and extents == self._last_extents) or self._rounds > ROUNDS_MAX
        self._last_extents = extents
        has_more = self._current or self._expected or (self._needs_forecast and self._forecasts < ROUNDS_MAX)
        self.is_done = is_in_vain or not has_more
        return extents

    def _run_forecast(self) -> None:
        self._needs_forecast = False
        self._forecasts += 1
        try:
            self._forecast(self)
        except Exception as error:  # either an unseen row has caused it, or the work itself will meet it
            if not self._needs_forecast:
                _log.debug("a forecast of rows has failed", exc_info=error)

    def expect_rows(self, kind: bytes, keys: Iterable[bytes], access: RowAccess = RowAccess.READ) -> None:
        """Expect the use of rows of one kind, by the rest of their keys."""
        self._expected += [(kind + key, access) for key in keys]

    def expect_range(self, rows: RowRange) -> None:
        """Expect a read of a range."""
        self._expected.append(rows)

    def expect_items(self, start: bytes, rows: int, size: int, *, reads_around: bool = False) -> None:
        """Expect a slice of a scan over all items, from a row key on. The scan may look at one more."""
        self.expect_range(
            RowRange(*layout.row_range(start, b""), rows + 2, size + size // 4, reads_around=reads_around)
        )

    def expect_walk(self, walk: RowWalk, rows: int) -> None:
        """Expect the next slice of a walk."""
        self._extent_pages_max = WALK_EXTENT_PAGES_MAX
        self._expected += walk.lookups(rows)

    def expect_batch(self, batch: WriteBatch) -> None:
        """Expect a write, including the old rows that it deletes by the way."""
        for key, value in layout.rows(batch):
            self._expected.append((key, RowAccess.DELETE if value is None else RowAccess.WRITE))
        if position := batch.forget_operation_ids_before:
            self._expect_oldest(layout.operation_ids_key(position), layout.FORGOTTEN_ROWS_MAX)
        if position := batch.forget_changes_to:
            self._expect_oldest(layout.change_key(position + 1), layout.changes_to_forget(batch))

    def _expect_oldest(self, high: bytes, rows: int) -> None:
        """Expect the deletion of the first rows of a kind."""
        self._expected += [(high[:1], RowAccess.TRIM), RowRange(high[:1], high, rows, VALUE_BYTES_MAX)]

    @property
    def rehearsal(self) -> StoreRows:
        """What a rehearsal reads in place of the store. It has no method to write, nor to read in bulk."""
        return cast("StoreRows", _RowsInMemory(self._store, self, self._has_pages))

    def _has_pages(self, lookups: list[RowLookup]) -> bool:
        """Return whether a rehearsal may read these rows now. If not, they are fetched before it is run again."""
        for _ in range(ROUNDS_MAX):
            pages, lookups = self._pages.missing(lookups)
            if pages or not lookups:
                break
        self._expected += lookups
        self._needs_forecast |= bool(lookups)
        return not lookups


class _RowsInMemory:
    """A view of a store in which a row is absent, and a range ends, where a page is missing."""

    def __init__(self, store: LmdbStore, probe: RowProbe, has_pages: Callable[[list[RowLookup]], bool]) -> None:
        self.keys, self.encrypted = store.keys, store.encrypted
        self._store = store
        self._probe = probe
        self._has_pages = has_pages

    def applied(self) -> Applied:
        return self._store.applied()

    def row(self, key: bytes) -> bytes | None:
        return self._store.row(key) if self._has_pages([(key, RowAccess.READ)]) else None

    def get(self, key: bytes) -> bytes | None:
        return self.row(layout.ITEM + key)

    def meta(self, name: bytes) -> bytes | None:
        return self.row(layout.meta_key(name))

    def collection_size(self, hash_: bytes) -> int:
        """Return some size without a read, since no other row follows from it."""
        self._probe.expect_rows(layout.COLLECTION, [hash_])
        return 1 << 40

    def rows(self, low: bytes, high: bytes) -> Generator[tuple[bytes, bytes]]:
        return self._while_in_memory(self._store.rows(low, high), RowRange(low, high, 1, 1, goes_on=False), b"")

    def scan(
        self, start: bytes, end: bytes, *, reverse: bool = False, index: int = 0
    ) -> Generator[tuple[bytes, bytes]]:
        first = RowRange(*layout.row_range(start, end, index), 1, 1, reverse, goes_on=False)
        rows = self._store.scan(start, end, reverse=reverse, index=index)
        return self._while_in_memory(rows, first, layout.row_prefix(index))

    def _while_in_memory(
        self, rows: Generator[tuple[bytes, bytes]], piece: RowRange, prefix: bytes
    ) -> Generator[tuple[bytes, bytes]]:
        """Yield rows, whose keys lack `prefix`, and check each piece of their range before it is read."""
        with closing(rows):
            while self._has_pages([piece]):
                count = size = 0
                while count < piece.rows and size < piece.size:
                    if (row := next(rows, None)) is None:
                        return
                    yield row
                    last = prefix + row[0]
                    count += 1
                    size += len(row[1])
                low, high = (piece.low, last) if piece.reverse else (last + b"\0", piece.high)
                piece = piece._replace(low=low, high=high, rows=REHEARSED_ROWS, size=REHEARSED_BYTES)
