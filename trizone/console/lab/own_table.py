"""Judges other keys for one of the user's tables, by simulating writes of its items at a chosen rate.

The design lab reads a `TableSample` once, and calls `outcome` for each `KeyChoice`. Nothing is written to the table.
Wherever an index is named, "" stands for the table itself, and `TRIAL_INDEX` for a global index that the user is trying
out. An *entity* is a type of item, such as customer or order. *Sharding* spreads a partition key over several suffixes.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from heapq import nsmallest
from typing import Final, NamedTuple

from trizone.console.lab.outcomes import LoadView, load_view
from trizone.console.model.item_actions import search
from trizone.console.model.paging import Send
from trizone.console.model.sampling import EntityTypes, read_sample, values_of
from trizone.data_tools.design.usage import KEYS_SHOWN, LoadCounter, key_text
from trizone.dynamo.capacity import write_units
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.indexes import IndexProjection
from trizone.dynamo.item import item_size
from trizone.dynamo.keys import RANGE_KEY_SIZE_MAX, index_partition_hash, kind_and_content
from trizone.dynamo.table import KeySchema
from trizone.dynamo.values import Item

SAMPLE_ITEMS: Final = 5_000
ATTRIBUTES_MAX: Final = 50
NAME_SIZE_MAX: Final = 255
SHARDED_KEYS_MAX: Final = 200
"""Only this many of the busiest keys are sharded.

Quieter keys spread evenly without suffixes, and hashing all of theirs would take seconds.
"""
TRIAL_INDEX: Final = "(new)"


class SampledItem(NamedTuple):
    """The attributes that could be keys, and the units of a put: in the table ("") and in each index that holds it."""

    scalars: Item
    units: dict[str, float]


class KeyChoice(NamedTuple):
    """The keys and the writes a second to simulate. Empty strings stand for choices that were not made.

    `entity` limits the writes to one type of item. `index_key` is the partition key of the trial index.
    """

    partition_key: str
    sort_key: str
    rate: float
    shards: int = 1
    entity: str = ""
    index_key: str = ""


class AttributeLookup(NamedTuple):
    """How to find the items that have one value of an attribute. The numbers of items are means over its values."""

    attribute: str
    values: int
    operation: str
    index_name: str
    read: float
    returned: float


class KeyOutcome(NamedTuple):
    """The result of a simulation.

    `keyless` counts the items that lack a valid key, and `overwritten` those that another with the same key would
    replace.
    """

    loads: list[LoadView]
    keyless: int
    overwritten: int
    lookups: list[AttributeLookup]


class TableSample:
    """Items of a table, which the constructor reads. It raises ApiError and ValueError.

    `types` maps each attribute that could be a key to S, N or B. `entities` has the entity of each of `items`.
    """

    def __init__(self, send: Send, table: TableSpec) -> None:
        self.table = table
        self._indexes = [IndexProjection(table.table, each) for each in table.local_indexes + table.global_indexes]
        scan = search(table, "", (), (), descending=False)
        self.items, self.is_whole, self.units = read_sample(send, scan, SAMPLE_ITEMS, self._sampled)
        if not self.items:
            raise ValueError(f"{table.name} has no items to simulate with.")
        scalars = [each.scalars for each in self.items]
        self.entities = list(map(EntityTypes(scalars, table.keys).name_of, scalars))
        self.types: dict[str, str] = {**table.key(), **table.attribute_types}
        counts = Counter((name, kind) for item in scalars for name, value in item.items() for kind in value)
        for (name, kind), _ in counts.most_common(ATTRIBUTES_MAX):
            self.types.setdefault(name, kind)

    def outcome(self, choice: KeyChoice) -> KeyOutcome:
        """Simulate the choice, with each item written equally often. Raises ValueError."""
        if choice.partition_key == choice.sort_key:
            raise ValueError(f"The table cannot have {choice.sort_key} as both partition key and sort key.")
        key = list(filter(None, (choice.partition_key, choice.sort_key)))
        stored = self._having(key, self.items)
        chosen = (each for each, name in zip(self.items, self.entities, strict=True) if choice.entity in ("", name))
        if not (written := self._having(key, chosen)):
            raise ValueError(f"None of the items to write has {' and '.join(key)}; choose other keys.")
        # The attributes of the partition key, for the table and for each global index.
        sources = {"": (choice.partition_key,), **{each.name: each.keys.hash for each in self.table.global_indexes}}
        sources |= {TRIAL_INDEX: (choice.index_key,)} if choice.index_key else {}
        loads = [self._load(index, names, written, choice) for index, names in sources.items()]
        lookups = [self._lookup(name, sources, stored, choice) for name in self.types]
        distinct = len({values_of(each.scalars, key) for each in stored})
        return KeyOutcome(loads, len(self.items) - len(stored), len(stored) - distinct, lookups)

    def _sampled(self, item: Item) -> SampledItem:
        """Reduce an item to what the simulation needs."""
        size = item_size(item)
        # Only the sizes of the index entries matter, so the encoded forms are left empty.
        entries = {each.index.name: each.entry(b"", item, b"", size) for each in self._indexes}
        units = {name: write_units(0, entry.size) for name, entry in entries.items() if entry}
        names = nsmallest(ATTRIBUTES_MAX, (name for name in item if _could_be_key(item, name)))
        names += (name for name, kind in self.table.attribute_types.items() if item.get(name, {}).get(kind))
        return SampledItem({name: item[name] for name in names}, units | {"": write_units(0, size)})

    def _having(self, names: Sequence[str], items: Iterable[SampledItem]) -> list[SampledItem]:
        """Return the items that have all these attributes, each with its type in `types`."""
        return [each for each in items if all(self.types[name] in each.scalars.get(name, ()) for name in names)]

    def _load(self, index: str, names: tuple[str, ...], written: list[SampledItem], choice: KeyChoice) -> LoadView:
        """Judge the write load on the partitions of `index`, whose partition key has the attributes `names`."""
        # Which of an item's `units` count here. Local indexes share the table's partitions, and the trial index is
        # taken to hold whole items.
        charged = {"": ["", *(each.name for each in self.table.local_indexes)], TRIAL_INDEX: [""]}.get(index, [index])
        # For each value of the partition key: one item that has it, and the units of all writes to it.
        by_key: dict[object, tuple[Item, list[float]]] = {}
        for item, units in self._having(names, written):
            by_key.setdefault(values_of(item, names), (item, []))[1].extend(units.get(each, 0) for each in charged)
        counter, schema = LoadCounter(), KeySchema(names)
        busiest = sorted(((item, sum(units)) for item, units in by_key.values() if any(units)), key=lambda at: -at[1])
        for rank, (item, total) in enumerate(busiest):
            shards = 1 if index or rank >= SHARDED_KEYS_MAX else choice.shards
            for key in _with_suffixes(item, names[0], shards):
                label = key_text(names, key) if rank < KEYS_SHOWN else None
                counter.add(index_partition_hash(schema, key), label, total * choice.rate / len(written) / shards)
        return load_view(counter.load(self.table.name, index, "Write"))

    def _lookup(
        self, name: str, sources: dict[str, tuple[str, ...]], stored: list[SampledItem], choice: KeyChoice
    ) -> AttributeLookup:
        """Return how to find items by the attribute `name`: through a partition key in `sources`, or by a Scan."""
        having = self._having([name], stored)
        values = len({values_of(each.scalars, [name]) for each in having})
        returned = len(having) / (values or 1)
        for index, names in sources.items():  # a sparse index would miss the items that lack its sort key
            if names == (name,) and (index == TRIAL_INDEX or all(index in each.units for each in having)):
                operation = "Query" if index or choice.sort_key else "GetItem"
                repeats = f" on {choice.shards} shards" if choice.shards > 1 and not index else ""
                return AttributeLookup(name, values, operation + repeats, index, returned, returned)
        return AttributeLookup(name, values, "Scan", "", len(stored), returned)


def _could_be_key(item: Item, name: str) -> bool:
    kind, content = kind_and_content(item[name])
    is_scalar = kind in ("S", "N", "B") and len(name.encode()) <= NAME_SIZE_MAX
    return is_scalar and 0 < len(content.encode()) <= RANGE_KEY_SIZE_MAX


def _with_suffixes(item: Item, name: str, shards: int) -> list[Item]:
    content = kind_and_content(item[name])[1]
    return [{name: {"S": f"{content}#{shard}"}} for shard in range(shards)] if shards > 1 else [item]
