"""A partition's items as its leader sees them: the applied rows plus the writes in flight."""

from __future__ import annotations

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo import capacity, codec
from trizone.dynamo.codec import make_stamp
from trizone.dynamo.errors import ApiError, item_collection_too_large
from trizone.dynamo.regions import is_global
from trizone.dynamo.table import Table
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.state.indexes import Indexed, IndexEntries, LocalIndexes, global_indexes_of, write_units
from trizone.storagenode.state.transactions.marks import Marks
from trizone.storagenode.state.writes.evaluation import Changed, OldItem
from trizone.storagenode.state.writes.item_collections import ItemCollections
from trizone.storagenode.state.writes.metering import UNMETERED, IndexRowCosts, WriteCost
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import Store

_MISSING = OldItem(None, 0)


class WriteEffect(msgspec.Struct, frozen=True):
    """A change's reply, the growth of its item collection in bytes (0 without a collection), and its cost."""

    reply: storage_pb2.WriteReply
    growth: int
    cost: WriteCost


class Items:
    """Reads and changes items for every kind of write, and keeps the clock that stamps them."""

    def __init__(self, store: Store, item_collection_bytes_max: int) -> None:
        self._store = store
        self.meter = UNMETERED
        self.in_flight = InFlightMaps()
        self.marks = Marks(store, self.in_flight)
        self.collections = ItemCollections(store, self.in_flight, item_collection_bytes_max)
        self._rows: InFlight[bytes, bytes | None] = self.in_flight.new_map()
        self._tombstones: InFlight[bytes, bytes] = self.in_flight.new_map()
        self._last_stamp = store.applied().stamp
        self.set_schema(None, None)

    def set_schema(self, schema: Table | None, local: LocalIndexes | None) -> None:
        """Set the schema that writes are evaluated under."""
        self.schema, self.local_indexes, self._global_indexes = schema, local, global_indexes_of(schema)
        self._keeps_tombstones = is_global(schema)

    @property
    def is_indexed(self) -> bool:
        """Whether the table has indexes, which affect a write's outcome."""
        return self.local_indexes is not None or self._global_indexes is not None

    def current(self, key: bytes) -> tuple[OldItem, int]:
        """The item after all writes in flight, and the position of the last such write (0: none)."""
        if (pending := self._rows.get(key)) is not None:
            position, stored = pending
            return _MISSING if stored is None else OldItem(stored, codec.size_of(stored)), position
        stored = self._store.get(key)
        return _MISSING if stored is None else OldItem(stored, codec.opened(key, stored)[0]), 0

    def effect(self, key: bytes, old: OldItem, changed: Changed) -> WriteEffect | ApiError:
        """The effect of a client's change, or an error if the item collection is full."""
        effect = self._measure(key, old, changed)
        if self.local_indexes is not None:
            if not self.collections.may_grow(key, effect.growth):
                return item_collection_too_large()
            effect.reply.collection_size = self.collections.size(key) + effect.growth
        return effect

    def charge_promised(self, key: bytes, old: OldItem, changed: Changed) -> WriteEffect:
        """Charge a change that no limit may refuse, and return its effect."""
        effect = self._measure(key, old, changed)
        self.meter.charge_promised(effect.cost)
        return effect

    def _measure(self, key: bytes, old: OldItem, changed: Changed) -> WriteEffect:
        old_size, growth = old.size, 0
        reply = storage_pb2.WriteReply(attributes=changed.attributes, old_size=old_size, new_size=changed.size)
        units = capacity.write_units(old_size, changed.size)
        index_rows: IndexRowCosts = ()
        if self._global_indexes is not None:
            before, after = _indexed(self._global_indexes, key, old, changed)
            reply.global_index_units.extend(write_units(before, after))
            if self.meter.throttles:
                index_rows = self._global_indexes.row_costs(before, after)
        if self.local_indexes is not None:
            before, after = _indexed(self.local_indexes, key, old, changed)
            growth, local_units = after.size - before.size, write_units(before, after)
            reply.local_index_units.extend(local_units)
            units += sum(local_units)
        return WriteEffect(reply, growth, WriteCost(key, units, index_rows))

    def growth(self, key: bytes, changed: Changed) -> int:
        """By how many bytes a change makes the item collection grow; 0 where there is none."""
        if self.local_indexes is None:
            return 0
        before, after = _indexed(self.local_indexes, key, self.current(key)[0], changed)
        return after.size - before.size

    def put_in_flight(
        self, key: bytes, changed: Changed, growth: int, stamp: int, position: int, flags: int = 0, origin: int = 0
    ) -> bytes:
        """Record the item's change by the entry at `position`. Returns the bytes or tombstone to store.

        `origin`: the number of the region that the change is from.
        """
        if changed.body is None:
            flags |= codec.TOMBSTONE
        stored = codec.encode(key, changed.body or b"", (flags, origin, changed.size, stamp, position))
        self._rows[key] = (position, None if changed.body is None else stored)
        if changed.body is None and self._keeps_tombstones:
            self._tombstones.put(key, position, stored)
        if self.local_indexes is not None:
            self.collections.change(key, growth, position)
        return stored

    def next_stamp(self, wall_ms: int) -> int:
        """A hybrid-logical-clock stamp above the clock's and above every stamp that this partition has seen."""
        self._last_stamp = max(make_stamp(wall_ms, 0), self._last_stamp + 1)
        return self._last_stamp

    def observe_stamp(self, stamp: int) -> None:
        """Advance the clock so that later stamps exceed this one."""
        self._last_stamp = max(self._last_stamp, stamp)

    def put_row_in_flight(self, key: bytes, stored: bytes | None, position: int) -> None:
        """Record an encoded row of a global index, or its deletion, by the entry at `position`."""
        self._rows.put(key, position, stored)

    def tombstone(self, key: bytes) -> bytes | None:
        """The unverified tombstone of a global table's missing item, in flight or applied."""
        pending = self._tombstones.get(key)
        return self._store.row(layout.tombstone_key(key)) if pending is None else pending[1]

    def is_marked(self, key: bytes) -> bool:
        """Whether a transaction holds the item."""
        return self.marks.current(key)[0] is not None

    def applied_row(self, key: bytes) -> bytes | None:
        """The item's stored bytes in the applied state. Raises CorruptItem."""
        stored = self._store.get(key)
        if stored is not None:
            codec.verify(key, stored)
        return stored


def _indexed(indexes: IndexEntries, key: bytes, old: OldItem, changed: Changed) -> tuple[Indexed, Indexed]:
    """The item before and after a change, with its entries in these indexes."""
    return indexes.of_stored(key, old.stored), indexes.of(key, changed.body, changed.size)
