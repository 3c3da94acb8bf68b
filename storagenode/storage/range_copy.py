"""Copies key ranges of one store into new stores, of a split's children or of the same replica.

Their counts, sizes and row sums are recomputed.

The copy advances in short steps and holds no read transaction between them. The source may be written between steps
if each of its writes is passed to `mirror`. The targets then always equal the source up to the copy's cursor.

`live_copy.py` calls `step` until the copy is `complete`. A row's *kind* is the first byte of its key. A store's
*row sum* is the sum of its rows' hashes, so the targets' sums must add up to the source's, which `verify` checks.
If the targets deflate, deflated rows are copied as they are, and count with that size.
"""

from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from typing import Final, NamedTuple

from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.dynamo import codec
from trizone.storagenode.core.store_errors import DAMAGE, StoreError
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.deflated_rows import inflate, is_intact_deflated
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.paging.lookups import RowAccess, RowRange
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.row_sums import MODULUS, is_summed, row_hash, verify_row
from trizone.storagenode.storage.store import Applied, IndexCount, WriteBatch

STEP_ROWS: Final = 768
STEP_BYTES: Final = 256 << 10
"""The bounds of one step, which runs on the source's writer thread."""

KEYED: Final = frozenset(layout.ROW_KEY_OFFSETS)
"""The kinds of rows that belong to one item or item collection."""

_QUEUES: Final = layout.CHANGE + layout.OPERATION_IDS
"""The kinds whose new rows follow all others, so that a slow copy would never reach their end."""
_FIRST: Final = layout.meta_key(b"")
"""The rows before this key describe the store itself."""
_END: Final = b"\xff"
type _Row = tuple[bytes, bytes | None]


class SourceDamaged(StoreError):  # noqa: N818
    """A row of the source is corrupt, missing or spurious."""


class Target(NamedTuple):
    """An empty store and its range. With local indexes, no bound may lie inside an item collection."""

    store: LmdbStore
    keys: KeyRange


class RangeCopy:
    """Copies the rows of the given `kinds`: those in `KEYED` to the target that owns their key, the others to all.

    The targets stay at position 0. The caller's first write to each gives it its position, and its counts too if one
    target takes all keys.
    """

    def __init__(self, source: LmdbStore, targets: Sequence[Target], kinds: Iterable[bytes]) -> None:
        self.copied_bytes = 0
        self._source = source
        self._first_size = source.applied().size
        self._targets = targets
        self._divides = [target.keys for target in targets] != [ALL_KEYS]
        self._kinds = frozenset(kinds)
        self._cursor = max(_FIRST, min(self._kinds))
        self._chased_bytes = 0  # of the rows that were added to a queue while the cursor was in it
        self._shared_sum = 0  # of the rows that go to every target, which `verify` must count only once

    @property
    def complete(self) -> bool:
        """Whether the targets have all their rows."""
        return self._cursor == _END

    def step(self, scaled: Callable[[int], int] = lambda bound: bound) -> int:
        """Copy the next rows and return their bytes. Raises SourceDamaged, or a target's StoreError.

        `scaled` may lower the bounds of the step.
        """
        keeps_deflated = self._keeps_deflated()
        try:
            rows, size, cursor = self._read(scaled(STEP_ROWS), scaled(STEP_BYTES), keeps_deflated=keeps_deflated)
        except DAMAGE as error:
            raise SourceDamaged(str(error)) from error
        if rows:
            self._write(rows, None, has_deflated=keeps_deflated)
        self._cursor = cursor
        self.copied_bytes += size
        return size

    def grown_bytes(self) -> int:
        """Return about how many bytes the steps count for the growth of the source since the copy began."""
        size = self._source.applied().size
        grown = max(0, size - self._first_size)
        if grown and self._keeps_deflated():
            grown = grown * min(size, self._source.space().live) // size
        return grown + self._chased_bytes

    def passed_bytes(self, live_bytes: int) -> int:
        """Return about how much the copy has passed of a source whose pages, with their unused room, take this much."""
        copied = sum(_size_of(target.store.applied()) for target in self._targets)
        return max(self.copied_bytes, live_bytes * copied // max(1, _size_of(self._source.applied())))

    def _keeps_deflated(self) -> bool:
        return all(target.store.deflates() for target in self._targets)

    def expect_step(self, probe: RowProbe, scaled: Callable[[int], int] = lambda bound: bound) -> None:
        """Tell a probe of the source which rows the next step will read, also if it gets to further kinds."""
        rows, size = scaled(STEP_ROWS) + 1, scaled(STEP_BYTES)
        for kind in sorted(kind for kind in self._kinds if kind >= self._cursor[:1]):
            low, high = max(kind, self._cursor), layout.prefix_end(kind)
            probe.expect_range(RowRange(low, high, rows if self._copies_now(kind) else 1, size))

    def _copies_now(self, kind: bytes) -> bool:
        """Return whether the next step may copy rows of this kind.

        The first step takes all kinds, since it is the only one of a small store. A later one stays within its kind,
        or else every step would have to check the pages of all further kinds.
        """
        return self._cursor == _FIRST or kind == self._cursor[:1]

    def expect_mirror(self, batch: WriteBatch, side: int, probe: RowProbe) -> None:
        """Tell a probe of the target with this number which of its rows a write of the source will change."""
        keys = self._targets[side].keys
        for key, value in layout.rows(batch):
            at = layout.ROW_KEY_OFFSETS.get(key[:1])
            if key < self._cursor and (at is None or keys.low <= key[at:] < keys.high):
                probe.expect_rows(key[:1], [key[1:]], RowAccess.DELETE if value is None else RowAccess.READ)

    def mirror(self, batch: WriteBatch) -> None:
        """Repeat a write of the source. Raises a target's StoreError, after which the copy is useless."""
        cursor, kinds = self._cursor, self._kinds
        rows = [row for row in layout.rows(batch) if row[0] >= _FIRST and row[0][:1] in kinds]
        if cursor[0] in _QUEUES:
            self._chased_bytes += sum(len(key) + len(value or b"") for key, value in rows if key[0] == cursor[0])
        self._write([row for row in rows if row[0] < cursor], batch)

    def verify(self) -> None:
        """Check a complete copy of all summed rows against the source's row sum. Raises SourceDamaged."""
        total = sum(target.store.row_sum() - self._shared_sum for target in self._targets) + self._shared_sum
        if total % MODULUS != self._source.row_sum():
            raise SourceDamaged("its rows are not those that were written")

    def _read(self, rows_max: int, size_max: int, *, keeps_deflated: bool) -> tuple[list[_Row], int, bytes]:
        """Return the next verified rows, their bytes, and the new cursor."""
        rows: list[_Row] = []
        size = 0
        for kind in sorted(kind for kind in self._kinds if kind >= self._cursor[:1]):
            ends_here = not self._copies_now(kind)
            with closing(self._source.uninflated_rows(max(kind, self._cursor), layout.prefix_end(kind))) as found:
                for key, stored in found:
                    if ends_here or len(rows) >= rows_max or size >= size_max:
                        return rows, size, key
                    value = stored
                    if not (keeps_deflated and is_intact_deflated(key, stored)):
                        verify_row(key, value := inflate(key, stored))
                    rows.append((key, value))
                    size += len(key) + len(value)
        return rows, size, _END

    def _write(self, rows: list[_Row], mirrored: WriteBatch | None, *, has_deflated: bool = False) -> None:
        """Write rows to their targets; None deletes one. `mirrored` is the source's batch, or None for a step."""
        for store, owned, applied in self._divided(rows, replaces=mirrored is not None):
            batch = WriteBatch(applied, has_deflated=has_deflated)
            if mirrored is None:
                batch.appended = [(key, value) for key, value in owned if value is not None]
            else:  # also repeat the source's garbage collection
                batch.rows = dict(owned)
                batch.forget_operation_ids_before = mirrored.forget_operation_ids_before
                batch.forget_changes_to = mirrored.forget_changes_to
                # With this, `layout.changes_to_forget` lets the target delete as many old changes as the source.
                batch.passed_changes = 2 * len(mirrored.changes) + mirrored.passed_changes
            forgets = batch.forget_changes_to and layout.CHANGE in self._kinds
            if owned or forgets or batch.applied != store.applied():
                store.write(batch)

    def _divided(self, rows: list[_Row], *, replaces: bool) -> list[tuple[LmdbStore, list[_Row], Applied]]:
        """Return each target, its part of the rows in their order, and its counts once it has them."""
        first = self._targets[0].store
        if not self._divides:
            return [(first, rows, first.applied())]
        for key, value in dict(rows).items():
            if key[:1] not in KEYED and is_summed(key):
                self._shared_sum += row_hash(key, value) - row_hash(key, first.row(key))
        placed = [(layout.ROW_KEY_OFFSETS.get(row[0][:1]), row) for row in rows]
        parts = []
        for store, keys in self._targets:
            low, high = keys.low, keys.high
            owned = [row for at, row in placed if at is None or low <= row[0][at:] < high]
            parts.append((store, owned, self._counted(store, dict(owned), replaces=replaces)))
        return parts

    def _counted(self, store: LmdbStore, rows: dict[bytes, bytes | None], *, replaces: bool) -> Applied:
        """Return the counts of `store` once it has these rows. `replaces`: it may already have some of the keys."""
        before = store.applied()
        indexes = before.indexes or (IndexCount(),) * len(self._source.applied().indexes)
        # [rows, bytes] of the table at number 0, and then of each local index.
        counts = [[before.items, before.size], *map(list, indexes)]
        for key, value in rows.items():
            if (number := layout.index_number(key)) is None:
                continue
            count = counts[number]
            if value is not None:
                count[0] += 1
                count[1] += codec.size_of(value)
            if replaces and (old := store.row(key)) is not None:
                count[0] -= 1
                count[1] -= codec.size_of(old)
        (items, size), *others = counts
        return Applied(items=items, size=size, indexes=tuple(IndexCount(*count) for count in others))


def _size_of(applied: Applied) -> int:
    return applied.size + sum(index.size for index in applied.indexes)
