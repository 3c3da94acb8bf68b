"""Generates the sample: the items that represent a design's tables in production. It is deterministic.

Each entity (a kind of item) has rules for its attributes, items that are *given* in the design file, or both. To make
an item, the independent values are *drawn* first. It is then *completed* with derived attributes and index entries.
"""

from collections import defaultdict
from collections.abc import Iterator
from functools import lru_cache
from hashlib import blake2b
from typing import Final, NamedTuple

import msgspec

from trizone.data_tools.design.distributions import ComputedShard, Draw, ValueTemplate
from trizone.data_tools.design.model import Design, DesignError, Entity, all_hold
from trizone.dynamo.errors import ApiError
from trizone.dynamo.indexes import IndexEntry, IndexProjection, check_put_size
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size, item_too_large
from trizone.dynamo.keys import HASH_SIZE, row_key, validate_index_keys, validate_item_key
from trizone.dynamo.table import Index, KeySchema, Table, Throughput
from trizone.dynamo.values import Item, dump

_ENTITY_ITEMS_MIN: Final = 8
ENTITY_ITEMS_MAX: Final = 1_500
ITEMS_MAX: Final = 15_000
BYTES_MAX: Final = 16 << 20
"""The budget for all generated items of a design, estimated from `PROBES` items of each entity."""
PROBES: Final = 20
ALL_BYTES_MAX: Final = 256 << 20
"""The hard limit on the sample with its index entries."""
TABLE: Final = ""
"""Stands for the table itself among the names of its indexes."""


class SampleItem(msgspec.Struct, frozen=True, eq=False):
    """An item with what it was made of."""

    entity: Entity
    drawn: Item
    """The values that depend on no others."""
    shares: dict[str, float]
    """For each generated one, the share of the entity's items that have the same value."""
    values: Item
    """All attributes, also those that are not stored."""
    item: Item
    entries: dict[str, IndexEntry]
    """The item's entry in the `TABLE`, and in each index that holds it."""

    @property
    def key(self) -> bytes:
        """Its row key."""
        return self.entries[TABLE].key


def indexes_of(table: Table) -> dict[str, Index]:
    """Return the local and global indexes, by name."""
    return {index.name: index for index in table.local_indexes + table.global_indexes}


class KeySpace(NamedTuple):
    """A set of partitions: a table with its local indexes, or one global index."""

    name: str
    """The global index's name, or `TABLE`."""
    keys: KeySchema
    throughput: Throughput
    local_indexes: tuple[str, ...] = ()

    @property
    def targets(self) -> tuple[str, ...]:
        """The names of all that is stored in its partitions."""
        return self.name, *self.local_indexes

    @property
    def has_collections(self) -> bool:
        """Whether several items can have the same partition key."""
        return self.name != TABLE or bool(self.keys.range)


def key_spaces(table: Table) -> list[KeySpace]:
    """Return the table's own key space, and then those of its global indexes."""
    own = KeySpace(TABLE, table.keys, table.throughput, tuple(index.name for index in table.local_indexes))
    return [own, *(KeySpace(index.name, index.keys, index.throughput) for index in table.global_indexes)]


class Sample:
    """The sample items of a design. Making an item that its table would refuse raises DesignError."""

    def __init__(self, design: Design) -> None:
        self.design = design
        self._projections = {
            name: [IndexProjection(table, index) for index in indexes_of(table).values()]
            for name, table in design.tables.items()
        }
        self._sizes = {name: self._size_of(entity) for name, entity in design.entities.items()}
        self._bytes = 0
        self._first_batches: dict[str, list[SampleItem]] = {}
        self.items = {name: self._stored_items(entity) for name, entity in design.entities.items()}
        """The items by entity, including those that a later item of the same key overwrites."""
        self.stored: dict[str, dict[bytes, SampleItem]] = {name: {} for name in design.tables}
        """The items that are not overwritten, by table and row key."""
        for name, items in self.items.items():
            self.stored[design.entities[name].table] |= {each.key: each for each in items}
        self._collections: dict[tuple[str, str], dict[bytes, list[SampleItem]]] = {}

    def collections(self, table: str, index: str) -> dict[bytes, list[SampleItem]]:
        """Return the stored items by the hash of their partition key in the index, all in the index's order."""
        if (table, index) not in self._collections:
            found = self._collections[table, index] = defaultdict(list)
            held = (each for each in self.stored[table].values() if index in each.entries)
            for each in sorted(held, key=lambda each: each.entries[index].key):
                found[each.entries[index].key[:HASH_SIZE]].append(each)
        return self._collections[table, index]

    def new_items(self, entity: Entity, first: int = 1, written_s: float = 0.0) -> Iterator[SampleItem]:
        """Return a batch of items to put, numbered from `first`, and written `written_s` after the design's time.

        An entity that cannot generate items returns its given ones.
        """
        if not self.is_generated(entity):
            return iter(self.items[entity.name])
        size = self._sizes[entity.name]
        items = (self._drawn(entity, place, size, first, written_s) for place in range(size))
        if (first, written_s) != (1, 0.0):
            return items
        if entity.name not in self._first_batches:  # a prediction asks for it several times
            self._first_batches[entity.name] = list(items)
        return iter(self._first_batches[entity.name])

    def changed(self, before: SampleItem, changes: Item) -> SampleItem:
        """Return the item with other values, and with the attributes that follow from them."""
        return self._completed(before.entity, before.drawn | changes, before.shares)

    def is_overwritten(self, item: SampleItem) -> bool:
        """Return whether a later item of the sample has the same key."""
        return self.stored[item.entity.table][item.key] is not item

    def is_generated(self, entity: Entity) -> bool:
        """Return whether the entity has rules for its whole key, and so can make more items than the given ones."""
        keys = self.design.tables[entity.table].keys.attributes
        return {*keys, *entity.roots(*keys)} <= entity.attributes.keys()

    def weight(self, entity: Entity) -> float:
        """Return how many items in production each sample item of the entity represents."""
        is_whole = entity.count <= max(len(entity.items), self._sizes[entity.name])
        return 1.0 if is_whole else entity.count / len(self.items[entity.name])

    def _size_of(self, entity: Entity) -> int:
        """Return how many items of the entity the sample has room for."""
        if not self.is_generated(entity):
            return len(entity.items)
        size = max(_bytes_of(self._drawn(entity, place, PROBES, 1, 0.0)) for place in range(PROBES))
        per_entity = min(ITEMS_MAX, BYTES_MAX // size) // len(self.design.entities)
        return max(_ENTITY_ITEMS_MIN, min(ENTITY_ITEMS_MAX, per_entity))

    def _stored_items(self, entity: Entity) -> list[SampleItem]:
        """Make the entity's existing items. Of those with the same identity, only the first is kept."""
        size = max(len(entity.items), min(entity.count, self._sizes[entity.name]))
        items: dict[bytes | int, SampleItem] = {}
        for place in range(size):
            item = self._drawn(entity, place, size, 1, None)
            identity = {name: item.values[name] for name in entity.identity if name in item.values}
            items.setdefault(dump(identity) if identity else place, item)
            self._bytes += _bytes_of(item)
            if self._bytes > ALL_BYTES_MAX:
                sentence = f"The sample exceeds {ALL_BYTES_MAX >> 20} MB with its indexes; use fewer or smaller items."
                raise DesignError(sentence, ("entities", entity.name))
        return list(items.values())

    def _drawn(self, entity: Entity, place: int, size: int, first: int, written_s: float | None) -> SampleItem:
        """Make the item at position `place` in a batch of `size`. `written_s` is None for an existing item."""
        drawn = {}
        shares = {}
        for name, rule in entity.attributes.items():
            distribution = rule.distribution
            if isinstance(distribution, ComputedShard):
                shares[name] = 1 / distribution.shards
            elif not isinstance(distribution, ValueTemplate):
                draw = Draw(
                    first + place,
                    _quantiles(f"{entity.name}/{name}/{first}", size)[place],
                    size,
                    entity.count,
                    written_s,
                )
                drawn[name], shares[name] = distribution.draw(draw)
        given = entity.items[place % len(entity.items)] if entity.items else {}
        # The given items come first, with drawn values in their gaps. Later items copy only what has no rule.
        if written_s is None and place < len(entity.items):
            return self._completed(entity, drawn | given, shares, place + 1)
        copied = {name: value for name, value in given.items() if name not in entity.attributes}
        return self._completed(entity, drawn | copied, shares)

    def _completed(self, entity: Entity, drawn: Item, shares: dict[str, float], number: int = 0) -> SampleItem:
        """Build and validate the item with these drawn values. `number` identifies a given item in an error."""
        table = self.design.tables[entity.table]
        try:
            values = _values(entity, drawn)
            hidden = {name for name, attribute in entity.attributes.items() if not attribute.stored}
            item = {name: value for name, value in values.items() if name not in hidden}
            validate_item_key(table, item)
            validate_index_keys(table, item)
            size = item_size(item)
            check_put_size(table, item, size)
        except ApiError as error:
            which = f"Item {number}" if number else "An item"
            path = ["items"] if number else []
            sentence = f"{which} of {entity.name} does not fit the table {table.name}: {error.message.rstrip('.')}."
            raise DesignError(sentence, ("entities", entity.name, *path)) from None
        key = row_key(table.keys, table.attribute_types, item)
        body = dump(item)
        entries = {TABLE: IndexEntry(key, body, size)}
        for projection in self._projections[table.name]:
            if (entry := projection.entry(key, item, body, size)) is not None:
                entries[projection.index.name] = entry
        return SampleItem(entity, drawn, shares, values, item, entries)


def _bytes_of(item: SampleItem) -> int:
    return sum(entry.size for entry in item.entries.values())


def _values(entity: Entity, drawn: Item) -> Item:
    """Return the drawn and the derived values, without those whose `when` does not hold."""
    values = {name: value for name, value in drawn.items() if name not in entity.attributes}
    for name, attribute in entity.attributes.items():
        if attribute.when and not all_hold(attribute.when, values):
            continue
        if name in drawn:
            values[name] = drawn[name]
        elif isinstance(derived := attribute.distribution, ValueTemplate | ComputedShard):
            if all(each in values for each in derived.inputs):
                values[name] = derived.of(values)
            if len(values.get(name, {}).get("S", "")) > ITEM_SIZE_MAX:
                raise item_too_large()
    return values


@lru_cache(maxsize=256)
def _quantiles(seed: str, size: int) -> list[float]:
    """Return `size` evenly spaced quantiles, in an order that is independent of any other seed's."""
    places = sorted(range(size), key=lambda place: blake2b(f"{place}/{seed}".encode(), digest_size=8).digest())
    return [(place + 0.5) / size for place in places]
