"""Extracts the part of an item that a projection names.

`project` takes a decoded item, or an excerpt that has its paths (`excerpt.py`).
A `projector` takes stored JSON and decodes no value: it opens the containers on the paths, and copies what they hold.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from typing import Any

from msgspec import Raw

from trizone.dynamo.expressions.stored_values import AttributePicker, dump_encoded, open_value
from trizone.dynamo.expressions.tree import Path, Projection, decode_projection
from trizone.dynamo.values import AttributeValue, Item, ItemView

CACHED_BYTES_MAX = 4 << 10

type Projector = Callable[[Sequence[bytes]], list[bytes]]
"""Takes the canonical JSON of some items, and returns that of their projections."""

type _Wanted = dict[Any, Any]
"""A trie of projected path steps. None selects the whole value."""


def project(paths: Projection, item: ItemView) -> Item:
    """The values at these paths, nested as in the item. Selected list elements are compacted in list order.

    The paths must not overlap. The result shares parts with the item.
    """
    return _members(_tree(paths), item)


def projector(paths: Projection) -> Projector:
    """Return the function that does what `project` does to stored items."""
    wanted = _tree(tuple(sorted(paths, key=lambda path: list(map(str, path.steps)))))  # names in canonical order
    pick = AttributePicker(wanted).pick
    if any(wanted.values()):
        return lambda bodies: [dump_encoded(_members(wanted, item)) for item in pick(bodies)]
    return lambda bodies: list(map(dump_encoded, pick(bodies)))


def projector_of(encoded: bytes) -> Projector:
    """Return the `projector` of an encoded projection. Those of a usual size are cached, as requests repeat a few."""
    return _cached_projector(encoded) if len(encoded) <= CACHED_BYTES_MAX else projector(decode_projection(encoded))


@lru_cache(maxsize=1024)
def _cached_projector(encoded: bytes) -> Projector:
    return projector(decode_projection(encoded))


def _tree(paths: Projection) -> _Wanted:
    root: _Wanted = {}
    for path in paths:
        place = root
        for step in path.steps[:-1]:
            place = place.setdefault(step, {})
        place[path.steps[-1]] = None
    return root


def _members(wanted: _Wanted, members: Mapping[str, Any]) -> Item:
    """The projected members of an item or map. The work is bounded by the number of either."""
    found: Item = {}
    for name in wanted if len(wanted) <= len(members) else members:
        if name not in members or name not in wanted:
            continue
        if (below := wanted[name]) is None:
            found[name] = members[name]
        elif part := _part(below, members[name]):
            found[name] = part
    return found


def _part(wanted: _Wanted, value: Any) -> AttributeValue | None:
    """The projected part of a value, which may be encoded; None if nothing matches."""
    if type(value) is Raw:
        value = open_value(value)
    if "M" in value:
        members = _members(wanted, value["M"])
        return {"M": members} if members else None
    if "L" in value:
        elements = _elements(wanted, value["L"])
        return {"L": elements} if elements else None
    return None


def _elements(wanted: _Wanted, elements: list[Any]) -> list[AttributeValue]:
    found = []
    for index in sorted([step for step in wanted if type(step) is int and step < len(elements)]):
        if (below := wanted[index]) is None:
            found.append(elements[index])
        elif part := _part(below, elements[index]):
            found.append(part)
    return found


def paths_of(names: list[str]) -> Projection:
    """The projection of whole attributes."""
    return tuple([Path((name,)) for name in names])
