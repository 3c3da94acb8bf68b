"""Tallies: sums over small groups of a store's rows, which prove that a group is complete.

They cover the kinds of rows whose own checksum omits the key, such as change rows and the marks of transactions. A
group's keys share a prefix, and its tally is a row of its own under `layout.TALLY`. A read compares the groups that it
touches with their tallies, so it notices a missing row at once. Items have none, because each write would cost a
second page.

A row's *kind* is the first byte of its key. Each row adds 2**32 to its tally, which counts it, plus a CRC of its key
and its checksum. The *row sum* is a different thing: one checksum over the whole store.

A walk over a whole store meets the rows in any order, so it checks the *balance* instead: the sum of all rows' parts,
minus that of all tallies, each weighted by its group. It is a multiple of 2**64 if every group is complete.

Older releases copy tallies but do not update them. The row `layout.TALLIED_KEY` names the state that they belong to,
and a store in another state is tallied again when it opens.
"""

import struct
from collections import defaultdict
from collections.abc import Generator, Iterator
from contextlib import closing
from itertools import islice
from typing import Final

from trizone.dynamo.checksum import crc32
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.integrity.verified_reads import Row, Transaction, rows_from

GROUPS: Final = {
    layout.META[0]: (4, 1),
    layout.COLLECTION[0]: (4, 1),
    layout.CHANGE[0]: (9, 16),
    layout.PENDING[0]: (1, 1),
    layout.TOKEN[0]: (3, 1),
    layout.OPERATION_IDS[0]: (8, 4),
    layout.DEFERRED[0]: (9, 16),
}
"""By kind: the length of the prefix, and how many consecutive prefixes form a group."""
GROUPS_IN_MEMORY_MAX: Final = 10_000
BALANCE_SHIFT: Final = 192
"""Parts of the balance are shifted beyond any sum of rows' hashes, so that a walk can add up both in one number."""

_FIRST: Final = layout.meta_key(b"")
"""The rows before this key describe the store itself."""
_NAMED: Final = layout.META[0]
_RANGES: Final = [(max(bytes((kind,)), _FIRST), bytes((kind + 1,))) for kind in GROUPS]
_CHECKSUM_BYTES: Final = 4
"""How much of a value a tally covers. Only named metadata rows are covered in full.

The other values begin with their checksum, or are encrypted and authenticated together with their key.
"""
_BYTES: Final = 8
_MODULUS: Final = 1 << 8 * _BYTES
_ONE_ROW: Final = 1 << 32
_STATE: Final = struct.Struct("<QI")
_MISMATCH: Final = "rows are missing from a group, or are not those that were written"


def is_tallied(key: bytes) -> bool:
    """Whether the row with this whole key belongs to a group."""
    return key[0] in GROUPS and key >= _FIRST


def counts_alike(key: bytes, value: bytes, other: bytes) -> bool:
    """Return whether one stored value may replace another without a change of any tally. Not for named rows."""
    return not is_tallied(key) or value[:_CHECKSUM_BYTES] == other[:_CHECKSUM_BYTES]


class TallyChanges:
    """What one transaction adds to the tallies."""

    def __init__(self) -> None:
        self.by_group: defaultdict[bytes, int] = defaultdict(int)
        self._start = self._end = b""  # the bounds of the last key's group, which the next key often shares

    def move(self, key: bytes, before: bytes | None, after: bytes | None) -> None:
        """Count the change of a tallied row's stored value. None stands for no row."""
        if not self._start <= key < self._end:
            self._start, self._end = group_of(key)
        covered = None if key[0] == _NAMED else _CHECKSUM_BYTES
        if after is not None:
            self.by_group[self._start] += _ONE_ROW + crc32(key + after[:covered])
        if before is not None:
            self.by_group[self._start] -= _ONE_ROW + crc32(key + before[:covered])

    def write(self, writing: Transaction, position: int) -> None:
        """Update the tallies. The transaction has written the row sum of `position`."""
        for start, change in self.by_group.items():
            if change:
                key = layout.TALLY + start
                if tally := (int.from_bytes(writing.get(key) or b"", "little") + change) % _MODULUS:
                    writing.put(key, tally.to_bytes(_BYTES, "little"))
                else:
                    writing.delete(key)
        writing.put(layout.TALLIED_KEY, layout.checked(_STATE.pack(position, _sum_checksum(writing))))


class FollowedTallyChanges(TallyChanges):
    """Its `write` also appends to `moved` the key of each row and tally, and its change of the balance."""

    def __init__(self, moved: list[tuple[bytes, int]]) -> None:
        super().__init__()
        self._moved = moved
        self._rows: list[tuple[bytes, int]] = []

    def move(self, key: bytes, before: bytes | None, after: bytes | None) -> None:
        """Count the change of a tallied row's stored value. None stands for no row."""
        super().move(key, before, after)
        self._rows.append((key, balance_of(key, after) - balance_of(key, before)))

    def write(self, writing: Transaction, position: int) -> None:
        """Update the tallies. The transaction has written the row sum of `position`."""
        super().write(writing, position)
        self._moved += self._rows
        self._moved += [(layout.TALLY + start, -_weight(start) * change) for start, change in self.by_group.items()]


def balance_of(key: bytes, value: bytes | None) -> int:
    """Return the part that a stored row of any kind has in the balance."""
    if value is None:
        return 0
    if key.startswith(layout.TALLY):
        return -_weight(key[len(layout.TALLY) :]) * int.from_bytes(value, "little")
    if not is_tallied(key):
        return 0
    covered = value if key[0] == _NAMED else value[:_CHECKSUM_BYTES]
    return _weight(group_of(key)[0]) * (_ONE_ROW + crc32(key + covered))


def require_balanced(balance: int) -> None:
    """Raise StoreBroken unless the balance of all of a store's rows shows that its groups are complete."""
    if balance % _MODULUS:
        raise StoreBroken(_MISMATCH)


def _weight(start: bytes) -> int:
    """Return an odd factor for a group, so that a row under another group's key unbalances both."""
    return (2 * crc32(start) + 1) << BALANCE_SHIFT


def are_current(reading: Transaction, position: int) -> bool:
    """Whether the store's last write has updated its tallies. Raises StoreBroken."""
    if (row := reading.get(layout.TALLIED_KEY)) is None:
        return False
    tallied, checksum = _STATE.unpack(layout.unchecked(row)), _sum_checksum(reading)
    if tallied[1] and not checksum:  # there was a row sum when the tallies were written
        raise StoreBroken("the sum of the store's rows is missing")
    return tallied == (position, checksum)


def tally_again(writing: Transaction, position: int) -> None:
    """Replace all tallies."""
    while old := list(islice(_rows(writing, layout.TALLY, layout.TALLY + b"\xff"), GROUPS_IN_MEMORY_MAX)):
        for key, _ in old:
            if not writing.delete(key):
                raise StoreBroken(_MISMATCH)
    counted = TallyChanges()
    for low, high in _RANGES:
        for key, value in _rows(writing, low, high):
            counted.move(key, None, value)
            if len(counted.by_group) >= GROUPS_IN_MEMORY_MAX:
                counted.write(writing, position)
                counted = TallyChanges()
    counted.write(writing, position)


def require_group(reading: Transaction, key: bytes) -> None:
    """Raise StoreBroken unless the group of this key is complete."""
    _require(reading, *group_of(key))


def complete_rows(reading: Transaction, rows: Generator[Row], low: bytes, high: bytes) -> Generator[Row]:
    """Pass on the rows of a range, each once all groups up to its own have proved complete. Raises StoreBroken."""
    proved, _ = group_of(low)  # the key up to which the range is known to be complete
    with closing(rows):
        for row in rows:
            if row[0] >= proved:
                start, proved = proved, group_of(row[0])[1]
                _require(reading, start, proved)
            yield row
    if proved < high:  # rows could also be missing after the last one
        start, end = group_of(high)
        _require(reading, proved, high if start == high else end)


def _require(reading: Transaction, start: bytes, end: bytes) -> None:
    """Recount the groups between two group boundaries, and raise StoreBroken unless their tallies match."""
    for kind_start, kind_end in _RANGES:
        if start < kind_end and kind_start < end:
            low, high, counted = max(start, kind_start), min(end, kind_end), TallyChanges()
            for key, value in _rows(reading, low, high):
                counted.move(key, None, value)
            rows = _rows(reading, layout.TALLY + low, layout.TALLY + high)
            if counted.by_group != {key[len(layout.TALLY) :]: int.from_bytes(value, "little") for key, value in rows}:
                raise StoreBroken(_MISMATCH)


def _rows(reading: Transaction, low: bytes, high: bytes) -> Iterator[Row]:
    for row in rows_from(reading, low):
        if not low <= row[0] < high:
            return
        yield row


def group_of(key: bytes) -> tuple[bytes, bytes]:
    """The first key of a key's group, and the first after it. A kind without tallies is one group."""
    if key < _FIRST:
        return b"", _FIRST
    if key[0] not in GROUPS:
        return key[:1], min(key[0] + 1, 0xFF).to_bytes()
    length, count = GROUPS[key[0]]
    # Round the prefix down to a multiple of `count`. The bounds lose trailing zeros, so shorter keys sort inside too.
    first = int.from_bytes(key[:length].ljust(length, b"\0")) // count * count
    return first.to_bytes(length).rstrip(b"\0"), (first + count).to_bytes(length).rstrip(b"\0")


def _sum_checksum(reading: Transaction) -> int:
    """Return a nonzero CRC of the stored row sum, or 0 without one. It tells apart states at the same log position."""
    row = reading.get(layout.ENCRYPTION_KEY) or reading.get(layout.SUM_KEY)
    return 0 if row is None else crc32(row) | 1
