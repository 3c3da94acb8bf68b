"""Applies rows from the base table's leaders to a global index partition, exactly once.

Each row belongs to one item of one source partition, so sources never conflict. A source sends changes in position
order and waits for each acknowledgement (`index_feed`). A change at or below the source's last accepted position is
therefore a duplicate.

Two logs are involved: the positions in a request or command are those of the source's log, while the `position` given
to `decide` is in this partition's own. The leader calls `decide`, after which the rows are *in flight*. When their
entry is committed, every replica calls `add_rows`, and then `applied`.
"""

import struct
from collections.abc import Mapping
from typing import Final

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.capacity import write_units
from trizone.storagenode.state.commands.indexes import IndexRowWrite, IndexWriteCommand, encode_index_write
from trizone.storagenode.state.in_flight import InFlight
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.writes.decisions import Answer, Propose
from trizone.storagenode.storage.store import StoreRows, WriteBatch

_POSITION = struct.Struct("<Q")
_TAKEN: Final = b"taken "
DONE: Final = storage_pb2.WriteReply()


class IndexRows:
    """The last accepted position of each source, applied and in flight."""

    def __init__(self, store: StoreRows, items: Items) -> None:
        self._items = items
        self._store = store
        self._taken: dict[int, int] = {}
        self._in_flight: InFlight[int, int] = items.in_flight.new_map()

    def taken(self, source: int) -> int:
        """The applied position of a source."""
        position = self._taken.get(source)
        if position is None:
            position = self._taken[source] = load_taken(self._store, source)
        return position

    def decide(self, write: storage_pb2.IndexWrite, position: int) -> Propose | Answer:
        """Evaluate a source's rows for the entry at `position`."""
        depends_on, accepted = self._in_flight.get(write.source) or (0, self.taken(write.source))
        if write.position <= accepted:
            return Answer(DONE, depends_on)  # sent once our entry with these rows is committed; 0: it already is
        rows, items = [], self._items
        for row in write.rows[:]:
            if row.position > accepted:
                key, stored = row.key, row.stored  # empty bytes delete the row
                old_size = items.current(key)[0].size
                rows.append(IndexRowWrite(key, stored, old_size))
                items.put_row_in_flight(key, stored or None, position)
                items.meter.count_index_row(key, write_units(old_size, codec.size_of(stored) if stored else 0))
        self._in_flight.put(write.source, position, write.position)
        return Propose(encode_index_write(write.source, write.position, rows), DONE)

    def applied(self, positions: Mapping[int, int]) -> None:
        """Record source positions that the store now holds."""
        self._taken.update(positions)


def load_taken(store: StoreRows, source: int) -> int:
    """The last applied position of a source; 0 if there is none."""
    value = store.meta(_TAKEN + b"%d" % source)
    return 0 if value is None else int(_POSITION.unpack(value)[0])


def add_rows(command: IndexWriteCommand, batch: WriteBatch) -> tuple[int, int, int]:
    """Add an entry's rows to `batch`. Returns the changes in row count and bytes, and the highest stamp."""
    items = size = stamp = 0
    for row in command.rows:
        batch.items[row.key] = row.stored or None
        items += bool(row.stored) - (row.old_size > 0)
        size -= row.old_size
        if row.stored:
            _, row_size, row_stamp = codec.summary_of(row.stored)
            size += row_size
            stamp = max(stamp, row_stamp)
    batch.meta[_TAKEN + b"%d" % command.source] = _POSITION.pack(command.position)
    return items, size, stamp
