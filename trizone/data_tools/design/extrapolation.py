"""Scales a read of a design's sample items up to what it would read and cost in production.

Each sample item has a *weight*: the number of production items that it represents among those that a key selects.

An *entity* is a kind of item. The *roots* of an attribute are the independent attributes that it is built from, and an
item's `shares` give the fraction of its entity's items that have the same value in each.

An `AccessPlan` describes one read. `wanted` has all comparisons that the application asks for, and `requests` has the
key condition for each shard. The conditions fix the attributes in `fixed`, and limit those in `ranged` to a range.
`target` is the index or table that is read. A `Reading` is the plan's result on the sample.
"""

from collections.abc import Iterable
from math import prod
from statistics import fmean
from typing import Final, NamedTuple

from trizone.data_tools.design.model import all_hold
from trizone.data_tools.design.reads import AccessPlan, Reading, equalities, selected
from trizone.data_tools.design.sample import Sample, SampleItem
from trizone.data_tools.design.usage import Units
from trizone.dynamo.capacity import read_units

RANGE_SHARE: Final = 0.5
"""The share of an item collection that a pattern's `range` is assumed to cover."""


class ScaledReading(NamedTuple):
    """One run of a pattern in production."""

    items_read: float
    items_returned: float
    units: Units


def in_production(sample: Sample, plan: AccessPlan, reading: Reading) -> ScaledReading:
    """Return the reading scaled up to production, or unchanged if the sample has all items."""
    as_read = ScaledReading(reading.scanned, len(reading.items), reading.units)
    if all(sample.weight(each) <= 1 for each in sample.design.entities.values() if each.table == plan.table.name):
        return as_read
    read_share = _narrowing(sample, plan, plan.ranged)
    returned_share = _narrowing(sample, plan, plan.wanted.keys())
    read = size = returned = 0.0
    for request in plan.requests:
        items = selected(sample, plan, request)
        keys = [*equalities(request), *plan.fixed]
        for item, weight in _weighted(sample, items, keys):
            read += weight * read_share
            size += weight * read_share * item.entries[plan.target].size
        wanted = _weighted(sample, filter(plan.wants, items), [*keys, *equalities(plan.wanted)])
        returned += returned_share * sum(weight for _, weight in wanted)

    # With a limit, only this share of the matching items is read.
    needed = min(1.0, plan.limit * len(plan.requests) / returned) if plan.limit and returned else 1.0
    if read * needed <= reading.scanned + 1e-6 or not reading.scanned:
        return as_read
    returned_min = 1 if reading.items else 0
    returned_max = plan.pattern.limit or read
    returned = min(max(returned, returned_min), returned_max)

    # Fetches from the table grow with the items that a global index returns, or that a local index reads.
    fetches = returned / max(1, len(reading.items)) if plan.is_global else read * needed / reading.scanned
    units = {target: amount * fetches for target, amount in reading.units.items()}
    units[plan.target] = max(reading.units[plan.target], read_units(round(size * needed), plan.pattern.consistent))
    return ScaledReading(read * needed, returned, units)


def _narrowing(sample: Sample, plan: AccessPlan, names: Iterable[str]) -> float:
    """Return the factor that corrects the share of items within the ranges of these attributes.

    A small sample overstates that share: in a collection with one sample item, a range covers everything.
    """
    ranges = {name: plan.wanted[name] for name in names if plan.wanted[name].operator != "="}
    fixed = {name: each for name, each in plan.wanted.items() if each.operator == "="}
    items = [each.values for entity in plan.pattern.entities for each in sample.items[entity.name]]
    inside = [all_hold(ranges, each) for each in items if all_hold(fixed, each)] if ranges else []
    if not any(inside):
        return 1.0
    # Divide the share expected in production by the share that the sample's selected items have within the ranges.
    share = RANGE_SHARE if ranges.pop(plan.pattern.range, None) else 1.0
    return share * fmean(all_hold(ranges, each) for each in items) / fmean(inside)


def _weighted(sample: Sample, items: Iterable[SampleItem], fixed: list[str]) -> list[tuple[SampleItem, float]]:
    """Return each item with its weight. The items must agree in the `fixed` attributes."""
    weights: dict[str, float] = {}
    pairs = []
    for item in items:
        if item.entity.name not in weights:
            weights[item.entity.name] = _weight(sample, item, item.entity.roots(*fixed) & item.values.keys())
        pairs.append((item, weights[item.entity.name]))
    return pairs


def _weight(sample: Sample, item: SampleItem, fixed: set[str]) -> float:
    """Return how many production items with the same `fixed` attributes this sample item represents."""
    entity = item.entity
    if not fixed or sample.weight(entity) <= 1:
        return sample.weight(entity)
    if not fixed <= item.shares.keys():
        # No rule gives the number of distinct keys, so assume that production has more keys, not larger collections.
        return 1.0
    alike = sum(all(each.values.get(name) == item.values[name] for name in fixed) for each in sample.items[entity.name])
    return max(1.0, entity.count * prod(item.shares[name] for name in fixed) / alike)
