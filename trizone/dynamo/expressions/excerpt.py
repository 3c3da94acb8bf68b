"""Decodes only those parts of a stored item's collections that a write's condition or update needs.

An *excerpt* has the item's structure, but whatever the expression does not look at stays JSON. Conditions and updates
run on it as on the whole item, and `dump_excerpt` copies that JSON into the result. An expression's *reach* says what
it looks at. There are two kinds of stand-ins:

- A member or element that no path names is a `msgspec.Raw`. Nothing reads it: it is only counted and moved.
- An `_Undecoded` is a map that no path enters, or all elements of such a list. An update may measure it.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec
import orjson
from msgspec import Raw

from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.stored_values import open_value
from trizone.dynamo.values import AttributeValue, Item, dump

DECODED_BYTES_MAX = 512
"""A value with no more JSON than this is decoded whole. It must be at least that of an empty list."""

_MAP_START, _LIST_START, _LIST_END = b'{"M":', b'{"L":[', b"]}"

_decode = msgspec.json.Decoder().decode
_encode = msgspec.json.Encoder().encode


class Reach:
    """What an expression needs of one value, or of the item. With nothing set, that is only the value's type."""

    __slots__ = ("below", "is_counted", "is_kept", "is_read", "is_replaced", "sought")

    def __init__(self) -> None:
        self.below: dict[Any, Reach] = {}  # by the next step of each path that leads through the value
        self.is_read = False  # it is compared or copied, so all of it is needed
        self.is_replaced = False  # or removed, so its size is needed
        self.is_counted = False  # by `size`
        self.is_kept = False  # it becomes a part of the value that replaces it
        self.sought: list[int] = []  # the slots of the values that `contains` looks for in it

    @property
    def is_discarded(self) -> bool:
        """Whether the value is replaced or removed, and no action looks at it."""
        return self.is_replaced and not self.is_read and not self.below

    def at(self, path: tree.Path) -> Reach:
        """Return the reach for the value at this path, which is added if necessary."""
        reach = self
        for step in path.steps:
            if step not in reach.below:
                reach.below[step] = Reach()
            reach = reach.below[step]
        return reach


@tree.cached_by_tree
def reach_of_condition(encoded: bytes) -> Reach:
    """Return what the encoded condition needs of an item."""
    reach = Reach()
    waiting = [tree.decode_condition(encoded)]
    while waiting:
        match waiting.pop():
            case tree.And(left, right) | tree.Or(left, right):
                waiting += (left, right)
            case tree.Not(condition):
                waiting.append(condition)
            case test:
                _add_test(reach, test)
    return reach


def _add_test(reach: Reach, test: tree.Condition) -> None:
    match test:
        case tree.AttributeExists(path) | tree.AttributeNotExists(path):
            reach.at(path)
        case tree.AttributeType(tree.Path() as path, tree.Value()):
            reach.at(path)
        case tree.Contains(tree.Path() as path, tree.Value(slot)):
            reach.at(path).sought.append(slot)
        case _:
            for operand in msgspec.structs.astuple(test):
                if isinstance(operand, tree.Size) and isinstance(operand.path, tree.Path):
                    reach.at(operand.path).is_counted = True
                else:
                    _add_read(reach, tree.leaves_of(operand))


@tree.cached_by_tree
def reach_of_update(encoded: bytes) -> Reach:
    """Return what the encoded update needs of an item. Empty bytes are an update without actions."""
    reach = Reach()
    for action in tree.decode_update(encoded) if encoded else ():
        if isinstance(action, tree.Add | tree.DeleteFrom):
            reach.at(action.path).is_kept = True
        elif isinstance(action, tree.Set) and _keeps(action.operand, action.path):
            reach.at(action.path).is_kept = True
            others = tree.leaves_of(action.operand)
            others.remove(action.path)
            _add_read(reach, others)
        else:
            reach.at(action.path).is_replaced = True
            if isinstance(action, tree.Set):
                _add_read(reach, tree.leaves_of(action.operand))
    return reach


def _keeps(operand: tree.Operand, path: tree.Path) -> bool:
    """Return whether the operand's result includes the value at the path whenever there is one."""
    match operand:
        case tree.ListAppend(first, second):
            return _keeps(first, path) or _keeps(second, path)
        case tree.IfNotExists(tested, _):
            return tested == path
    return operand == path


def _add_read(reach: Reach, leaves: list[tree.Path | tree.Value]) -> None:
    for leaf in leaves:
        if isinstance(leaf, tree.Path):
            reach.at(leaf).is_read = True


def excerpt_of(attributes: Mapping[str, Raw], reach: Reach, values: Sequence[AttributeValue]) -> Item:
    """Return the excerpt of an item or a map, given the canonical JSON of each attribute and the request's values."""
    excerpt: dict[str, Any] = dict(attributes)
    for name, below in reach.below.items():
        if name in attributes:
            excerpt[name] = _value(attributes[name], below, values)
    return excerpt


def _value(encoded: Raw, reach: Reach, values: Sequence[AttributeValue]) -> Any:
    if len(encoded) <= DECODED_BYTES_MAX or reach.is_read or reach.is_replaced:
        return _decode(encoded)
    if reach.is_kept and reach.below:  # an update may measure a value that it keeps, which a `Raw` would not allow
        return _decode(encoded)
    if not (reach.below or reach.is_counted or reach.sought):
        return _unopened(encoded)
    opened = open_value(encoded)
    if "M" in opened:
        return {"M": excerpt_of(opened["M"], reach, values)}
    return {"L": _elements(opened["L"], reach, values)} if "L" in opened else opened


def _unopened(encoded: Raw) -> Any:
    """Return a map or list with a single stand-in for its content. A set is decoded, since it is kept in order."""
    text = memoryview(encoded)
    if text[: len(_MAP_START)] == _MAP_START:
        return _Undecoded(text)
    if text[: len(_LIST_START)] == _LIST_START:
        return {"L": [_Undecoded(text[len(_LIST_START) : -len(_LIST_END)])]}
    return _decode(encoded)


def _elements(encoded: list[Raw], reach: Reach, values: Sequence[AttributeValue]) -> list[Any]:
    """Return the excerpt of a list. Of the elements that equal a sought value, the first is decoded."""
    elements: list[Any] = encoded.copy()
    for index, below in reach.below.items():
        if isinstance(index, int) and index < len(encoded):
            elements[index] = _value(encoded[index], below, values)
    for slot in reach.sought:
        sought = Raw(dump(values[slot]))  # equal values have the same canonical JSON
        if sought in encoded:
            elements[encoded.index(sought)] = values[slot]
    return elements


class _Undecoded(Mapping[str, Any]):
    """The JSON of a map, or of several elements of a list. It passes for an empty map, which is smaller and flatter."""

    __slots__ = ("text",)

    def __init__(self, text: memoryview) -> None:
        self.text = text

    def __getitem__(self, kind: str) -> Any:
        if kind != "M":
            raise KeyError(kind)
        return {}

    def __iter__(self) -> Iterator[str]:
        return iter(("M",))

    def __len__(self) -> int:
        return 1

    # It equals no other value, or `contains` would find an empty map in its place.
    __eq__ = object.__eq__
    __hash__ = object.__hash__


def dump_excerpt(excerpt: Mapping[str, Any]) -> bytes:
    """Return the canonical JSON of the attributes that the excerpt stands for, as `values.dump` would write it."""
    # msgspec could sort the names, but its quicksort takes quadratic time if only the last one is out of place.
    return _encode({name: each if type(each := excerpt[name]) is Raw else _encoded(each) for name in sorted(excerpt)})


def _encoded(value: AttributeValue) -> Raw:
    """Return a value's JSON. msgspec copies many `Raw` members faster than orjson, which takes all other values."""
    ((kind, content),) = value.items()
    if kind == "M" and Raw in map(type, content.values()):
        return Raw(b'{"M":%b}' % dump_excerpt(content))
    if kind == "L" and Raw in map(type, content):
        return Raw(_encode({"L": [each if type(each) is Raw else _encoded(each) for each in content]}))
    return Raw(orjson.dumps(value, default=_fragment, option=orjson.OPT_SORT_KEYS))


def _fragment(stand_in: Raw | _Undecoded) -> orjson.Fragment:
    return orjson.Fragment(bytes(stand_in.text if isinstance(stand_in, _Undecoded) else stand_in))
