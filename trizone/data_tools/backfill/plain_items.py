"""Converts items between DynamoDB JSON ("typed") and the Python values of boto3's resources ("plain"). Pure.

The user's backfill function gets a plain `TrackedItem`, which records the attributes that are read. The backfill makes
its write conditional on those.
"""

import copy
import sys
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, KeysView, Mapping
from collections.abc import Set as AbstractSet
from decimal import Decimal
from functools import cache
from typing import Any, Final

from trizone.dynamo.values import AttributeValue, Item


class Binary(bytes):
    """Bytes that also have the `value` of boto3's class."""

    @property
    def value(self) -> bytes:
        """The plain bytes."""
        return bytes(self)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """Makes `isinstance` true for boto3's class too, which is imported only if the function imports it."""
        boto3_types = sys.modules.get("boto3.dynamodb.types")
        return _binary_and(getattr(boto3_types, "Binary", object))

    def __reduce_ex__(self, protocol: object) -> Any:
        return Binary, (self.value,)


@cache
def _binary_and(other: type) -> type:
    """Return a subclass of both `Binary` and `other`."""
    return type("Binary", (Binary, other), {})


def _reading_one(method: Callable[..., Any]) -> Any:
    """Wrap a dict method so that it records its first argument as read."""

    def read(self: TrackedItem, name: Any, *rest: Any) -> Any:
        self.reads.add(name)
        return method(self, name, *rest)

    return read


def _reading_all(method: Callable[..., Any]) -> Any:
    """Wrap a dict method so that it records all attributes as read."""

    def read(self: TrackedItem, *rest: Any) -> Any:
        self.reads.update(dict.keys(self))
        return method(self, *rest)

    return read


class TrackedItem(dict[str, Any]):
    """A dict that adds to `reads` each name that is asked for, present or not. Its copies share that set.

    Because it overrides `__iter__`, CPython's `dict(item)` and `{**item}` go through `keys` and `__getitem__`.
    """

    def __init__(self, values: Any = (), reads: set[Any] | None = None) -> None:
        super().__init__(values)
        self.reads = set() if reads is None else reads

    __getitem__ = _reading_one(dict.__getitem__)
    __contains__ = _reading_one(dict.__contains__)
    __delitem__ = _reading_one(dict.__delitem__)
    get = _reading_one(dict.get)
    pop = _reading_one(dict.pop)
    setdefault = _reading_one(dict.setdefault)
    __iter__ = _reading_all(dict.__iter__)
    __reversed__ = _reading_all(dict.__reversed__)
    __len__ = _reading_all(dict.__len__)
    __eq__ = _reading_all(dict.__eq__)
    __ne__ = _reading_all(dict.__ne__)
    __repr__ = _reading_all(dict.__repr__)
    items = _reading_all(dict.items)
    values = _reading_all(dict.values)
    popitem = _reading_all(dict.popitem)

    def keys(self) -> Any:
        """Return a view through which `in` records an absent name too."""
        return KeysView(self)

    def copy(self) -> TrackedItem:
        """Return a shallow copy, without recording any attribute as read."""
        return TrackedItem(dict.items(self), self.reads)

    __copy__ = copy

    def __deepcopy__(self, memo: dict[int, Any]) -> TrackedItem:
        return TrackedItem(copy.deepcopy(list(dict.items(self)), memo), self.reads)

    def __reduce__(self) -> Any:
        return dict, (dict(self),)

    def __bool__(self) -> bool:
        return dict.__len__(self) > 0

    def __or__(self, other: Any) -> Any:
        return TrackedItem([*dict.items(self), *_pairs(other)], self.reads)

    def __ror__(self, other: Any) -> Any:
        self.reads.update(name for name, _ in _pairs(other))  # as in `defaults | item`
        return TrackedItem([*_pairs(other), *dict.items(self)], self.reads)


def plain_item(item: Item) -> TrackedItem:
    """Convert DynamoDB JSON to Python values. The result shares nothing mutable with `item`."""
    return TrackedItem((name, _plain(value)) for name, value in item.items())


def typed_item(item: Mapping[Any, Any], path: str = "") -> Item:
    """Convert Python values to unvalidated DynamoDB JSON. Raises TypeError, in which `path` precedes the name."""
    typed = {}
    for name, value in _pairs(item):
        if not isinstance(name, str):
            raise TypeError(f"The name {path}{name!r} is not a string")
        typed[str.__str__(name)] = _typed(value, path + name)
    return typed


def _pairs(item: Mapping[Any, Any]) -> Iterator[tuple[Any, Any]]:
    """Iterate over the names and values, without recording them as read."""
    return iter(dict.items(item) if isinstance(item, TrackedItem) else item.items())


def _plain(value: AttributeValue) -> Any:
    ((kind, content),) = value.items()
    return _PLAIN[kind](content)


_PLAIN: Final[dict[str, Callable[[Any], Any]]] = {
    "S": str,
    "N": Decimal,
    "B": lambda text: Binary(b64decode(text)),
    "BOOL": bool,
    "NULL": lambda _: None,
    "SS": set,
    "NS": lambda members: set(map(Decimal, members)),
    "BS": lambda members: {Binary(b64decode(each)) for each in members},
    "L": lambda elements: list(map(_plain, elements)),
    "M": lambda members: {name: _plain(each) for name, each in members.items()},
}


def _typed(value: Any, name: str) -> AttributeValue:
    match value:
        case str():
            return {"S": str.__str__(value)}  # str() would give an enum member's name
        case None:
            return {"NULL": True}
        case bool():
            return {"BOOL": value}
        case int() | Decimal():
            return {"N": str(Decimal(value))}
        case float():
            raise TypeError(f"{name} holds a float, which is inexact; use Decimal(str(number))")
        case Mapping():
            return {"M": typed_item(dict(value), f"{name}.")}  # a tracked item inside another one is read
        case list() | tuple():
            return {"L": [_typed(each, name) for each in value]}
        case AbstractSet():
            return _typed_set([_typed(each, name) for each in value], name)
    if isinstance(value, bytes | bytearray | memoryview) or type(value).__name__ == "Binary":
        return {"B": b64encode(getattr(value, "value", value)).decode()}
    raise TypeError(f"{name} holds a {type(value).__name__}, which DynamoDB cannot store")


def _typed_set(members: list[AttributeValue], name: str) -> AttributeValue:
    match list({kind for member in members for kind in member}):
        case []:
            raise TypeError(f"{name} holds an empty set, which DynamoDB cannot store")
        case ["S" | "N" | "B" as kind]:
            return {f"{kind}S": [member[kind] for member in members]}
    raise TypeError(f"The members of the set in {name} must be all strings, all numbers or all bytes")
