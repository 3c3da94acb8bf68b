"""Extracts the part of an item that a projection names.

An item may be a `LazyItem`, which decodes attributes on demand. Its `dump_only` copies attributes without decoding
them, and its `container` is a `get` that leaves a large map's members undecoded too.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any, cast

from trizone.dynamo.expressions.lazy_item import LazyItem
from trizone.dynamo.expressions.tree import Path, Projection, decode_projection
from trizone.dynamo.values import AttributeValue, Item, ItemView, dump

CACHED_BYTES_MAX = 4 << 10

type _Wanted = dict[str | int, Any]
"""A trie of projected path steps. None selects the whole value."""


def project(paths: Projection, item: ItemView) -> Item:
    """The values at these paths, nested as in the item. Selected list elements are compacted in list order.

    The paths must not overlap. The result shares parts with the item.
    """
    if all(len(path.steps) == 1 for path in paths):
        names = [cast(str, path.steps[0]) for path in paths]
        return {name: item[name] for name in names if name in item}
    return _members(_tree(paths), item)


def projector(paths: Projection) -> Callable[[ItemView], bytes]:
    """Return a function that gives the canonical JSON of `project(paths, item)`. It is faster for many items."""
    names: list[Any] = [path.steps[0] for path in paths if len(path.steps) == 1]
    if len(names) < len(paths):
        wanted = _tree(paths)
        return lambda item: dump(_members(wanted, item))

    def whole_attributes(item: ItemView) -> bytes:
        if type(item) is LazyItem:
            return item.dump_only(names)
        return dump({name: item[name] for name in names if name in item})

    return whole_attributes


def projector_of(encoded: bytes) -> Callable[[ItemView], bytes]:
    """Return the `projector` of an encoded projection. Those of a usual size are cached, as requests repeat a few."""
    return _cached_projector(encoded) if len(encoded) <= CACHED_BYTES_MAX else projector(decode_projection(encoded))


@lru_cache(maxsize=1024)
def _cached_projector(encoded: bytes) -> Callable[[ItemView], bytes]:
    return projector(decode_projection(encoded))


def _tree(paths: Projection) -> _Wanted:
    root: _Wanted = {}
    for path in paths:
        place = root
        for step in path.steps[:-1]:
            place = place.setdefault(step, {})
        place[path.steps[-1]] = None
    return root


def _members(wanted: _Wanted, members: ItemView) -> Item:
    found: Item = {}
    for step, below in wanted.items():
        name = cast(str, step)
        value = members.container(name) if below and type(members) is LazyItem else members.get(name)
        part = _part(below, value)
        if part is not None:
            found[name] = part
    return found


def _part(wanted: _Wanted | None, value: AttributeValue | None) -> AttributeValue | None:
    """The projected part of a value; None if nothing matches."""
    if wanted is None or value is None:
        return value
    ((kind, content),) = value.items()
    if kind == "M":
        members = _members(wanted, content)
        return {"M": members} if members else None
    if kind == "L":
        elements = _elements(wanted, content)
        return {"L": elements} if elements else None
    return None


def _elements(wanted: _Wanted, elements: list[AttributeValue]) -> list[AttributeValue]:
    indexes = sorted([step for step in wanted if isinstance(step, int) and step < len(elements)])
    parts = [_part(wanted[index], elements[index]) for index in indexes]
    return [part for part in parts if part is not None]


def paths_of(names: list[str]) -> Projection:
    """The projection of whole attributes."""
    return tuple([Path((name,)) for name in names])
