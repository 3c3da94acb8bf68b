"""An immutable map from ids to catalog records, with cached queries that are updated incrementally. Pure.

`Topology` keeps its tables, partitions and nodes in such maps, so that code which runs for each catalog change need not
scan them all. The queries are `where`, a filter, and `totals`, a sum by key. `differing` and `maybe_newer` find what
has changed.

A query scans once, and its result is cached under its function. `changed` then carries the result to each later
version, so a query's function must be defined at module level and depend on the record alone. Any other mapping may be
passed too, and is scanned every time.
"""

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping
from typing import Any, NamedTuple

EDITS_KEPT = 64
"""How many edits a map remembers. A comparison with an older version scans all records."""


class _Edit(NamedTuple):
    """One step from a map to the next: the `ids` that were added, replaced or removed.

    `token` identifies the map before the step, in which no record had a catalog version above `version`.
    """

    token: object
    version: int
    ids: tuple[int, ...]


class RecordMap[Record](dict[int, Record]):
    """One version of the map, with its recent edits and its cached query results. Never change its entries."""

    __slots__ = ("edits", "selections", "token", "totals")

    def __init__(self, records: Mapping[int, Record]) -> None:
        super().__init__(records)
        self.token = object()  # lets later versions refer to this one without keeping it alive
        self.edits: tuple[_Edit, ...] = ()  # newest first
        self.selections: dict[Callable[[Record], object], dict[int, Record]] = {}
        self.totals: dict[Callable[[Record], Iterable[tuple[Any, int]]], Counter[Any]] = {}


def changed[Record](
    records: Mapping[int, Record], new: Mapping[int, Record], removed: Collection[int], version: int = 0
) -> Mapping[int, Record]:
    """Return a copy of `records` with `new` stored and `removed` deleted, or `records` itself if both are empty.

    `version` is the catalog version before this change, so that no record has a higher one. `maybe_newer` relies on it.
    """
    if not new and not removed:
        return records
    after = RecordMap(records)
    after.update(new)
    for id_ in removed:
        after.pop(id_, None)
    if isinstance(records, RecordMap):
        ids = tuple(dict.fromkeys((*new, *removed)))
        after.edits = (_Edit(records.token, version, ids), *records.edits[: EDITS_KEPT - 1])
        _update_cached_queries(records, after, ids)
    return after


def _update_cached_queries[Record](before: RecordMap[Record], after: RecordMap[Record], ids: tuple[int, ...]) -> None:
    """Copy the cached query results of `before` to `after`, evaluating only the records with these ids again."""
    for test, known in before.selections.copy().items():  # another thread may add a query
        selected = after.selections[test] = known.copy()
        for id_ in ids:
            if id_ in after and test(after[id_]):
                selected[id_] = after[id_]
            else:
                selected.pop(id_, None)
    for amounts, sums in before.totals.copy().items():
        total = after.totals[amounts] = sums.copy()
        _add(total, (before[id_] for id_ in ids if id_ in before), amounts, -1)
        _add(total, (after[id_] for id_ in ids if id_ in after), amounts, 1)


def where[Record](records: Mapping[int, Record], test: Callable[[Record], object]) -> Collection[Record]:
    """Return the records that pass the test, in no particular order."""
    cache = records.selections if isinstance(records, RecordMap) else {}
    if test not in cache:
        cache[test] = {id_: record for id_, record in records.items() if test(record)}
    return cache[test].values()


def totals[Record, Key: Hashable](
    records: Mapping[int, Record], amounts: Callable[[Record], Iterable[tuple[Key, int]]]
) -> Counter[Key]:
    """Return the sums, by key, of the (key, amount) pairs that `amounts` gives for each record.

    The caller may change the result. A key whose records have all gone may remain, with a sum of 0.
    """
    cache = records.totals if isinstance(records, RecordMap) else {}
    if amounts not in cache:
        _add(total := Counter[Key](), records.values(), amounts, 1)
        cache[amounts] = total
    return cache[amounts].copy()


def _add[Key: Hashable, Record](
    total: Counter[Key], records: Iterable[Record], amounts: Callable[[Record], Iterable[tuple[Key, int]]], sign: int
) -> None:
    for record in records:
        for key, amount in amounts(record):
            total[key] += sign * amount


def differing[Record](before: Mapping[int, Record], after: Mapping[int, Record]) -> list[int]:
    """Return the sorted ids of the records that were added, replaced or removed. Records are compared by identity."""
    if before is after:
        return []
    token = before.token if isinstance(before, RecordMap) else None
    ids = _edited_since(after, lambda edit: edit.token is token) or before.keys() | after.keys()
    return sorted(id_ for id_ in ids if before.get(id_) is not after.get(id_))


def maybe_newer[Record](records: Mapping[int, Record], version: int) -> Iterable[Record]:
    """Return a superset of the records that have changed after the catalog version `version`."""
    ids = _edited_since(records, lambda edit: edit.version <= version)
    return [records[id_] for id_ in sorted(ids) if id_ in records] if ids else records.values()


def _edited_since[Record](records: Mapping[int, Record], is_oldest_wanted: Callable[[_Edit], bool]) -> set[int] | None:
    """Return the ids of all edits back to the newest that passes `is_oldest_wanted`, or None if that is forgotten."""
    ids: set[int] = set()
    for edit in records.edits if isinstance(records, RecordMap) else ():
        ids.update(edit.ids)
        if is_oldest_wanted(edit):
            return ids
    return None
