"""A partition's items as its leader sees them: the applied rows plus the writes in flight.

A write is *in flight* from when its log entry is proposed until it is applied to the store. The write path calls
`evaluate`, admits the write by its cost, and then calls `put_in_flight`, so that the next write sees it. A result that
rests on a write in flight carries that entry's position as `depends_on`, and is sent only once it is committed.

A request is *brief* if no client has asked for its capacity units; its cost in global and vector indexes is then
computed only if the table is throttled.
"""

from collections.abc import Sequence
from itertools import repeat

from trizone.cluster.failures import failure_of
from trizone.cluster.requests.writes import ItemWrite
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import capacity, codec
from trizone.dynamo.errors import ApiError, item_collection_too_large, transaction_conflict
from trizone.dynamo.indexes import charged_size
from trizone.dynamo.keys import HASH_SIZE
from trizone.dynamo.regions import is_global
from trizone.dynamo.table import Table
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.state.clock_history import stamped_above
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.state.indexes import Indexed, IndexEntries, LocalIndexes, vector_write_bytes, write_units
from trizone.storagenode.state.partition_clock import PartitionClock
from trizone.storagenode.state.transactions.marks import Marks
from trizone.storagenode.state.writes.evaluation import Changed, OldItem, Refused, decide_write
from trizone.storagenode.state.writes.item_collections import ItemCollections
from trizone.storagenode.state.writes.metering import CONDITION_FAILED, UNMETERED
from trizone.storagenode.state.writes.results import Write
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.store import StoreRows

_MISSING = OldItem(None, 0)


class Items:
    """Reads and changes items for every kind of write, and keeps the clock that stamps them."""

    def __init__(self, store: StoreRows, item_collection_bytes_max: int) -> None:
        self._store = store
        self.meter = UNMETERED
        self.may_lack_items = False
        """Whether the region may have gone back, so that the delete of a missing item must leave a tombstone."""
        self.in_flight = InFlightMaps()
        self.marks = Marks(store, self.in_flight)
        self.collections = ItemCollections(store, self.in_flight, item_collection_bytes_max)
        self._rows: InFlight[bytes, bytes | None] = self.in_flight.new_map()
        self._tombstones: InFlight[bytes, bytes] = self.in_flight.new_map()
        self.clock = PartitionClock(store)
        self.set_schema(None, None)

    def set_schema(self, schema: Table | None, local: LocalIndexes | None) -> None:
        """Set the schema that writes are evaluated under."""
        self.schema, self.local_indexes = schema, local
        self._global_indexes = IndexEntries(schema, schema.global_indexes) if schema and schema.global_indexes else None
        self._vector_indexes = IndexEntries(schema, schema.vector_indexes) if schema and schema.vector_indexes else None
        self._keeps_tombstones = is_global(schema)
        self.indexed = schema if schema and schema.indexes else None  # the schema, but only if it has any index

    def current(self, key: bytes) -> tuple[OldItem, int]:
        """The item after all writes in flight, and the position of the last such write (0: none)."""
        if (pending := self._rows.get(key)) is not None:
            position, stored = pending
            return _MISSING if stored is None else OldItem(stored, codec.size_of(stored)), position
        stored = self._store.get(key)
        return _MISSING if stored is None else OldItem(stored, codec.opened(key, stored)[0]), 0

    def current_size(self, key: bytes) -> int:
        """The size of the `current` item."""
        return self.current(key)[0].size if key in self._rows else self._store.item_size(key)

    def expect(self, keys: Sequence[bytes], probe: RowProbe) -> None:
        """Tell the probe which rows deciding writes to these items reads."""
        probe.expect_rows(layout.ITEM, keys)
        if self._keeps_tombstones:
            probe.expect_rows(layout.TOMBSTONE, keys)
        if self.local_indexes is not None:
            probe.expect_rows(layout.COLLECTION, {key[:HASH_SIZE]: None for key in keys})

    def evaluate(self, operation: ItemWrite, brief: bool) -> Write:
        """Evaluate a client's write, and change nothing. `brief`: nobody asks for index units. Raises CorruptItem."""
        key = operation.key
        mark, marked_at = self.marks.current(key)
        if mark is not None:
            return _refused(key, _MISSING, transaction_conflict(), marked_at)
        old, depends_on = self.current(key)
        outcome = decide_write(operation, old, self.indexed)
        if isinstance(outcome, Changed):
            size = outcome.size
            write = Write(key, capacity.write_units(old.size, size), (), old, outcome, size, depends_on)
            if outcome.attributes:
                _reply(write).attributes = outcome.attributes
            if self.indexed is not None:
                self._add_indexes(write, outcome, brief)
        elif isinstance(outcome, Refused):
            return _refused(key, old, outcome.error, depends_on)
        elif self.may_lack_items and self._keeps_tombstones and _deletes_nothing(operation, old):
            write = Write(key, capacity.write_units(0, 0), (), old, Changed(None, 0, b""), 0, depends_on)
        else:  # it succeeds without a change, as the delete of a missing item does
            write = Write(key, capacity.write_units(old.size, 0), (), old, outcome, old.size, depends_on)
        if self.local_indexes is not None:
            if not self.collections.may_grow(key, write.growth):
                return _refused(key, old, item_collection_too_large(), self.collections.rests_on(key))
            _reply(write).collection_size = self.collections.size(key) + write.growth
        return write

    def sizes_suffice(self, keys: Sequence[bytes], brief: bool) -> bool:
        """Return whether writes to these items may skip `evaluate`: none is locked, and no index cost is needed."""
        if self.local_indexes is not None or self._measures_global_indexes(brief) or self._measures_vectors(brief):
            return False
        return not (self.marks and any(map(self.is_marked, keys)))

    def _measures_global_indexes(self, brief: bool) -> bool:
        return self._global_indexes is not None and (self.meter.throttles or not brief)

    def _measures_vectors(self, brief: bool) -> bool:
        return self._vector_indexes is not None and (self.meter.throttles or not brief)

    def charge_promised(self, key: bytes, old: OldItem, changed: Changed) -> int:
        """Charge a change that no limit may refuse. Returns the growth of its item collection."""
        write = Write(key, capacity.write_units(old.size, changed.size), (), old, changed, changed.size, 0)
        self._add_indexes(write, changed, True)
        self.meter.charge_promised(write)
        return write.growth

    def _add_indexes(self, write: Write, changed: Changed, brief: bool) -> None:
        """Add what the change costs in the indexes, and by how much its item collection grows."""
        if self._global_indexes is not None and self._measures_global_indexes(brief):
            before, after = _indexed(self._global_indexes, write.key, write.old, changed)
            _reply(write).global_index_units.extend(write_units(before, after))
            if self.meter.throttles:
                write.index_rows = self._global_indexes.row_costs(before, after)
        if self._vector_indexes is not None and self.schema is not None and self._measures_vectors(brief):
            reply, (before, after) = _reply(write), _indexed(self._vector_indexes, write.key, write.old, changed)
            reply.vector_index_bytes.extend(vector_write_bytes(before, after))
            reply.charged_size = max(
                charged_size(self.schema, before.item, write.old.size),
                charged_size(self.schema, after.item, changed.size),
            )
            write.units = capacity.write_units(reply.charged_size, 0)
        if self.local_indexes is not None:
            before, after = _indexed(self.local_indexes, write.key, write.old, changed)
            write.growth, units = after.size - before.size, write_units(before, after)
            _reply(write).local_index_units.extend(units)
            write.units += sum(units)

    def growth(self, key: bytes, changed: Changed) -> int:
        """By how many bytes a change makes the item collection grow; 0 where there is none."""
        if self.local_indexes is None:
            return 0
        before, after = _indexed(self.local_indexes, key, self.current(key)[0], changed)
        return after.size - before.size

    def put_in_flight(
        self, key: bytes, changed: Changed, growth: int, stamp: int, position: int, flags: int = 0, origin: int = 0
    ) -> bytes:
        """Record the item's change by the entry at `position`. Returns the bytes or tombstone to log.

        `origin`: the number of the region that the change is from; 0 for this one.
        """
        if changed.body is None:
            flags |= codec.TOMBSTONE
        stored = logged = codec.encode(key, changed.body or b"", (flags, origin, changed.size, stamp, position))
        # If the old item may have a stamp above the clock, applying raises the write's stamp so that it wins in other
        # regions too. Later writes must see that stamp already, while the log gets the clock's.
        if self._keeps_tombstones and self.clock.has_stamps_ahead and not (origin or flags & codec.WRITTEN_BY_SERVICE):
            stored = self._as_applied(key, logged)
        self._rows[key] = (position, None if changed.body is None else stored)
        if changed.body is None and self._keeps_tombstones:
            self._tombstones.put(key, position, stored)
        if self.local_indexes is not None:
            self.collections.change(key, growth, position)
        return logged

    def _as_applied(self, key: bytes, written: bytes) -> bytes:
        """Return a global table's own write with the stamp that it gets when it is applied."""
        try:
            return stamped_above(key, written, self.current(key)[0].stored, self.tombstone(key), self.clock.floor)
        except DAMAGE:  # staging must not fail halfway, and applying the entry meets the same damage
            return written

    def put_row_in_flight(self, key: bytes, stored: bytes | None, position: int) -> None:
        """Record an encoded row of a global index, or its deletion, by the entry at `position`."""
        self._rows[key] = (position, stored)

    def put_rows_in_flight(self, keys: Sequence[bytes], stored: Sequence[bytes], position: int) -> None:
        """Record the encoded rows of the block at `position`."""
        self._rows.update(zip(keys, zip(repeat(position), stored), strict=True))

    def has_any_in_flight(self, keys: Sequence[bytes]) -> bool:
        """Return whether a write in flight changes one of these items."""
        return not self._rows.keys().isdisjoint(keys)

    def tombstone(self, key: bytes) -> bytes | None:
        """The unverified tombstone of a global table's missing item, in flight or applied."""
        pending = self._tombstones.get(key)
        return self._store.row(layout.tombstone_key(key)) if pending is None else pending[1]

    @property
    def is_empty(self) -> bool:
        """Whether there is no item, write in flight or mark."""
        return not (self._store.applied().items or self._rows or self.marks)

    def is_marked(self, key: bytes) -> bool:
        """Whether a transaction holds the item."""
        return self.marks.current(key)[0] is not None

    def applied_row(self, key: bytes) -> bytes | None:
        """The item's stored bytes in the applied state. Raises CorruptItem."""
        stored = self._store.get(key)
        if stored is not None:
            codec.verify(key, stored)
        return stored


def _deletes_nothing(operation: ItemWrite, old: OldItem) -> bool:
    return old.stored is None and isinstance(operation, storage_pb2.Delete) and not operation.condition.tree


def _refused(key: bytes, old: OldItem, error: ApiError, depends_on: int) -> Write:
    """Return a write that fails with this error. Of all failures, DynamoDB charges only a failed condition."""
    units = capacity.write_units(old.size, 0) if error.type == CONDITION_FAILED else 0
    return Write(key, units, (), old, Refused(error), old.size, depends_on, failure_of(error, old.size))


def _reply(write: Write) -> storage_pb2.WriteReply:
    """Return a successful write's reply, and keep it in `write.detail` so that the caller's additions last."""
    write.detail = reply = write.result()
    assert isinstance(reply, storage_pb2.WriteReply)
    return reply


def _indexed(indexes: IndexEntries, key: bytes, old: OldItem, changed: Changed) -> tuple[Indexed, Indexed]:
    """The item before and after a change, with its entries in these indexes."""
    return indexes.of_stored(key, old.stored), indexes.of(key, changed.body, changed.size)
