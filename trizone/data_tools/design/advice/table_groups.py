"""Groups the tables that a test suite creates under random names, so that a report shows them as one.

A name's *stem* has a star for each part that looks generated, as in `orders-*`. A table's *place* is the key of its
group: its schema and its stem.
"""

import re
from collections import defaultdict
from collections.abc import Hashable
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from trizone.data_tools.design.advice.tallies import BusyKeys
from trizone.dynamo.table import Index, Table
from trizone.dynamo.throttling import Direction

GROUPS_MAX: Final = 100
INDEXES_MAX: Final = 50
TABLES_KEPT: Final = 10_000
"""The places of this many recently used tables are remembered."""
NAMES_OF_A_SCHEMA_MAX: Final = 6
"""Once this many groups have the same schema, further new tables with it form one group, whatever their names."""
_UUID: Final = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
_RANDOM: Final = re.compile(r"[0-9]+|[0-9a-f]{6,}|(?=.*[0-9]).{4,}|.*[b-df-hj-np-tv-xz]{5}.*", re.IGNORECASE)
"""Matches a word that looks random: a number, hex digits, a mix with digits, or five consonants in a row."""
_NUMBERED: Final = re.compile(r"([a-z]*[g-z][a-z]{2,})[0-9]+", re.IGNORECASE)
"""Matches a real word followed by a number, such as orders12."""


@dataclass(eq=False)
class TableGroup:
    """Tables that are reported as one.

    `table` is the latest, with the indexes of all. `created` and `removed` count items, and `grown` bytes. By index,
    `loads` has the keys that consume the most units, and `additions` those that gain the most bytes.
    """

    table: Table
    stem: str
    has_several: bool = False
    created: int = 0
    removed: int = 0
    grown: int = 0
    loads: dict[tuple[str, Direction], BusyKeys] = field(default_factory=lambda: defaultdict(BusyKeys))
    additions: dict[str, BusyKeys] = field(default_factory=lambda: defaultdict(BusyKeys))

    @property
    def name(self) -> str:
        """The name in a report, such as `orders`, or `orders-*` for several names."""
        return self.stem if self.has_several else self.table.name


class TableGroups:
    """The groups of all observed tables. Tables that are older than the observation keep their names."""

    def __init__(self) -> None:
        self._groups: dict[tuple[Hashable, str], TableGroup] = {}
        self._places: dict[Hashable, tuple[Hashable, str]] = {}

    @property
    def all(self) -> list[TableGroup]:
        """The groups, in the order of their first use."""
        return list(self._groups.values())

    def of(self, table: Table, *, is_new: bool) -> TableGroup | None:
        """Return the table's group, or None if there are too many. A change of indexes does not change the group."""
        identity = table.id, table.name, table.created  # each cluster of a test suite has the same ids
        place = self._places.pop(identity) if identity in self._places else self._place(table, is_new=is_new)
        self._places[identity] = place  # now the most recently used
        if len(self._places) > TABLES_KEPT:
            del self._places[next(iter(self._places))]
        if place not in self._groups and len(self._groups) >= GROUPS_MAX:
            return None
        group = self._groups.setdefault(place, TableGroup(table, place[1]))
        group.has_several |= group.table.name != table.name
        group.table = _with_indexes_of(group.table, table)
        return group

    def _place(self, table: Table, *, is_new: bool) -> tuple[Hashable, str]:
        """Choose the key of the group for a table that is seen for the first time."""
        stem = _stem(table.name) if is_new else table.name
        keys = table.keys, tuple(table.attribute_types[name] for name in table.keys.attributes)
        schema = keys, frozenset((each.name, each.keys) for each in table.local_indexes + table.global_indexes)
        # Generated names must also agree in their indexes, while a fixed name only needs the same primary key.
        place = (schema if "*" in stem else keys, stem)
        if is_new and place not in self._groups:
            alike = [each for each in self._groups.values() if _is_like(each.table, table)]
            if len(alike) >= NAMES_OF_A_SCHEMA_MAX:
                return schema, "*"
        return place


def _is_like(one: Table, other: Table) -> bool:
    return one.keys == other.keys and one.attribute_types == other.attribute_types


def _with_indexes_of(earlier: Table, table: Table) -> Table:
    """Return `table` with the indexes of `earlier` added, because requests may have used an index that is gone."""
    names = {each.name for each in table.local_indexes + table.global_indexes}

    def joined(current: tuple[Index, ...], former: tuple[Index, ...]) -> tuple[Index, ...]:
        return (*current, *(each for each in former if each.name not in names))[:INDEXES_MAX]

    local = joined(table.local_indexes, earlier.local_indexes)
    return replace(table, local_indexes=local, global_indexes=joined(table.global_indexes, earlier.global_indexes))


def _stem(name: str) -> str:
    """Return the name with a star for each part that looks generated."""

    def starred(word: re.Match[str]) -> str:
        if numbered := _NUMBERED.fullmatch(word[0]):
            return f"{numbered[1]}*"
        return "*" if _RANDOM.fullmatch(word[0]) else word[0]

    without_uuids = _UUID.sub("*", name)
    with_stars = re.sub("[A-Za-z0-9]+", starred, without_uuids)
    return re.sub(r"\*([-_.]\*)+", "*", with_stars)  # adjacent stars become one
