"""Sorts a table's items into entities: by facet, by an attribute that names their type, or by their keys' prefixes."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Final

from trizone.dynamo.table import KeySchema
from trizone.dynamo.values import Item

ENTITIES_MAX: Final = 20
NAME_LENGTH_MAX: Final = 60
_TYPE_NAMES: Final = ("entitytype", "entity", "itemtype", "recordtype", "objecttype", "typename", "et", "edbe", "type")
"""Without case and underscores, the most telling first. `_et` is DynamoDB-Toolbox's, and `__edb_e__` ElectroDB's."""
_PREFIX: Final = re.compile(r"#?([^\W\d]+)[#|]")
_COLON_PREFIX: Final = re.compile(r"#?([^\W\d]+):")
_WORD: Final = re.compile(r"#?([^\W\d]+)")


def entities_in(items: Sequence[Item], facets: Sequence[str], keys: KeySchema) -> dict[str, list[Item]]:
    """By a suggested name, which is empty for the items of no particular kind. `facets` has one for each item."""
    for labels in (facets, _types(items), _prefixes(items, keys)):
        if any(labels) and len(set(labels)) <= ENTITIES_MAX and (labels is facets or len(set(labels)) > 1):
            found = defaultdict(list)
            for label, item in zip(labels, items, strict=True):
                found[label[:NAME_LENGTH_MAX]].append(item)
            return dict(found)
    return {"": list(items)}


def type_attribute(items: Sequence[Item]) -> str:
    """Return the attribute that names the type of most items, or ""."""
    counts = Counter(name for item in items for name, value in item.items() if "S" in value)
    common = {re.sub("[_-]", "", name).lower(): name for name, count in counts.items() if 2 * count > len(items)}
    return next((common[each] for each in _TYPE_NAMES if each in common), "")


def prefix_pattern(items: Sequence[Item], keys: KeySchema) -> re.Pattern[str]:
    """Return the form of the keys' prefixes. Where any ends in # or |, a colon is part of a value, as in acme:7."""
    return _PREFIX if any(any(key_prefixes(item, keys, _PREFIX)) for item in items) else _COLON_PREFIX


def key_prefixes(item: Item, keys: KeySchema, pattern: re.Pattern[str]) -> tuple[str, ...]:
    """Return the words with which the partition key and the sort key begin, each in lower case or empty."""
    first, last = (item[name].get("S", "") for name in (keys.attributes[0], keys.attributes[-1]))
    owner = pattern.match(first)
    own = pattern.match(last) or (_WORD.fullmatch(last) if owner and (last.isupper() or last[0:1] == "#") else None)
    return tuple(each[1].lower() if each else "" for each in (owner, own))


def _types(items: Sequence[Item]) -> list[str]:
    name = type_attribute(items)
    return [item.get(name, {}).get("S", "") for item in items]


def _prefixes(items: Sequence[Item], keys: KeySchema) -> list[str]:
    """Such as `order` for USER#1 / ORDER#7, and `profile` for USER#1 / PROFILE."""
    pattern = prefix_pattern(items, keys)
    pairs = [key_prefixes(item, keys, pattern) for item in items]
    owners = Counter(own for _, own in set(pairs))
    return [
        f"{owner}_{own}" if owner and own and own != owner and owners[own] > 1 else own or owner for owner, own in pairs
    ]
