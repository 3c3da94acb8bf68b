"""Plans the requests for a design's read pattern, and executes the plan on the sample items or on a cluster.

A *run* is one execution of a pattern, by a caller who knows the values of its `given` attributes. `bound` turns these
into the comparisons that are *wanted*, `plan_on` splits those into key conditions and a filter, and `follow` reads.

A `SampleItem` belongs to an *entity*, a kind of item. Its `item` is what the table stores, its `values` also include
attributes that exist only as input for keys, and its `entries` are its rows in the table and in each index.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import cmp_to_key
from typing import Any, Final, NamedTuple, Protocol

import msgspec

from trizone.cluster.cost import item_cost, page_cost
from trizone.data_tools.design.key_conditions import key_conditions
from trizone.data_tools.design.model import AccessPattern, Comparison, Comparisons, all_hold, equal_to
from trizone.data_tools.design.sample import TABLE, Sample, SampleItem, indexes_of
from trizone.data_tools.design.usage import Units
from trizone.dynamo.capacity import PAGE_BYTES_MAX, READ_UNIT_SIZE, read_units
from trizone.dynamo.indexes import projected_names
from trizone.dynamo.keys import index_partition_hash, row_key
from trizone.dynamo.table import Index, Table
from trizone.dynamo.values import AttributeValue, Item, compare

BATCH_KEYS_MAX: Final = 100


def _order(left: AttributeValue, right: AttributeValue) -> int:
    return compare(left, right) or 0


BY_VALUE: Final = cmp_to_key(_order)


class AccessPlan(msgspec.Struct, frozen=True):
    """The plan for one run of a pattern. `requests` has the key condition of each shard; a Scan's is empty."""

    pattern: AccessPattern
    table: Table
    index: Index | None
    wanted: Comparisons
    requests: list[Comparisons]
    fixed: set[str]
    """The attributes whose values the key conditions fix."""
    ranged: set[str]
    """The attributes that the key conditions limit to a range."""
    filter: Comparisons
    is_sorted: bool
    """The items arrive in the order that the pattern asks for."""
    fetches: bool
    """The index lacks attributes, which then come from the table."""

    @property
    def target(self) -> str:
        """The index's name, or `TABLE`."""
        return self.index.name if self.index else TABLE

    @property
    def is_global(self) -> bool:
        """Whether it reads a global index."""
        return self.index in self.table.global_indexes

    @property
    def operation(self) -> str:
        """The DynamoDB operation that the plan uses."""
        if not (request := self.requests[0]):
            return "Scan"
        if self.index or len(equalities(request)) < len(self.table.keys.attributes):
            return "Query"
        return "TransactGetItems" if self.pattern.transaction else "GetItem"

    @property
    def limit(self) -> int:
        """The `Limit` of each request; 0 for none."""
        is_search = self.operation == "Scan" and self.wanted  # small pages would only multiply its requests
        return self.pattern.limit if self.is_sorted and not is_search else 0

    @property
    def ignores_caller(self) -> bool:
        """Whether its keys use nothing of what the caller knows."""
        return bool(self.pattern.given) and self.fixed.isdisjoint(self.pattern.given)

    def wants(self, item: SampleItem) -> bool:
        """Return whether the application asks for this item."""
        return any(item.entity is each for each in self.pattern.entities) and all_hold(self.wanted, item.values)


class ReadPage(NamedTuple):
    """One response. `next` is None on the last page."""

    items: list[SampleItem]
    scanned: int
    units: Mapping[str, float]
    next: Any = None


class Reading(NamedTuple):
    """The result of one run of a plan. `items` are those that the application keeps."""

    items: list[SampleItem]
    scanned: int
    units: Units
    requests: int


class PageSource(Protocol):
    """Answers a plan's requests."""

    def page(self, plan: AccessPlan, request: Comparisons, start: Any) -> ReadPage:
        """Return a page of Query or Scan; `start` is None or the `next` of the one before."""

    def get(self, plan: AccessPlan, keys: list[Item]) -> ReadPage:
        """Read the table's items with these keys, in one request."""


def candidates(sample: Sample, pattern: AccessPattern) -> list[SampleItem]:
    """Return the items that any run of the pattern may ask for."""
    needed = {*pattern.given, *filter(None, (pattern.range, pattern.order_by))}
    items = (each for entity in pattern.entities for each in sample.items[entity.name])
    return [each for each in items if needed <= each.values.keys() and all_hold(pattern.where, each.values)]


def bound(pattern: AccessPattern, example: SampleItem, among: list[SampleItem]) -> Comparisons:
    """Return the comparisons of a run with the example's `given` values. A range covers the middle half of items."""
    wanted = pattern.where | {name: equal_to(example.values[name]) for name in pattern.given}
    if pattern.range:
        values = sorted((each.values[pattern.range] for each in among if all_hold(wanted, each.values)), key=BY_VALUE)
        wanted[pattern.range] = Comparison("between", (values[len(values) // 4], values[-1 - len(values) // 4]))
    return wanted


def plan_on(sample: Sample, pattern: AccessPattern, target: str, wanted: Comparisons) -> AccessPlan:
    """Return the best plan on `target`, an index or `TABLE`. It is a Scan if no key condition applies."""
    table = sample.design.tables[pattern.table]
    index = indexes_of(table).get(target)
    keys = (index or table).keys
    conditions = key_conditions(pattern.entities, keys, wanted)
    # `used` has the attributes that the key conditions cover, and `order` those by which the results are sorted.
    requests, used, order = conditions or ([{}], set(), set())
    # A sparse index needs no filter for a comparison that all its items meet.
    used = used | {
        name for name in wanted if all(each.implies(keys.attributes, name, wanted[name]) for each in pattern.entities)
    }
    # The other comparisons can go into a filter only if every entity stores their attribute.
    stored = [{name for each in sample.items[entity.name] for name in each.item} for entity in pattern.entities]
    rest = {name: each for name, each in wanted.items() if name not in used and all(name in names for names in stored)}
    projected = projected_names(table, index) if index else None  # None means all attributes
    has_whole_key = equalities(requests[0]).keys() >= set(table.keys.attributes)
    is_sorted = not pattern.order_by or pattern.order_by in order or has_whole_key

    all_stored = {name for names in stored for name in names}
    needed = set(pattern.attributes or all_stored)
    needed.update(rest)
    if not is_sorted:
        needed.add(pattern.order_by)
    fetches = projected is not None and not projected.issuperset(needed & all_stored)

    unfilterable = set(keys.attributes if conditions else ())  # a Query's filter cannot name its keys
    if projected is not None:
        unfilterable |= rest.keys() - projected
    filter_ = {name: each for name, each in rest.items() if name not in unfilterable}
    fixed = used & equalities(wanted).keys()
    ranged = order & (wanted.keys() - fixed)
    return AccessPlan(pattern, table, index, wanted, requests, fixed, ranged, filter_, is_sorted, fetches)


def follow(plan: AccessPlan, source: PageSource) -> Reading:
    """Make the plan's requests, as an application would."""
    pages = list(_pages(plan, source))
    items = [item for page in pages for item in page.items if plan.wants(item)]
    if name := plan.pattern.order_by:
        items = [each for each in items if name in each.values]
        if not plan.is_sorted or len(plan.requests) > 1:
            items.sort(key=lambda each: BY_VALUE(each.values[name]), reverse=plan.pattern.descending)
    items = items[: plan.pattern.limit or None]
    scanned = sum(page.scanned for page in pages)
    if plan.fetches and plan.is_global:
        keys = [{name: each.item[name] for name in plan.table.keys.attributes} for each in items]
        pages += [source.get(plan, keys[at : at + BATCH_KEYS_MAX]) for at in range(0, len(keys), BATCH_KEYS_MAX)]
    units: Units = defaultdict(float)
    for page in pages:
        for target, amount in page.units.items():
            units[target] += amount
    return Reading(items, scanned, {target: amount for target, amount in units.items() if amount}, len(pages))


def _pages(plan: AccessPlan, source: PageSource) -> Iterator[ReadPage]:
    """Yield the pages of each request, until it ends or has found `plan.limit` wanted items."""
    if plan.operation == "TransactGetItems":
        yield source.get(plan, list(map(equalities, plan.requests)))
        return
    for request in plan.requests:
        if plan.operation == "GetItem":
            yield source.get(plan, [equalities(request)])
            continue
        start = None
        found = 0
        while True:
            page = source.page(plan, request, start)
            yield page
            start = page.next
            found += sum(map(plan.wants, page.items))
            if start is None or 0 < plan.limit <= found:
                break


def equalities(request: Comparisons) -> dict[str, AttributeValue]:
    """Return the values that a key condition fixes."""
    return {name: each.values[0] for name, each in request.items() if each.operator == "="}


def selected(sample: Sample, plan: AccessPlan, request: Comparisons) -> list[SampleItem]:
    """Return the items that meet a key condition, in the order in which they are read."""
    collections = sample.collections(plan.table.name, plan.target)
    if not request:
        return [each for collection in collections.values() for each in collection]
    collection = collections.get(index_partition_hash((plan.index or plan.table).keys, equalities(request)), ())
    items = [each for each in collection if all_hold(request, each.item)]
    if plan.pattern.descending:
        items.reverse()
    return items


def _ends_range(plan: AccessPlan, request: Comparisons, item: SampleItem) -> bool:
    """Return whether the item has a key condition's last value. In a table no other can follow, so no page does."""
    if plan.index or not plan.table.keys.range:
        return False
    name = plan.table.keys.range[0]
    if name not in request:
        return False
    comparison = request[name]
    if plan.pattern.descending:
        return comparison.operator in ("between", ">=", "begins_with") and comparison.values[0] == item.item[name]
    return comparison.operator in ("between", "<=") and comparison.values[-1] == item.item[name]


class SamplePages:
    """The `PageSource` that predicts a cluster's responses from the sample."""

    def __init__(self, sample: Sample) -> None:
        self._sample = sample
        self._selected: list[SampleItem] = []

    def page(self, plan: AccessPlan, request: Comparisons, start: Any) -> ReadPage:
        """Return the page from position `start` on. It ends at its limit, or with the item that takes it past 1 MB."""
        if start is None:
            self._selected = selected(self._sample, plan, request)
            start = 0
        items = []
        size = 0
        fetched = 0  # the read units of a local index's fetches from the table
        is_full = False
        while not is_full and start < len(self._selected):
            item = self._selected[start]
            items.append(item)
            size += item.entries[plan.target].size
            if plan.fetches and not plan.is_global:
                fetched += int(read_units(item.entries[TABLE].size, consistent=True))
            is_full = size + fetched * READ_UNIT_SIZE > PAGE_BYTES_MAX or len(items) == plan.limit
            start += 1
        cost = page_cost(size, fetched, plan.table, plan.index, consistent=plan.pattern.consistent)
        units = {TABLE: cost.table, **cost.local_indexes, **cost.global_indexes}
        passed = [each for each in items if all_hold(plan.filter, each.item)]
        has_next = is_full and not _ends_range(plan, request, items[-1])
        return ReadPage(passed, len(items), units, start if has_next else None)

    def get(self, plan: AccessPlan, keys: list[Item]) -> ReadPage:
        """Return the items with these keys. Each key's units are rounded up, and charged even without an item."""
        table = plan.table
        pattern = plan.pattern
        found = [self._sample.stored[table.name].get(row_key(table.keys, table.attribute_types, key)) for key in keys]
        sizes = (each.entries[TABLE].size if each else 0 for each in found)
        costs = (item_cost(size, consistent=pattern.consistent, transactional=pattern.transaction) for size in sizes)
        items = [each for each in found if each is not None]
        return ReadPage(items, len(items), {TABLE: sum(cost.table for cost in costs)})
