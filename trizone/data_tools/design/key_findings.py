"""Warns of two faults in a design's keys: items that overwrite each other, and data that grows without bound.

An item collection is all items with one partition key. It grows without bound if patterns put more items than they
delete, the items do not expire, and new items keep getting the same partition keys.

The `Sample` has example items for each *entity* (kind of item), each of which stands for `weight` items in production.
An entity `is_generated` if rules produce its keys, rather than a list of items. A `KeySpace` is a table with its local
indexes, or one global index; its `targets` are their names, and an item has `entries` for the targets that hold it.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from math import prod

from trizone.data_tools.design.distributions import DAY_S
from trizone.data_tools.design.findings import growing_collection, growing_list
from trizone.data_tools.design.model import Action, Entity
from trizone.data_tools.design.reads import AccessPlan
from trizone.data_tools.design.remedies import UNIQUE_KEY_OR_IDENTITY
from trizone.data_tools.design.sample import KeySpace, Sample, key_spaces
from trizone.data_tools.design.usage import DesignFinding, key_text


def shared_keys(sample: Sample) -> Iterator[DesignFinding]:
    """Yield a warning for each entity whose items are overwritten in the sample, or may be in production."""
    for entity in sample.design.entities.values():
        keys, items = sample.design.tables[entity.table].keys.attributes, sample.items[entity.name]
        overwritten = [each for each in items if sample.is_overwritten(each)]
        exceeds_sample = sample.weight(entity) > 1 or sample.design.writes_of(entity, "put")
        if overwritten:
            example = key_text(keys, overwritten[0].item)
            text = f"Other items overwrite {len(overwritten):,} of {len(items):,}, such as {example}."
        elif exceeds_sample and sample.is_generated(entity) and not entity.is_unique(*keys):
            text = f"Nothing in {' and '.join(keys)} is unique, so a new item may overwrite another."
        else:
            continue
        yield DesignFinding("unique", entity.name, f"The key is not unique. {text}", UNIQUE_KEY_OR_IDENTITY)


def growth(sample: Sample, plans: Sequence[AccessPlan]) -> Iterator[DesignFinding]:
    """Yield warnings of lists and item collections that grow without bound. `plans` has one for each read pattern."""
    for pattern in sample.design.patterns:
        if pattern.append:
            yield growing_list(pattern.name, pattern.append)
    for entity in sample.design.entities.values():
        table = sample.design.tables[entity.table]
        surplus = _peak_rate(sample, entity, "put") - _peak_rate(sample, entity, "delete")
        expires = table.ttl_attribute in entity.names
        if surplus <= 0 or expires or not sample.is_generated(entity):
            continue
        for space in key_spaces(table):
            gets_new_keys = entity.is_unique(*space.keys.hash) or entity.is_timed(*space.keys.hash)
            if gets_new_keys or not space.has_collections:
                continue
            own_plans = [plan for plan in plans if plan.target in space.targets]
            readers = [plan.pattern.name for plan in own_plans if _reads_whole_collection(plan, entity)]
            gains = _daily_bytes(sample, entity, space, surplus * sample.design.utilization)
            for key, daily_bytes in gains.most_common(1):
                yield from growing_collection(table.name, space, key, daily_bytes, readers)


def _peak_rate(sample: Sample, entity: Entity, action: Action) -> float:
    return sum(pattern.per_second for pattern in sample.design.writes_of(entity, action))


def _daily_bytes(sample: Sample, entity: Entity, space: KeySpace, items_per_second: float) -> Counter[str]:
    """Return the bytes that the entity's new items add to each collection in a day, by the partition key's text.

    Each new item of the sample stands for an equal share of the new items in production. Its share is smaller if its
    partition key is rarer than that in production.
    """
    items = list(sample.new_items(entity))
    gains: Counter[str] = Counter()
    for item in items:
        if space.name in item.entries:  # a sparse index lacks some items
            size = sum(item.entries[target].size for target in space.targets if target in item.entries)
            key_share = prod(item.shares.get(name, 1.0) for name in entity.roots(*space.keys.hash))
            share = min(key_share, 1 / len(items))
            gains[key_text(space.keys.hash, item.item)] += round(size * items_per_second * DAY_S * share)
    return gains


def _reads_whole_collection(plan: AccessPlan, entity: Entity) -> bool:
    """Return whether the plan queries the entity's items with no limit, range, id or time that bounds their number."""
    has_range = any(each.operator not in ("=", "begins_with") for each in plan.requests[0].values())
    is_bounded = plan.limit or has_range or entity.is_unique(*plan.fixed) or entity.is_timed(*plan.fixed)
    return plan.operation == "Query" and not is_bounded and any(each is entity for each in plan.pattern.entities)
