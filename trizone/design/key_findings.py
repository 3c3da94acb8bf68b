"""Finds the keys of a design that items share, and what grows without bound."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from math import prod
from typing import Final

from trizone.design.costs import GB
from trizone.design.distributions import DAY_S
from trizone.design.findings import growing_collection, growing_list
from trizone.design.model import AccessPattern, Entity
from trizone.design.reads import AccessPlan
from trizone.design.remedies import UNIQUE_KEY_OR_IDENTITY
from trizone.design.sample import TABLE, Sample, SampleItem
from trizone.design.usage import DesignFinding, key_text

YEAR_D: Final = 365
COLLECTION_BYTES_MAX: Final = 10 * GB
"""DynamoDB's limit with a local index, and the size of a partition."""


def shared_keys(sample: Sample) -> Iterator[DesignFinding]:
    """Entities whose items overwrite others, or may do so in production."""
    for entity in sample.design.entities.values():
        keys, items = sample.design.tables[entity.table].keys.attributes, sample.items[entity.name]
        has_more = sample.weight(entity) > 1 or any(_patterns(sample, entity, "put"))
        if lost := [each for each in items if sample.stored[entity.table][each.key] is not each]:
            text = f"Other items overwrite {len(lost):,} of {len(items):,}, such as {key_text(keys, lost[0].item)}."
        elif has_more and sample.is_generated(entity) and not entity.is_unique(*keys):
            text = f"Nothing in {' and '.join(keys)} is unique, so a new item may overwrite another."
        else:
            continue
        yield DesignFinding("unique", entity.name, f"The key is not unique. {text}", UNIQUE_KEY_OR_IDENTITY)


def growth(sample: Sample, plans: Sequence[AccessPlan]) -> Iterator[DesignFinding]:
    """Lists that are appended to, and item collections that gain items and lose none."""
    for pattern in sample.design.patterns:
        if pattern.append:
            yield growing_list(pattern.name, pattern.append)
    for entity in sample.design.entities.values():
        puts, deletes = (sum(each.per_second for each in _patterns(sample, entity, kind)) for kind in ("put", "delete"))
        expires = sample.design.tables[entity.table].ttl_attribute in entity.names
        if puts > deletes and not expires and sample.is_generated(entity):
            yield from _growing_collections(sample, entity, (puts - deletes) * sample.design.utilization, plans)


def _growing_collections(
    sample: Sample, entity: Entity, rate: float, plans: Sequence[AccessPlan]
) -> Iterator[DesignFinding]:
    table, items = sample.design.tables[entity.table], list(sample.new_items(entity))
    for index in (None, *table.global_indexes):
        target, names = index.name if index else TABLE, (index or table).keys.hash
        held = [target] if index else [TABLE, *(each.name for each in table.local_indexes)]
        if entity.is_unique(*names) or entity.is_timed(*names) or not (index or table.keys.range):
            continue
        sizes: Counter[str] = Counter()
        for each in items:
            if target in each.entries:
                sizes[key_text(names, each.item)] += _daily_bytes(each, names, held, rate, len(items))
        readers = [plan.pattern.name for plan in plans if plan.target in held and _reads_all(plan, entity)]
        for key, size in sizes.most_common(1):
            is_limited = len(held) > 1
            if is_limited or readers or (not index and size * YEAR_D > COLLECTION_BYTES_MAX):
                subject = f"{table.name}/{target}" if index else table.name
                yield growing_collection(subject, key, size, readers[:1], COLLECTION_BYTES_MAX if is_limited else 0)


def _daily_bytes(item: SampleItem, names: Sequence[str], held: Sequence[str], rate: float, among: int) -> int:
    """What items like this one add to its collection. A key that is rare in production may be common in a sample."""
    share = prod(item.shares.get(root, 1.0) for root in item.entity.roots(*names))
    size = sum(item.entries[target].size for target in held if target in item.entries)
    return round(size * rate * DAY_S * min(share, 1 / among))


def _reads_all(plan: AccessPlan, entity: Entity) -> bool:
    is_narrowed = any(each.operator not in ("=", "begins_with") for each in plan.requests[0].values())
    is_bounded = plan.limit or is_narrowed or entity.is_unique(*plan.fixed) or entity.is_timed(*plan.fixed)
    return plan.operation == "Query" and not is_bounded and any(each is entity for each in plan.pattern.entities)


def _patterns(sample: Sample, entity: Entity, action: str) -> Iterator[AccessPattern]:
    return (each for each in sample.design.patterns if each.action == action and each.entities[0] is entity)
