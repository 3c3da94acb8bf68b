"""Serves eventually consistent reads from the past, while an injected fault asks for a lag.

Each write to a store first saves the rows that it replaces. A read sees the store with the writes of the last `lag`
seconds undone. Replication, conditions and strongly consistent reads are not affected.
"""

import heapq
from collections import deque
from collections.abc import Callable, Generator
from contextlib import closing
from itertools import islice
from operator import itemgetter
from typing import Final

from trizone.dynamo import codec
from trizone.dynamo.table import Table
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.encrypted_rows import ItemPage
from trizone.storagenode.storage.store import StoreRows, WriteBatch

HISTORY_BYTES_MAX: Final = 32 << 20
"""Per replica. Beyond it, the oldest writes become visible early."""
ROW_OVERHEAD_BYTES: Final = 1_000


class RowHistory:
    """The replaced rows of one store, and the view of the store before they were replaced."""

    def __init__(self, store: StoreRows) -> None:
        self._store = store
        self._order: deque[tuple[float, bytes, int]] = deque()  # (time of the write, whole key, bytes held)
        self._before: dict[bytes, deque[bytes | None]] = {}  # by whole key, oldest first; None: no row
        self._bytes = 0

    def record(self, batch: WriteBatch, now: float) -> None:
        """Save the rows that `batch` is about to replace."""
        # A row's whole key in the store begins with a prefix: that of the items (index 0), or of the local indexes.
        for prefix, keys in ((layout.row_prefix(0), batch.items), (layout.LOCAL_INDEX, batch.index_entries)):
            for key in (prefix + each for each in keys):
                row = self._store.row(key)
                size = ROW_OVERHEAD_BYTES + len(key) + len(row or b"")
                self._before.setdefault(key, deque()).append(row)
                self._order.append((now, key, size))
                self._bytes += size

    def advance(self, moment: float) -> None:
        """Make the writes up to `moment` visible. A batch appears as a whole, so local indexes match their items."""
        while self._order and (self._order[0][0] <= moment or self._bytes > HISTORY_BYTES_MAX):
            written, key, size = self._order.popleft()
            moment = max(moment, written)  # if memory forced this row out, the rest of its batch follows
            self._bytes -= size
            self._before[key].popleft()
            if not self._before[key]:
                del self._before[key]

    def get(self, key: bytes) -> bytes | None:
        """Return an item's stored bytes from before the hidden writes, or None if it did not exist."""
        versions = self._before.get(layout.row_prefix(0) + key)
        return versions[0] if versions else self._store.get(key)

    def scan(
        self, start: bytes, end: bytes, *, reverse: bool = False, index: int = 0
    ) -> Generator[tuple[bytes, bytes]]:
        """Yield a range of items, or of a local index's entries, as they were before the hidden writes."""
        (low, high), skipped = layout.row_range(start, end, index), len(layout.row_prefix(index))
        old = {key[skipped:]: versions[0] for key, versions in self._before.items() if low <= key < high}
        restored = sorted(((key, row) for key, row in old.items() if row is not None), reverse=reverse)
        with closing(self._store.scan(start, end, reverse=reverse, index=index)) as rows:
            unchanged = (row for row in rows if row[0] not in old)
            yield from heapq.merge(unchanged, restored, key=itemgetter(0), reverse=reverse)

    def read_page(self, low: bytes, high: bytes, rows_max: int, size_max: int, *, reverse: bool) -> ItemPage:
        """Return what a store's `read_page` would have before the hidden writes. Raises CorruptItem."""
        index = layout.index_number(low) or 0
        prefix = layout.row_prefix(index)
        end = high.removeprefix(prefix) if high.startswith(prefix) else b""
        with closing(self.scan(low.removeprefix(prefix), end, reverse=reverse, index=index)) as rows:
            return codec.open_page(((prefix + key, row) for key, row in islice(rows, rows_max)), size_max)


class StaleReads:
    """The histories of a node's stores. Call `record` and `view` only while `active`."""

    def __init__(self) -> None:
        self.active = False
        self._window: Callable[[Table], tuple[float, float] | None] = lambda _: None
        self._histories: dict[StoreRows, RowHistory] = {}

    def begin(self, window: Callable[[Table], tuple[float, float] | None]) -> None:
        """Start the fault. `window` returns (the time that a table's reads see, now), or None if it has no lag."""
        self.active, self._window = True, window

    def end(self) -> None:
        """Make all writes visible."""
        self.active = False
        self._histories.clear()

    def forget(self, store: StoreRows) -> None:
        """Drop the history of a store whose content was replaced."""
        self._histories.pop(store, None)

    def record(self, store: StoreRows, schema: Table | None, batch: WriteBatch) -> None:
        """Save the rows that `batch` will replace, if the table has a lag. Call it before each write to a store."""
        if schema is None or (window := self._window(schema)) is None:
            self.forget(store)
            return
        history = self._histories.setdefault(store, RowHistory(store))
        history.record(batch, window[1])
        history.advance(window[0])

    def view(self, store: StoreRows, schema: Table | None) -> StoreRows | RowHistory:
        """The rows that an eventually consistent read sees now."""
        history = self._histories.get(store)
        if history is None or schema is None or (window := self._window(schema)) is None:
            return store
        history.advance(window[0])
        return history
