"""Decodes only those attributes of a stored item that somebody reads.

Finding where the attributes begin and end takes a fifth of the time of decoding nested values. Nothing is prepared or
cached for a request's names, so names that change with every request cost no more than others.
"""

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec
import orjson

from trizone.dynamo.item import item_size
from trizone.dynamo.values import AttributeValue, Item, ItemView, dump

EAGER_SYNTAX_BYTES_MAX = 1024
"""The most by which an item's JSON may exceed its DynamoDB size for it to be decoded at once.

Each value adds about 12 bytes of syntax, and below about 80 values laziness gains little.
"""

_MAP_START = b'{"M":'
_split = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_decode = msgspec.json.Decoder().decode
_encode = msgspec.json.Encoder(order="sorted").encode  # the same bytes as `values.dump`, which cannot embed a `Raw`


def view_of(body: bytes, size: int = 0) -> ItemView:
    """Return the item with this canonical JSON: a `LazyItem` if it has many values, and otherwise a dict.

    Its `size`, if known, tells many values from a few long ones.
    """
    if len(body) - size > EAGER_SYNTAX_BYTES_MAX:
        return LazyItem(_split(body), {})
    item: Item = orjson.loads(body)
    return item


class LazyItem(Mapping[str, AttributeValue]):
    """An item that decodes each attribute when it is first read."""

    __slots__ = ("_decoded", "_encoded", "_maps")

    def __init__(self, encoded: dict[str, msgspec.Raw], decoded: Item) -> None:
        self._encoded, self._decoded = encoded, decoded
        # The large maps that `container` has opened, each as {"M": LazyItem}.
        self._maps: Item = {}

    def __getitem__(self, name: str) -> AttributeValue:
        value = self._decoded.get(name)
        if value is None:
            value = self._decoded[name] = _decode(self._encoded[name])
        return value

    def get(self, name: str, default: Any = None) -> Any:
        """Return an attribute's value or the default, without the cost of a KeyError."""
        return self[name] if name in self._encoded else default

    def __contains__(self, name: object) -> bool:
        return name in self._encoded

    def __iter__(self) -> Iterator[str]:
        return iter(self._encoded)

    def __len__(self) -> int:
        return len(self._encoded)

    def container(self, name: str) -> AttributeValue | None:
        """Return an attribute through which a path leads, or None. The members of a large map are lazy too."""
        if name not in self._maps:
            encoded = memoryview(self._encoded.get(name, b""))
            if len(encoded) <= EAGER_SYNTAX_BYTES_MAX or encoded[: len(_MAP_START)] != _MAP_START:
                return self[name] if encoded else None
            self._maps[name] = {"M": LazyItem(_split(encoded[len(_MAP_START) : -1]), {})}
        return self._maps[name]

    def dump(self) -> bytes:
        """Return the canonical JSON of the whole item."""
        return _encode(self._encoded)

    def replacing(self, old: Item, new: Item, size: int) -> tuple[LazyItem, int]:
        """Return a copy in which the attributes `new` replace the attributes `old`, and the copy's size.

        `size` is that of this item, as DynamoDB counts it.
        """
        encoded = self._encoded.copy()
        old_bytes = sum([len(encoded.pop(name)) for name in old])
        # Sizing is slow, so it takes the part that is likely to be smaller.
        kept_size = size - item_size(old) if old_bytes < size else item_size(_decode(_encode(encoded)))
        for name, value in new.items():
            encoded[name] = msgspec.Raw(dump(value))
        return LazyItem(encoded, new.copy()), kept_size + item_size(new)
