"""Reads a partition's change rows in slices that keep the event loop responsive.

A *change row* is stored under the log position of its entry. It holds an item before and after a write, or is a
`Touch`, which lists the keys of existing items for a backfill. The feeds of indexes, regions and the archive read them.
"""

from contextlib import closing
from itertools import accumulate
from typing import Final, NamedTuple

from trizone.dynamo.change import ChangeRow, Touch, decode_change
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.lookups import RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows

SLICE_ITEMS: Final = 128
"""Changed or backfilled items in one slice: about 5 ms."""
SLICE_BYTES: Final = 512 << 10


class ChangeSlice(NamedTuple):
    """Change rows with their positions. With the earlier slices, they cover the log up to `through`."""

    rows: list[tuple[int, ChangeRow]]
    items: int
    through: int
    more: bool


def read_changes(store: StoreRows, after: int) -> ChangeSlice:
    """Return the next slice above a position. The rows of one position stay together. Raises CorruptItem."""
    found: list[tuple[int, ChangeRow]] = []
    items = size = 0
    with closing(store.rows(layout.change_key(after + 1), layout.prefix_end(layout.CHANGE))) as rows:
        for key, row in rows:
            position, _ = layout.change_place(key)
            # A full slice ends only once the position differs from that of the last row taken.
            if (items >= SLICE_ITEMS or size >= SLICE_BYTES) and position != found[-1][0]:
                return ChangeSlice(found, items, found[-1][0], True)
            change = decode_change(row)
            found.append((position, change))
            items += len(change.keys) if isinstance(change, Touch) else 1
            size += len(row)
    return ChangeSlice(found, items, store.applied().position, False)


def has_change(store: StoreRows, after: int, to: int) -> bool:
    """Whether there is a change row above one position and up to another."""
    with closing(store.rows(layout.change_key(after + 1), layout.change_key(to + 1))) as rows:
        return next(rows, None) is not None


def changes_reach(store: StoreRows, after: int, size: int) -> bool:
    """Whether the change rows above a position have at least so many bytes."""
    with closing(store.rows(layout.change_key(after + 1), layout.prefix_end(layout.CHANGE))) as rows:
        return any(total >= size for total in accumulate(len(key) + len(row) for key, row in rows))


def expect_changes(after: int, probe: RowProbe) -> None:
    """Tell the probe which rows `read_changes` will read."""
    low, high = layout.change_key(after + 1), layout.prefix_end(layout.CHANGE)
    probe.expect_range(RowRange(low, high, SLICE_ITEMS + 1, SLICE_BYTES))
