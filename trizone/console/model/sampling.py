"""Reads a bounded sample of a table or index, and sorts its items into entity types.

An *entity type* is a kind of item in a table that holds several, such as customers and orders. It is inferred from an
attribute that names the type, or from key prefixes such as ORDER#.
"""

from collections import defaultdict, deque
from collections.abc import Callable, Hashable, Sequence
from typing import Final, NamedTuple

from trizone.console.model.actions import ApiAction, Json
from trizone.console.model.paging import Send
from trizone.data_tools.design.drafts.entities import (
    NAME_LENGTH_MAX,
    entities_in,
    key_prefixes,
    prefix_pattern,
    type_attribute,
)
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import kind_and_content
from trizone.dynamo.table import KeySchema
from trizone.dynamo.throttling import PROVISIONED_EXCEEDED, THROTTLING
from trizone.dynamo.values import Item

SEGMENTS: Final = 8
"""A Scan is sampled in this many segments: it goes by hash, so its start would show one partition, or even one key."""
# A round reads one page of each unfinished segment. Pages are sized so that this many rounds fill the sample.
ROUNDS: Final = 5
UNITS_MAX: Final = 2_000
"""No further round starts after so many read units: 8 MB of a table."""


class ItemSample[Kept](NamedTuple):
    """What was kept of each item, whether the search has no others, and the read units that it took."""

    items: list[Kept]
    is_whole: bool
    units: float


def read_sample[Kept](send: Send, search: ApiAction, items_max: int, keep: Callable[[Item], Kept]) -> ItemSample[Kept]:
    """Read about `items_max` results of a Scan or Query, until throttled. `keep` shrinks an item. Raises ApiError."""
    segments: list[Json] = [{"Segment": at, "TotalSegments": SEGMENTS} for at in range(SEGMENTS)]
    waiting = deque(segments if search.operation == "Scan" else [{}])
    request = search.request | {"Limit": items_max // (ROUNDS * len(waiting)), "ReturnConsumedCapacity": "TOTAL"}
    items: list[Kept] = []
    units = 0.0
    while waiting and len(items) < items_max and units < UNITS_MAX:
        for _ in range(len(waiting)):
            try:
                response = send(ApiAction(search.operation, request | (members := waiting.popleft())))
            except ApiError as error:
                if items and error.type in (PROVISIONED_EXCEEDED, THROTTLING):
                    return ItemSample(items, False, units)
                raise
            items += map(keep, response["Items"])
            units += response["ConsumedCapacity"]["CapacityUnits"]
            if key := response.get("LastEvaluatedKey"):
                waiting.append(members | {"ExclusiveStartKey": key})
    return ItemSample(items, not waiting, units)


def values_of(item: Item, names: Sequence[str]) -> Hashable:
    """Return the values of key attributes, for comparisons."""
    return tuple(kind_and_content(item[name]) for name in names)


class EntityTypes:
    """Learns the types from a table's items, as `trizone design init` does, and recognises their entries in indexes."""

    def __init__(self, items: Sequence[Item], keys: KeySchema) -> None:
        self._keys, self._attribute, self._pattern = keys, type_attribute(items), prefix_pattern(items, keys)
        self._by_key: dict[Hashable, str] = {}
        self._by_prefixes: defaultdict[Hashable, set[str]] = defaultdict(set)
        # The empty strings say that no item comes with a type already assigned.
        groups = entities_in(items, [""] * len(items), keys)
        for label, members in groups.items():
            name = label or self._shared_name(members) or ("other" if len(groups) > 1 else "item")
            for item in members:
                self._by_key[values_of(item, keys.attributes)] = name
                self._by_prefixes[key_prefixes(item, keys, self._pattern)].add(name)
        self.names = sorted(set(self._by_key.values()))
        # The type attribute is trusted for other items only if all its values in the sample became names of types.
        self._follows_attribute = {"", *self.names}.issuperset(map(self._declared, items))

    def name_of(self, item: Item) -> str:
        """Return the type of any item or index entry of the table.

        That is the type of the sampled item with this key, or else the one that the item declares, or else the only one
        whose keys have the same prefixes.
        """
        if name := self._by_key.get(values_of(item, self._keys.attributes)):
            return name
        if self._follows_attribute and (name := self._declared(item)):
            return name
        alike = self._by_prefixes.get(key_prefixes(item, self._keys, self._pattern), set())
        return min(alike) if len(alike) == 1 else "unknown"

    def _declared(self, item: Item) -> str:
        """Return the value of the item's type attribute, or ""."""
        return str(item.get(self._attribute, {}).get("S", ""))[:NAME_LENGTH_MAX]

    def _shared_name(self, items: Sequence[Item]) -> str:
        """Return the type attribute or the sort key, such as "metadata", if several items all have the same."""
        for attribute in (self._attribute, *self._keys.range) if len(items) > 1 else ():
            if len(values := {each.get(attribute, {}).get("S") for each in items}) == 1 and (name := values.pop()):
                return str(name)[:NAME_LENGTH_MAX]
        return ""
