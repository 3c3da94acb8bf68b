"""Orders the rows that one partition's leader sends to one global index, and tracks its progress. Pure.

`propagation.py` queues work with `change` and `touch`, advances `read_to`, sends the `batches`, and reports each one as
`taken` or `failed`.

These rules ensure that a leader change neither loses nor duplicates a row:

- Change rows are read and sent in position order, with one request in flight per index partition. A partition that has
  accepted position p therefore has all its rows up to p, from any sender, and ignores rows at or below p.
- Rows of one position are never split between two requests to a partition.
- Several changes to one index row are coalesced into the last one, at its position.
- Every change up to `cursor` is delivered or superseded by a later change. The cursor is checkpointed in the
  partition's log; the next leader resumes there and resends some rows.
- A touch (a backfill entry) sends the current item, which may be newer than the touch. The changes in between follow
  and end with the same row.
- When an index partition splits, both children inherit its accepted positions. Unacknowledged rows are queued again for
  their new owners before any later row.
"""

from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

import msgspec

from trizone.dynamo import codec
from trizone.dynamo.change import Change
from trizone.dynamo.codec import stamp_milliseconds
from trizone.dynamo.expressions.lazy_item import view_of
from trizone.dynamo.indexes import IndexEntry, projection_of
from trizone.dynamo.table import Index, Table
from trizone.dynamo.values import ItemView

REQUEST_ROWS_MAX = 200
REQUEST_BYTES_MAX = 256 << 10
"""Size limit of one request. A single row, or the rows of one position, may exceed it."""
WAITING_ROWS_MAX = 4_000
WAITING_BYTES_MAX = 4 << 20
"""Reading pauses while this many bytes are queued."""


class Image(NamedTuple):
    """An item as it was at a change."""

    item: ItemView
    body: bytes
    size: int


class Images(NamedTuple):
    """A change, decoded once for all indexes. `stamp` is the partition's clock then, and `flags` are the write's."""

    key: bytes
    before: Image | None
    after: Image | None
    stamp: int
    flags: int


def image_of(key: bytes, stored: bytes) -> Image:
    """The item in its stored bytes. Raises CorruptItem."""
    size, body = codec.opened(key, stored)
    return Image(view_of(body, size), body, size)


def images_of(change: Change) -> Images:
    """The items before and after a change. Raises CorruptItem."""
    flags, _, stamp = codec.summary_of(change.after)
    before = image_of(change.key, change.before) if change.before else None
    after = None if flags & codec.TOMBSTONE else image_of(change.key, change.after)
    return Images(change.key, before, after, change.taken or stamp, flags & ~codec.TOMBSTONE)


class FedRow(msgspec.Struct, frozen=True):
    """The new state of an index row. An empty `stored` deletes it.

    `since_ms`: the time of the change, 0 for a touch. `replaces`: the position of the oldest undelivered change that
    this one supersedes, 0 for none.
    """

    key: bytes
    stored: bytes
    position: int
    since_ms: int
    replaces: int = 0

    def instead_of(self, older: FedRow) -> FedRow:
        """This row, sent in place of an older one with the same key."""
        return FedRow(self.key, self.stored, self.position, self.since_ms, older.replaces or older.position)


@dataclass(frozen=True, slots=True)
class FedBatch:
    """The rows of one request to one index partition."""

    destination: int
    rows: tuple[FedRow, ...]

    @property
    def position(self) -> int:
        """The last position in it."""
        return self.rows[-1].position


@dataclass(slots=True)
class _Destination:
    """One index partition: its queued rows in position order, and the request in flight."""

    waiting: dict[bytes, FedRow] = field(default_factory=dict)
    sent: FedBatch | None = None

    def oldest(self) -> FedRow | None:
        """The unacknowledged row with the lowest position."""
        if self.sent is not None:
            return self.sent.rows[0]
        return next(iter(self.waiting.values()), None)


class IndexFeed:
    """Feeds one index from one partition of the table. `cursor` is where the reader stands in the applied state."""

    def __init__(self, table: Table, index: Index, cursor: int) -> None:
        self.index = index
        self.read_to = cursor
        """The position up to which change rows were read."""
        self._projection = projection_of(table, index)
        self._destinations: dict[int, _Destination] = {}
        self.waiting_rows = 0
        self._waiting_bytes = 0

    @property
    def cursor(self) -> int:
        """The position from which the next leader can safely resume."""
        oldest = [row.position for each in self._destinations.values() if (row := each.oldest()) is not None]
        return min(oldest) - 1 if oldest else self.read_to

    def has_delivered(self, position: int) -> bool:
        """Whether the index shows every change up to `position`, or a later state of its row. The cursor alone does not
        say so: it passes a change whose replacement still waits."""
        return self.cursor >= position and not any(
            0 < row.replaces <= position
            for each in self._destinations.values()
            for row in chain(each.sent.rows if each.sent else (), each.waiting.values())
        )

    @property
    def is_full(self) -> bool:
        """Whether the queue is full, so that reading must pause."""
        return self.waiting_rows >= WAITING_ROWS_MAX or self._waiting_bytes >= WAITING_BYTES_MAX

    @property
    def waiting_since_ms(self) -> int:
        """When the oldest write was made that the index does not show, milliseconds since the epoch; 0: there is
        none."""
        rows = [row for each in self._destinations.values() if (row := each.oldest()) is not None]
        return min((row.since_ms for row in rows if row.since_ms), default=0)

    # --- in ---

    def change(self, images: Images, position: int, route: Callable[[bytes], int]) -> None:
        """Queue the index rows for a change. `route` maps a row key to its index partition."""
        old = None if images.before is None else self._projection.stored_entry(images.key, *images.before)
        new = self._entry(images.key, images.after)
        if old == new:
            return
        since_ms = stamp_milliseconds(images.stamp)
        if old is not None and (new is None or new.key != old.key):
            self._add(FedRow(old.key, b"", position, since_ms), route)
        if new is not None:
            self._put(new, images.stamp, images.flags, position, since_ms, route)

    def touch(self, key: bytes, stored: bytes, position: int, route: Callable[[bytes], int]) -> None:
        """Queue the current item for the backfill entry at `position`. Raises CorruptItem."""
        entry = self._entry(key, image_of(key, stored))
        if entry is not None:
            header = codec.header_of(stored)
            self._put(entry, header.stamp, header.flags, position, 0, route)

    def _entry(self, key: bytes, image: Image | None) -> IndexEntry | None:
        """Return the item's entry in the index, or None if there is no item or the index does not include it."""
        return None if image is None else self._projection.entry(key, *image)

    def _put(
        self, entry: IndexEntry, stamp: int, flags: int, position: int, since_ms: int, route: Callable[[bytes], int]
    ) -> None:
        stored = codec.encode(entry.key, entry.body, (flags, 0, entry.size, stamp, position))
        self._add(FedRow(entry.key, stored, position, since_ms), route)

    def _add(self, row: FedRow, route: Callable[[bytes], int]) -> None:
        id_ = route(row.key)
        waiting = (self._destinations.get(id_) or self._destinations.setdefault(id_, _Destination())).waiting
        older = waiting.pop(row.key, None)  # so that the order stays that of positions
        waiting[row.key] = row if older is None else row.instead_of(older)
        self.waiting_rows += 1
        self._waiting_bytes += len(row.key) + len(row.stored)
        if older is not None:
            self._uncount((older,))

    def _uncount(self, rows: Sequence[FedRow]) -> None:
        self.waiting_rows -= len(rows)
        self._waiting_bytes -= sum([len(row.key) + len(row.stored) for row in rows])

    def reroute(self, partitions: Set[int], route: Callable[[bytes], int]) -> None:
        """Move the rows of destinations that are not among these partitions. Their requests in flight are given up."""
        for id_ in [id_ for id_ in self._destinations if id_ not in partitions]:
            if (sent := self._destinations[id_].sent) is not None:
                self.failed(sent)
            for key, row in self._destinations.pop(id_).waiting.items():
                self._destinations.setdefault(route(key), _Destination()).waiting[key] = row

    # --- out ---

    def awaits(self, batch: FedBatch) -> bool:
        """Whether the batch is in flight, and was not given up by `reroute`."""
        return batch.destination in self._destinations and self._destinations[batch.destination].sent is batch

    def batches(self) -> list[FedBatch]:
        """The next request for each idle partition. They count as in flight."""
        ready = [(id_, each) for id_, each in self._destinations.items() if each.waiting and each.sent is None]
        return [self._next(id_, each) for id_, each in ready]

    def _next(self, id_: int, destination: _Destination) -> FedBatch:
        rows: list[FedRow] = []
        size = 0
        for row in destination.waiting.values():
            size += len(row.key) + len(row.stored)
            if (
                rows
                and (len(rows) >= REQUEST_ROWS_MAX or size > REQUEST_BYTES_MAX)
                and row.position != rows[-1].position
            ):
                break
            rows.append(row)
        for row in rows:
            del destination.waiting[row.key]
        destination.sent = FedBatch(id_, tuple(rows))
        return destination.sent

    def taken(self, batch: FedBatch) -> None:
        """Record that the index partition has durably accepted this batch."""
        destination = self._destinations[batch.destination]
        assert destination.sent is batch
        destination.sent = None
        self._uncount(batch.rows)
        if not destination.waiting:
            del self._destinations[batch.destination]

    def failed(self, batch: FedBatch) -> None:
        """The batch's outcome is unknown: queue its rows again."""
        destination = self._destinations[batch.destination]
        assert destination.sent is batch
        destination.sent = None
        # Rows return to the front of the queue, except those for which a newer row of the same key waits.
        again = {row.key: row for row in batch.rows if row.key not in destination.waiting}
        for row in batch.rows:
            if row.key not in again:
                destination.waiting[row.key] = destination.waiting[row.key].instead_of(row)
                self._uncount((row,))
        destination.waiting = again | destination.waiting
