"""Reads from LMDB that prove which rows are absent.

A row's checksum says nothing about rows that a damaged page hides. So a read also verifies the row on each side of its
key or range, and looks both up from the tree's root to see that they lead to each other. A row with a damaged key is
then one of those two, and a damaged branch page gives different answers on the two paths.

A page that has lost whole rows, or holds an earlier version of itself, passes. The checksums over groups of rows
(`tallies.py`) and over the whole store (`row_sums.py`) reveal that.
"""

from collections.abc import Callable, Generator, Iterable
from itertools import islice
from typing import Any, Final

import lmdb

from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout

type Transaction = Any
"""LMDB's, or that of a `MemoryEnvironment`. LMDB's type hints do not say that its cursors give bytes."""
type Row = tuple[bytes, bytes]
"""(key, value). No real key is empty."""
type Verify = Callable[[bytes, bytes], None]
"""Checks a row by its checksum. Raises CorruptItem or StoreBroken."""

_NO_ROW: Final = (b"", b"")
_DISORDER: Final = "a damaged page hides rows, or has them out of order"


def require_absent(reading: Transaction, key: bytes, verify: Verify) -> None:
    """Prove that a key which LMDB did not find was never hidden from it."""
    below, above = _neighbours(reading, key)
    if above[0] == key:
        raise StoreBroken(_DISORDER)
    if below is not _NO_ROW:
        verify(*below)
    if above is not _NO_ROW:
        verify(*above)


def rows_between(
    reading: Transaction, low: bytes, high: bytes, verify: Verify, *, skipped: int = 0, reverse: bool = False
) -> Generator[Row]:
    """The rows with low <= key < high, without the first `skipped` bytes of each key.

    The caller verifies these rows, and relies on them only once it has exhausted or closed the generator.
    """
    below, above = _neighbours(reading, high if reverse else low)
    # `outside` is the row just before the scan's start, in its direction. `first` is empty if no row follows.
    outside, (first, _) = (above, below) if reverse else (below, above)
    if outside is not _NO_ROW:
        verify(*outside)
    cursor = reading.cursor()
    if not (first and cursor.set_key(first)):
        return
    last, steps = high if reverse else b"", -1  # the last key seen, and its distance in rows from `first`
    try:
        for row in cursor.iterprev() if reverse else cursor:
            key = row[0]
            if not (b"" < key < last if reverse else key > last):
                raise StoreBroken(_DISORDER)
            last = key
            steps += 1
            if key < low if reverse else key >= high:  # the neighbour beyond the range's end
                verify(*row)
                break
            yield (key[skipped:], row[1]) if skipped else row
    except GeneratorExit:  # the caller has stopped early, and the rows that it got must still be retraced
        if not _is_open(reading):
            return
    if steps > 0:
        _retrace(reading, last, steps, first, upwards=reverse)


def rows_from(reading: Transaction, low: bytes) -> Iterable[Row]:
    """The unverified rows from `low` on."""
    cursor = reading.cursor()
    rows: Iterable[Row] = cursor if cursor.set_range(low) else ()
    return rows


def reachable_rows(reading: Transaction, low: bytes, high: bytes | None) -> Generator[Row]:
    """The rows from `low` on, and below `high` if given. Lookups from the root must find them and their neighbours."""
    find, last = reading.get, b""
    _neighbours(reading, low)
    for key, value in rows_from(reading, low):
        if key <= last or key < low or find(key) is None:
            raise StoreBroken(_DISORDER)
        if high is not None and key >= high:
            _neighbours(reading, high)  # this row may be a leftover at the end of a page whose count is too high
            return
        last = key
        yield key, value


def _neighbours(reading: Transaction, key: bytes) -> tuple[Row, Row]:
    """The last row below the key, and the first at or above it."""
    cursor = reading.cursor()
    above = cursor.item() if cursor.set_range(key) else _NO_ROW
    below = cursor.item() if (cursor.last() if above is _NO_ROW else cursor.prev()) else _NO_ROW
    low, high = below[0], above[0]
    # At an apparent end of the tree, check that it is the right tree: every store has the format row.
    if not (low and high) and key > layout.FORMAT_KEY and reading.get(layout.FORMAT_KEY) is None:
        raise StoreBroken(_DISORDER)  # another page has taken the root's place
    # Look up each neighbour from the root, and check that one step leads to the other.
    # A cursor that has a position searches its own page first, so each lookup takes a new one.
    if below is not _NO_ROW:
        cursor = reading.cursor()
        if not (low and low < key and cursor.set_key(low)) or (cursor.key() if cursor.next() else b"") != high:
            raise StoreBroken(_DISORDER)
    if above is not _NO_ROW:
        cursor = reading.cursor()
        if not (key <= high and cursor.set_key(high)) or (cursor.key() if cursor.prev() else b"") != low:
            raise StoreBroken(_DISORDER)
    return below, above


def _retrace(reading: Transaction, last: bytes, steps: int, first: bytes, *, upwards: bool) -> None:
    """Walk back over a range's keys. If a damaged branch made it skip pages, this ends elsewhere."""
    cursor = reading.cursor()
    if not cursor.set_key(last):
        raise StoreBroken(_DISORDER)
    keys = cursor.iternext(values=False) if upwards else cursor.iterprev(values=False)
    if next(islice(keys, steps, None), None) != first:
        raise StoreBroken(_DISORDER)


def _is_open(reading: Transaction) -> bool:
    """Return whether the transaction is still usable. A resize of the map ends all transactions."""
    try:
        reading.cursor()
    except lmdb.Error:
        return False
    return True
