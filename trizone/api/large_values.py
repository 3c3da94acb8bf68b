"""Checks, normalises and sizes the attribute values of a large request in steps. Pure.

This only divides the work. Each part goes through the functions of `trizone/dynamo/values.py`, in their order, so the
results and errors are theirs. The optional C extension takes what is canonical already, and leaves the other members of
each part to Python.
"""

from itertools import batched, chain, pairwise
from operator import eq
from typing import Any

from trizone.cluster.runtime.steps import Steps, map_steps
from trizone.dynamo import sets
from trizone.dynamo.errors import ApiError
from trizone.dynamo.item import CONTAINER_SIZE, ELEMENT_SIZE, item_size, sized_item, text_size, value_size
from trizone.dynamo.item_scan import scan_item
from trizone.dynamo.values import (
    NESTING_MAX,
    AttributeValue,
    Item,
    canonical_members,
    canonical_value,
    check_attribute_name,
)

PART_MEMBERS = 512
"""The members of a map or list that are scanned together."""
STEP_OBJECTS = 2_048
"""The JSON values that Python checks in one step. That takes 2 to 5 ms."""

# A part of a list is scanned as a map with these names.
_NAME_SIZE = 3
_NAMES = [f"{index:0{_NAME_SIZE}}" for index in range(PART_MEMBERS)]


def sized_item_in_steps(raw: Any) -> Steps[tuple[Item, int]]:
    """Return what `sized_item` does, and raise as it does."""
    if type(raw) is not dict:
        return sized_item(raw)
    return (yield from _map(raw, 1))


def with_canonical_values(parameters: dict[str, Any]) -> Steps[dict[str, Any]]:
    """Return the parameters with canonical ExpressionAttributeValues, which then compile quickly.

    Invalid ones stay as they are, so that compiling reports them in its own words and order.
    """
    if not (values := parameters.get("ExpressionAttributeValues")):
        return parameters
    try:
        canonical, _ = yield from sized_item_in_steps(values)
    except ApiError:
        return parameters
    yield
    return parameters | {"ExpressionAttributeValues": canonical}


def _map(raw: dict[str, Any], depth: int) -> Steps[tuple[Item, int]]:
    """Return the canonical form of members at this depth, and the size of their names and values."""
    if len(raw) <= PART_MEMBERS:
        return (yield from _part(raw, depth))
    members: Item = {}
    total = 0
    for pairs in batched(raw.items(), PART_MEMBERS, strict=False):
        part, size = yield from _part(dict(pairs), depth)
        members |= part
        total += size
    return members, total


def _list(raw: list[Any], depth: int) -> Steps[tuple[list[AttributeValue], int]]:
    """Return the canonical form of elements at this depth, and their size."""
    elements: list[AttributeValue] = []
    total = 0
    for piece in batched(raw, PART_MEMBERS, strict=False):
        part, size = yield from _part(dict(zip(_NAMES, piece, strict=False)), depth)
        elements += part.values()
        total += size - _NAME_SIZE * len(piece)
    return elements, total


def _part(raw: dict[str, Any], depth: int) -> Steps[tuple[Item, int]]:
    """As `_map`, for few members."""
    total, rest = scan_item(raw, depth)
    yield
    if not rest:
        return raw, total
    if _is_one_step(rest):
        canonical = canonical_members(rest, depth)
        return raw | canonical, total + item_size(canonical)
    members = raw.copy()
    for name, value in rest.items():
        check_attribute_name(name)
        members[name], size = yield from _value(value, depth)
        total += text_size(name) + size
        yield
    return members, total


def _value(raw: Any, depth: int) -> Steps[tuple[AttributeValue, int]]:
    """Return the canonical form of a value at this depth, and its size."""
    if type(raw) is dict and len(raw) == 1 and not _is_one_step(raw):
        ((kind, content),) = raw.items()
        if kind == "M" and type(content) is dict and depth < NESTING_MAX:
            members, size = yield from _map(content, depth + 1)
            return {"M": members}, CONTAINER_SIZE + ELEMENT_SIZE * len(members) + size
        if kind == "L" and type(content) is list and depth < NESTING_MAX:
            elements, size = yield from _list(content, depth + 1)
            return {"L": elements}, CONTAINER_SIZE + ELEMENT_SIZE * len(elements) + size
        if kind in sets.KINDS and type(content) is list and (sized := (yield from _set(kind, content))) is not None:
            return sized
    value = canonical_value(raw, depth)
    return value, value_size(value)


def _set(kind: str, raw: list[Any]) -> Steps[tuple[AttributeValue, int] | None]:
    """Return the canonical form of a set and its size, or None if it is invalid: its error depends on all members."""
    pieces = ({kind: list(piece)} for piece in batched(raw, STEP_OBJECTS, strict=False))
    try:
        runs = yield from map_steps(canonical_value, pieces)
    except ApiError:
        return None
    sizes = yield from map_steps(value_size, runs)
    members = yield from _merged(kind, [run[kind] for run in runs])
    return None if any(map(eq, members, members[1:])) else ({kind: members}, sum(sizes))


def _merged(kind: str, runs: list[list[str]]) -> Steps[list[str]]:
    """Return the members of sorted runs in order, by a sample sort: one range of them in each step."""
    stride = max(STEP_OBJECTS // len(runs), 1)
    # A range has about `STEP_OBJECTS` members, and at most twice as many.
    pivots = sets.sorted_members(kind, chain.from_iterable(run[::stride] for run in runs))[:: len(runs)]

    def cut(run: list[str]) -> list[list[str]]:
        places = [sets.place_of(kind, run, pivot) for pivot in pivots]
        return [run[start:end] for start, end in pairwise([*places, len(run)])]

    members: list[str] = []
    for pieces in zip(*(yield from map_steps(cut, runs)), strict=True):
        members += sets.sorted_members(kind, chain.from_iterable(pieces))
        yield
    return members


def _is_one_step(value: dict[str, Any]) -> bool:
    """Return whether there are at most `STEP_OBJECTS` JSON values in this one, without counting more than those."""
    room = STEP_OBJECTS
    containers: list[Any] = [value]
    for container in containers:
        room -= len(container)
        if room < 0:
            return False
        inner = container.values() if type(container) is dict else container
        containers += [each for each in inner if type(each) is dict or type(each) is list]
    return True
