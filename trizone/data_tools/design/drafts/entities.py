"""Sorts a table's items into entities (kinds of items, such as users and orders), for the draft of a design.

It tries three kinds of labels in turn: the facets of a NoSQL Workbench model, an attribute that names the item's type,
and the prefixes of the keys. In USER#1 / ORDER#7, `user` is the *owner's* prefix, and `order` the item's *own*.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Final

from trizone.dynamo.table import KeySchema
from trizone.dynamo.values import Item

ENTITIES_MAX: Final = 20
NAME_LENGTH_MAX: Final = 60
_TYPE_NAMES: Final = ("entitytype", "entity", "itemtype", "recordtype", "objecttype", "typename", "et", "edbe", "type")
"""The usual names of a type attribute, in lower case and without underscores, the most specific first.
`_et` is DynamoDB-Toolbox's, and `__edb_e__` ElectroDB's."""
_PREFIX: Final = re.compile(r"#?([^\W\d]+)[#|]")
_COLON_PREFIX: Final = re.compile(r"#?([^\W\d]+):")
_WORD: Final = re.compile(r"#?([^\W\d]+)")


def entities_in(items: Sequence[Item], facets: Sequence[str], keys: KeySchema) -> dict[str, list[Item]]:
    """Return the items by suggested entity name, with "" for no particular kind. `facets` has one for each item."""
    for labels in (facets, _types(items), _prefixes(items, keys)):
        kinds = len(set(labels))
        is_informative = labels is facets or kinds > 1
        if any(labels) and kinds <= ENTITIES_MAX and is_informative:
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
    first = item[keys.attributes[0]].get("S", "")
    last = item[keys.attributes[-1]].get("S", "")
    owner = pattern.match(first)
    own = pattern.match(last)
    if not own and owner and (last.isupper() or last.startswith("#")):  # a constant, such as PROFILE
        own = _WORD.fullmatch(last)
    return tuple(each[1].lower() if each else "" for each in (owner, own))


def _types(items: Sequence[Item]) -> list[str]:
    name = type_attribute(items)
    return [item.get(name, {}).get("S", "") for item in items]


def _prefixes(items: Sequence[Item], keys: KeySchema) -> list[str]:
    """Return each item's label, such as `order` for USER#1 / ORDER#7, and `profile` for USER#1 / PROFILE."""
    pattern = prefix_pattern(items, keys)
    pairs = [key_prefixes(item, keys, pattern) for item in items]
    owners = Counter(own for _, own in set(pairs))
    labels = []
    for owner, own in pairs:
        is_ambiguous = owner and own and own != owner and owners[own] > 1
        labels.append(f"{owner}_{own}" if is_ambiguous else own or owner)
    return labels
