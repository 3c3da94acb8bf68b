"""Decodes only those attributes of a stored item that somebody reads.

Finding where the attributes begin and end takes a fifth of the time of decoding nested values. Nothing is prepared or
cached for a request's names, so names that change with every request cost no more than others.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec
import orjson

from trizone.dynamo.values import AttributeValue, Item

EAGER_SYNTAX_BYTES_MAX = 1024
"""The most by which an item's JSON may exceed its DynamoDB size for it to be decoded at once.

Each value adds about 12 bytes of syntax, and below about 80 values laziness gains little.
"""

_split = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_decode = msgspec.json.Decoder().decode


def view_of(body: bytes, size: int = 0) -> Item | LazyItem:
    """Return the item with this canonical JSON: a `LazyItem` if it has many values, and otherwise a dict.

    Its `size`, if known, tells many values from a few long ones.
    """
    if len(body) - size > EAGER_SYNTAX_BYTES_MAX:
        return LazyItem(_split(body))
    item: Item = orjson.loads(body)
    return item


class LazyItem(Mapping[str, AttributeValue]):
    """An item that decodes each attribute when it is first read. `encoded` has the JSON of each."""

    __slots__ = ("_decoded", "encoded")

    def __init__(self, encoded: dict[str, msgspec.Raw]) -> None:
        self.encoded = encoded
        self._decoded: Item = {}

    def __getitem__(self, name: str) -> AttributeValue:
        value = self._decoded.get(name)
        if value is None:
            value = self._decoded[name] = _decode(self.encoded[name])
        return value

    def get(self, name: str, default: Any = None) -> Any:
        """Return an attribute's value or the default, without the cost of a KeyError."""
        return self[name] if name in self.encoded else default

    def __contains__(self, name: object) -> bool:
        return name in self.encoded

    def __iter__(self) -> Iterator[str]:
        return iter(self.encoded)

    def __len__(self) -> int:
        return len(self.encoded)
